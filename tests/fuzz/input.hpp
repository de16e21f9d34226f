// Interprets the fuzzer's input as a list of edits to valid data. The empty input leaves the data intact, so a corpus
// stays small and remains useful when a format changes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <source_location>
#include <span>
#include <string>
#include <string_view>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size);

namespace fuzz {

// Reports a finding. Unlike assert, it works in every build.
inline void require(bool holds, std::source_location where = std::source_location::current()) {
    if (holds) return;
    std::fprintf(stderr, "%s:%u: requirement violated\n", where.file_name(), where.line());
    std::abort();
}

// Any call may fail, unless the data is intact.
struct Checker {
    bool intact = false;

    bool operator()(bool ok, std::source_location where = std::source_location::current()) const {
        require(ok || !intact, where);
        return ok;
    }
};

class Input {
public:
    Input(const std::uint8_t* data, std::size_t size) : rest_(reinterpret_cast<const char*>(data), size) {}

    bool empty() const noexcept { return rest_.empty(); }

    // Returns fewer bytes at the end of the input.
    std::string_view bytes(std::size_t count) noexcept {
        const std::string_view taken = rest_.substr(0, count);
        rest_.remove_prefix(taken.size());
        return taken;
    }
    std::string_view rest() noexcept { return bytes(rest_.size()); }

    // Reads a number of `width` bytes.
    std::size_t number(std::size_t width) noexcept {
        std::size_t value = 0;
        for (const char byte : bytes(width)) value = value << 8 | static_cast<unsigned char>(byte);
        return value;
    }

    // Consumes the rest of the input as edits. Each one is: target (1 byte), kind and length (1), offset (2), operands.
    void edit(std::span<std::string* const> targets) {
        while (!empty()) edit_one(*targets[number(1) % targets.size()]);
    }

private:
    void edit_one(std::string& target) {
        const std::size_t code = number(1), length = 1 + code / 8;
        // WAL files end in preallocated zeros, which would otherwise receive most of the edits.
        const std::size_t used = std::min(target.size(), target.find_last_not_of('\0') + 17);
        const std::size_t at = number(2) % (used + 1);
        const auto overwrite = [&](std::string_view with) { target.replace(at, with.size(), with); };
        switch (code % 8) {
        case 0:
            return overwrite(bytes(length));
        case 1:
            return overwrite(bytes(1));
        case 2: // nearly correct lengths and sequence numbers
            if (at < target.size()) target[at] = static_cast<char>(target[at] + static_cast<int>(length) - 16);
            return;
        case 3:
            return overwrite(std::string(1 + length % 8, length < 16 ? '\0' : '\xff'));
        case 4:
            return overwrite(target.substr(number(2) % (used + 1), 8 * length));
        case 5:
            return static_cast<void>(target.insert(at, bytes(length)));
        case 6:
            return static_cast<void>(target.erase(at, length));
        default:
            return target.resize(at);
        }
    }

    std::string_view rest_;
};

} // namespace fuzz
