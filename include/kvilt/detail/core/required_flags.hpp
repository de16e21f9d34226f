// Flags with which a later release keeps this one from reading or writing a format that it has extended.
// docs/formats/README.md
#pragma once

#include <kvilt/core/result.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// Each bit stands for one feature. The reader of a format clears the bits that it knows.
struct RequiredFlags {
    std::uint64_t to_read = 0;
    std::uint64_t to_write = 0;

    Result<void> check_read(std::string_view what) const { return check(to_read, "read", what); }
    Result<void> check_write(std::string_view what) const { return check(to_read | to_write, "write", what); }

private:
    static Result<void> check(std::uint64_t unknown, const char* access, std::string_view what) {
        if (unknown == 0) return {};
        return failure(Errc::incompatible, access,
                       std::string(what) + " uses features of a newer release (flags " + std::to_string(unknown) +
                           ") that are required to " + access + " it: upgrade kvilt");
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
