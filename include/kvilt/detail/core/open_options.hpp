// The options that decide how a directory is opened. Every layer passes them down as one value.
#pragma once

#include <kvilt/core/duration.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Store::Options and DatabaseOptions declare the same fields instead of inheriting them, because a designated
// initializer cannot name the member of a base class.
struct OpenOptions {
    bool read_only = false;
    bool create = true;
    bool error_if_exists = false;
    Duration lock_timeout{};

    template <class Options>
    static OpenOptions of(const Options& options) noexcept {
        return {options.read_only, options.create, options.error_if_exists, options.lock_timeout};
    }
    template <class Options>
    void copy_to(Options& options) const noexcept {
        options.read_only = read_only;
        options.create = create;
        options.error_if_exists = error_if_exists;
        options.lock_timeout = lock_timeout;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
