// A small interpreter that re-encodes a value of one type as a value of another.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/codec/time.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/floats.hpp>

#include <bit>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

// The stored representation of a number.
struct NumberFormat {
    std::uint8_t bytes = 0;
    bool is_signed = false;
    bool is_real = false;
    bool operator==(const NumberFormat&) const = default;
};

// An instruction that processes the next bytes of a value. `parts` holds the positions of other steps.
struct TranslationStep {
    enum class Kind : std::uint8_t {
        copy,     // copies `count` bytes
        blob,     // copies a length-prefixed string
        number,   // reads a number in one format and writes it in another
        ticks,    // reads 64 bits and converts them to the LibraryTicks `count`
        renumber, // runs parts[0], and replaces the `count` bytes that it wrote, using the pairs in `text`
        text,     // reads nothing and writes `text`
        drop,     // runs parts[0] and discards its output
        all,      // runs all parts
        reorder,  // runs all parts, then rearranges their output into `order`
        optional, // copies a byte, and runs parts[0] if it is 1
        repeat,   // copies a count n and runs all parts n times; each round reads at least `count` bytes
        times,    // runs parts[0] `count` times
        choose    // reads an index, writes order[index], and runs parts[index]
    };

    Kind kind = Kind::all;
    NumberFormat from{};
    NumberFormat to{};
    std::uint64_t count = 0;
    std::string text{};
    detail::LeanVector<std::uint32_t> parts{};
    detail::LeanVector<std::uint32_t> order{};
};

// Safe on arbitrary input: it never reads out of bounds, and stops at corruption. The output is validated when it is
// decoded.
class Translation {
public:
    Translation(detail::LeanVector<TranslationStep> steps, std::uint32_t first)
        : steps_(std::move(steps)), first_(first) {}

    // Returns false if `body` is not a valid value of the source type, or if the target type cannot represent it.
    bool run(Bytes body, std::string& to) const {
        coding::Reader from(body);
        return run(first_, from, to, 0) && from.done();
    }

    // Whether run() only copies a valid value.
    bool is_identity() const noexcept {
        using Kind = TranslationStep::Kind;
        for (const TranslationStep& step : steps_)
            if (step.kind != Kind::copy && step.kind != Kind::blob && step.kind != Kind::all &&
                step.kind != Kind::optional && step.kind != Kind::repeat && step.kind != Kind::times)
                return false;
        return true;
    }

private:
    using Step = TranslationStep;

    // Limits the recursion depth of run(). A value nested at most value_levels_max deep does not reach this limit,
    // unless each of its levels contains dozens of nested types.
    static constexpr std::size_t calls_max = 1'024;

    bool run(std::uint32_t at, coding::Reader& from, std::string& to, std::size_t calls) const {
        const Step& step = steps_[at];
        if (++calls > calls_max) return false;
        switch (step.kind) {
        case Step::Kind::copy:
            to.append(from.bytes(step.count));
            return from.ok();
        case Step::Kind::blob:
            coding::append_length_prefixed(to, from.length_prefixed());
            return from.ok();
        case Step::Kind::number:
            convert(step, from, to);
            return from.ok();
        case Step::Kind::ticks:
            return ticks(static_cast<LibraryTicks>(step.count), from, to);
        case Step::Kind::renumber:
            return run(step.parts[0], from, to, calls) && renumber(step, to);
        case Step::Kind::text:
            to.append(step.text);
            return true;
        case Step::Kind::drop: {
            const std::size_t size = to.size();
            const bool good = run(step.parts[0], from, to, calls);
            to.resize(size);
            return good;
        }
        case Step::Kind::all:
            return all(step, from, to, calls);
        case Step::Kind::reorder:
            return reorder(step, from, to, calls);
        case Step::Kind::optional: {
            const auto present = from.fixed<std::uint8_t>();
            to.push_back(static_cast<char>(present));
            return from.ok() && present <= 1 && (present == 0 || run(step.parts[0], from, to, calls));
        }
        case Step::Kind::repeat:
            return repeat(step, from, to, calls);
        case Step::Kind::times:
            for (std::uint64_t n = 0; n < step.count; ++n)
                if (!run(step.parts[0], from, to, calls)) return false;
            return true;
        case Step::Kind::choose: {
            const std::uint64_t index = from.varint();
            if (!from.ok() || index >= step.parts.size()) return false;
            coding::append_varint(to, step.order[index]);
            return run(step.parts[index], from, to, calls);
        }
        }
        return false;
    }

    bool all(const Step& step, coding::Reader& from, std::string& to, std::size_t calls) const {
        for (const std::uint32_t part : step.parts)
            if (!run(part, from, to, calls)) return false;
        return true;
    }

    bool reorder(const Step& step, coding::Reader& from, std::string& to, std::size_t calls) const {
        const std::size_t begin = to.size();
        detail::LeanVector<std::size_t> ends{begin};
        for (const std::uint32_t part : step.parts) {
            if (!run(part, from, to, calls)) return false;
            ends.push_back(to.size());
        }
        const std::string written = to.substr(begin);
        to.resize(begin);
        for (const std::uint32_t part : step.order) to.append(written, ends[part] - begin, ends[part + 1] - ends[part]);
        return true;
    }

    bool repeat(const Step& step, coding::Reader& from, std::string& to, std::size_t calls) const {
        const std::uint64_t count = from.varint();
        if (!from.ok() || count > from.rest().size() / step.count) return false;
        coding::append_varint(to, count);
        if (const Step& only = steps_[step.parts[0]]; step.parts.size() == 1 && only.kind == Step::Kind::copy) {
            to.append(from.bytes(count * only.count));
            return from.ok();
        }
        for (std::uint64_t n = 0; n < count; ++n)
            if (!all(step, from, to, calls)) return false;
        return true;
    }

    static bool ticks(LibraryTicks target, coding::Reader& from, std::string& to) {
        auto count = static_cast<std::int64_t>(from.fixed<std::uint64_t>());
        if (!from.ok() || !convert_ticks(count, target)) return false;
        to.append(reinterpret_cast<const char*>(&count), target == LibraryTicks::narrow_days ? 4 : 8);
        return true;
    }

    static bool renumber(const Step& step, std::string& to) {
        for (Bytes pairs = step.text; !pairs.empty(); pairs.remove_prefix(2 * step.count)) {
            if (!to.ends_with(pairs.substr(0, step.count))) continue;
            pairs.copy(to.data() + to.size() - step.count, step.count, step.count);
            return true;
        }
        return false;
    }

    // The new format can represent every value of the old one.
    static void convert(const Step& step, coding::Reader& from, std::string& to) {
        const std::size_t bytes = step.from.bytes;
        std::uint64_t bits = 0;
        const Bytes stored = from.bytes(bytes);
        stored.copy(reinterpret_cast<char*>(&bits), stored.size()); // a corrupt value may be too short
        if (step.from.is_signed && !step.from.is_real && bytes < 8 && (bits >> (8 * bytes - 1)) != 0)
            bits |= ~std::uint64_t{0} << (8 * bytes);
        if (step.to.is_real) {
            const double number = step.from.is_real
                                      ? detail::to_double(std::bit_cast<float>(static_cast<std::uint32_t>(bits)))
                                  : step.from.is_signed ? static_cast<double>(static_cast<std::int64_t>(bits))
                                                        : static_cast<double>(bits);
            bits = step.to.bytes == 8 ? std::bit_cast<std::uint64_t>(number)
                                      : std::bit_cast<std::uint32_t>(static_cast<float>(number));
        }
        to.append(reinterpret_cast<const char*>(&bits), step.to.bytes);
    }

    detail::LeanVector<Step> steps_;
    std::uint32_t first_;
};

} // namespace kvilt::inline KVILT_ABI::detail::codec
