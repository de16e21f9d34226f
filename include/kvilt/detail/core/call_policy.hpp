// Converts the exceptions of a storage policy into errors.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <exception>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// May be called only inside KVILT_CATCH. A kvilt::Exception keeps its Error, so `value()` is as good as KVILT_TRY.
[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> caught_error(const char* operation,
                                                                          Errc out_of_memory) noexcept {
#if defined(__cpp_exceptions)
    try {
        try {
            throw;
        } catch (const Exception& thrown) {
            return std::unexpected(thrown.error());
        } catch (const std::bad_alloc&) {
            throw;
        } catch (const std::exception& thrown) {
            return failure(Errc::io, operation, std::string("an exception was thrown: ") + thrown.what());
        } catch (...) {
            return failure(Errc::io, operation, "an exception was thrown");
        }
    } catch (const std::bad_alloc&) { // reported below, without allocating
    }
#endif
    return failure(out_of_memory, operation, {}, os::no_memory);
}

// Returns the Result of `call()`, or the error for its exception. An exception would leave the policy's object in an
// unknown state without failing the operation that uses it, and a background thread has nobody to pass it to.
template <class Call>
auto call_policy(const char* operation, Call call) noexcept -> decltype(call()) {
    KVILT_TRY_BLOCK { return call(); }
    KVILT_CATCH(...) { return caught_error(operation, Errc::io); }
}

} // namespace kvilt::inline KVILT_ABI::detail
