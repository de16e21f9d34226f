// Formats the message of an error, and converts its code to a std::error_code.
#pragma once

#include <kvilt/core/error.hpp>
#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <new>

namespace kvilt::inline KVILT_ABI {

namespace detail {

struct ErrorCategory final : std::error_category {
    const char* name() const noexcept override { return "kvilt"; }
    std::string message(int value) const override {
        const auto code = static_cast<Errc>(value);
        return name_of(static_cast<int>(code) == value ? code : Errc{});
    }
};
static_assert(sizeof(ErrorCategory) <= sizeof Process::error_category_storage);

} // namespace detail

// Categories are compared by address, so there must be one in the process, and not one in each shared library.
KVILT_DECL std::error_code make_error_code(Errc code) noexcept {
    detail::Process& process = detail::Process::current();
    if (process.error_category.load() == nullptr) {
        process.creating.lock();
        if (process.error_category.load() == nullptr)
            process.error_category.store(::new (static_cast<void*>(process.error_category_storage))
                                             detail::ErrorCategory);
        process.creating.unlock();
    }
    return {static_cast<int>(code), *static_cast<const detail::ErrorCategory*>(process.error_category.load())};
}

KVILT_DECL std::string Error::message() const {
    std::string text = operation;
    text.append(": ").append(name_of(code));
    if (const std::string why = reason(); !why.empty()) text.append(": ").append(why);
    return text;
}

KVILT_DECL std::string Error::reason() const {
    std::string text = subject;
    if (os_code != 0) text.append(text.empty() ? "(" : " (").append(detail::os::describe(os_code)).append(")");
    return text;
}

} // namespace kvilt::inline KVILT_ABI
