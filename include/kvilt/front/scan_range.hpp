// The range that scan() returns.
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/detail/env/lifetime.hpp>

#include <cstddef>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>

namespace kvilt {

// Decodes a key or, below, a value. Bytes are not copied and stay valid as long as the source.
template <class T>
Result<T> decode_key(Bytes bytes) {
    if constexpr (std::same_as<T, Bytes>)
        return bytes;
    else if constexpr (std::same_as<T, std::string>)
        return std::string(bytes);
    else
        return static_cast<void>(NeedsKeyCodec<T>()), KeyCodec<T>::decode(bytes);
}

template <class T>
Result<T> decode_value(Bytes bytes) {
    if constexpr (std::same_as<T, Bytes>)
        return bytes;
    else if constexpr (std::same_as<T, std::string>)
        return std::string(bytes);
    else
        return static_cast<void>(NeedsValueCodec<T>()), ValueCodec<T>::decode(bytes);
}

namespace detail {

// The cursor of a scan that was handed to the user. When its store is closed, it ends with Errc::closed.
template <class Cursor>
class LeasedCursor {
public:
    // make() returns the cursor. It is not called if the lifetime has ended.
    template <class Make>
    LeasedCursor(const std::shared_ptr<Lifetime>& lifetime, Make make) : lease_(lifetime, std::move(make)) {}

    bool is_open() const noexcept { return lease_.is_open(); }
    void reverse() {
        if (is_open()) lease_.unchecked().reverse();
    }
    [[gnu::always_inline]] bool next() { return is_open() && lease_.unchecked().next(); }
    Result<void> status() const { return is_open() ? Result<void>(lease_.unchecked().status()) : lease_.check(); }

    // Calls step(cursor) with the cursor inside, while that returns true and the store is open.
    template <class Step>
    [[gnu::always_inline]] void repeat(Step step) {
        lease_.repeat(step);
    }

    // Both require is_open().
    Bytes key() const noexcept { return lease_.unchecked().key(); }
    Bytes value() const noexcept { return lease_.unchecked().value(); }

private:
    Lease<Cursor> lease_;
};

template <class Make>
LeasedCursor(const std::shared_ptr<Lifetime>&, Make make) -> LeasedCursor<decltype(make())>;

[[gnu::cold, gnu::noinline]] inline std::unexpected<Error> scan_has_begun() {
    return failure(Errc::invalid_argument, "scan",
                   "a scan can be read only once, and this one has already begun: call scan() again for each loop");
}

} // namespace detail

/// A move-only std::ranges::input_range of std::pair<Key, Value>, in key order, as of the moment when it was made.
///
/// Bytes in a pair are valid until the next step or until the store is closed. For one thread at a time. The range may
/// outlive its store. Iterators throw errors as kvilt::Exception, so a loop never ends early in silence; for_each()
/// returns them.
///
/// @retval Errc::closed The store was closed or destroyed, or the transaction has ended.
/// @retval Errc::invalid_argument begin(), for_each() or reverse() was called after reading had begun.
template <class Cursor, class Key = Bytes, class Value = Bytes>
class ScanRange {
public:
    explicit ScanRange(Cursor cursor) : cursor_(std::move(cursor)) {}
    ScanRange(ScanRange&&) noexcept = default;
    ScanRange& operator=(ScanRange&&) noexcept = default;

    // Returns the same pairs in descending order.
    ScanRange reverse() && {
        if (begun_) Result<void>(detail::scan_has_begun()).value();
        cursor_.reverse();
        return std::move(*this);
    }

    class Iterator {
    public:
        using iterator_concept = std::input_iterator_tag;
        using value_type = std::pair<Key, Value>;
        using difference_type = std::ptrdiff_t;

        Iterator() = default;
        explicit Iterator(ScanRange& range) : range_(&range) { range_->step(); }

        value_type operator*() const {
            if (!range_->cursor_.is_open()) [[unlikely]]
                detail::throw_handle_is_closed();
            return {range_->template decoded<Key>(decode_key<Key>(range_->cursor_.key())),
                    range_->template decoded<Value>(decode_value<Value>(range_->cursor_.value()))};
        }
        Iterator& operator++() {
            range_->step();
            return *this;
        }
        void operator++(int) { ++*this; }
        friend bool operator==(const Iterator& iterator, std::default_sentinel_t) { return iterator.done(); }

    private:
        bool done() const { return range_->done_; }

        ScanRange* range_ = nullptr;
    };

    // The cursor below, for a range of other types.
    Cursor release() && { return std::move(cursor_); }

    Iterator begin() {
        if (std::exchange(begun_, true)) Result<void>(detail::scan_has_begun()).value();
        return Iterator(*this);
    }
    std::default_sentinel_t end() const noexcept { return {}; }

    // Calls visit(key, value) for each pair, until it returns Visit::stop; it may also return nothing. Returns errors.
    template <class Visitor>
    Result<void> for_each(Visitor&& visit) {
        if (std::exchange(begun_, true)) return detail::scan_has_begun();
        std::optional<Result<void>> stopped;
        const auto stop = [&](Result<void> result) { return stopped = std::move(result), false; };
        cursor_.repeat([&](auto& cursor) __attribute__((always_inline)) {
            if (!cursor.next()) return false;
            auto key = decode_key<Key>(cursor.key());
            if (!key) return stop(std::unexpected(std::move(key).error()));
            auto value = decode_value<Value>(cursor.value());
            if (!value) return stop(std::unexpected(std::move(value).error()));
            if constexpr (std::is_void_v<decltype(visit(std::move(*key), std::move(*value)))>)
                visit(std::move(*key), std::move(*value));
            else if (visit(std::move(*key), std::move(*value)) == Visit::stop)
                return stop({});
            return true;
        });
        return stopped ? std::move(*stopped) : cursor_.status();
    }

private:
    void step() {
        done_ = !cursor_.next();
        if (done_) cursor_.status().value();
    }
    template <class T>
    static T decoded(Result<T> result) {
        return std::move(result).value();
    }

    Cursor cursor_;
    bool begun_ = false;
    bool done_ = false;
};

namespace detail {

// The range of the cursor that make() returns. If the lifetime has ended, reading the range fails with Errc::closed.
template <class Key, class Value, class Make>
auto make_scan_range(const std::shared_ptr<Lifetime>& lifetime, Make make) {
    using Cursor = LeasedCursor<decltype(make())>;
    return ScanRange<Cursor, Key, Value>(Cursor(lifetime, std::move(make)));
}

} // namespace detail

} // namespace kvilt
