// The range that scan() returns.
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/env/lifetime.hpp>

#include <cstddef>
#include <iterator>
#include <memory>
#include <optional>
#include <type_traits>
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
template <Cursor Inner>
class LeasedCursor {
public:
    // make() returns the cursor. It is not called if the lifetime has ended.
    template <class Make>
    LeasedCursor(const std::shared_ptr<Lifetime>& lifetime, Make make) : lease_(lifetime, std::move(make)) {
        static_assert(Cursor<LeasedCursor>);
    }

    bool is_open() const noexcept { return lease_.is_open(); }
    void seek(Bytes key) {
        if (is_open()) lease_.unchecked().seek(key);
    }
    [[gnu::always_inline]] bool next() { return is_open() && lease_.unchecked().next(); }
    [[gnu::always_inline]] bool prev() { return is_open() && lease_.unchecked().prev(); }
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
    Lease<Inner> lease_;
};

template <class Make>
LeasedCursor(const std::shared_ptr<Lifetime>&, Make make) -> LeasedCursor<decltype(make())>;

[[gnu::cold, gnu::noinline]] inline std::unexpected<Error> scan_has_begun() {
    return failure(Errc::invalid_argument, "scan",
                   "a scan can be read only once, and this one has already begun: call scan() again for each loop");
}

template <class Visitor, class... Arguments>
[[gnu::always_inline]] inline bool wants_more(Visitor& visit, Arguments&&... arguments) {
    if constexpr (std::is_void_v<decltype(visit(std::forward<Arguments>(arguments)...))>)
        return visit(std::forward<Arguments>(arguments)...), true;
    else
        return visit(std::forward<Arguments>(arguments)...) != Visit::stop;
}

// The loop of ScanRange::for_each(). Always inlined, so that a constant direction costs no test in each step.
template <class Key, class Value, class Leased, class Visitor>
[[gnu::always_inline]] inline Result<void> visit_entries(Leased& leased, Direction direction, Visitor& visit) {
    std::optional<Result<void>> stopped;
    const auto stop = [&](Result<void> result) { return stopped = std::move(result), false; };
    leased.repeat([&](auto& cursor) __attribute__((always_inline)) {
        if (!detail::step(cursor, direction)) return false;
        auto key = decode_key<std::conditional_t<std::is_void_v<Key>, Bytes, Key>>(cursor.key());
        if (!key) return stop(std::unexpected(std::move(key).error()));
        auto value = decode_value<Value>(cursor.value());
        if (!value) return stop(std::unexpected(std::move(value).error()));
        if constexpr (std::is_void_v<Key>)
            return wants_more(visit, std::move(*value)) || stop({});
        else
            return wants_more(visit, std::move(*key), std::move(*value)) || stop({});
    });
    return stopped ? std::move(*stopped) : leased.status();
}

} // namespace detail

/// A move-only std::ranges::input_range of std::pair<Key, Value>, in key order, as of the moment when it was made. If
/// `Key` is void, as for the rows of a table, the elements are the values alone.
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
    explicit ScanRange(Cursor cursor, detail::Direction direction = detail::Direction::forward)
        : cursor_(std::move(cursor)), direction_(direction) {}
    ScanRange(ScanRange&&) noexcept = default;
    ScanRange& operator=(ScanRange&&) noexcept = default;

    /// Returns the same elements in the opposite order.
    ScanRange reverse() && {
        if (begun_) Result<void>(detail::scan_has_begun()).value();
        direction_ = opposite(direction_);
        return std::move(*this);
    }

    /// An input iterator. `Pointer` points to the range, and may own it.
    template <class Pointer>
    class BasicIterator {
    public:
        using iterator_concept = std::input_iterator_tag;
        using value_type = std::conditional_t<std::is_void_v<Key>, Value, std::pair<Key, Value>>;
        using difference_type = std::ptrdiff_t;

        BasicIterator() = default;
        explicit BasicIterator(Pointer range) : range_(std::move(range)) {
            if (std::exchange(range_->begun_, true)) Result<void>(detail::scan_has_begun()).value();
            range_->step();
        }

        value_type operator*() const {
            const Cursor& cursor = range_->cursor_;
            if (!cursor.is_open()) [[unlikely]]
                detail::throw_handle_is_closed();
            if constexpr (std::is_void_v<Key>)
                return decoded(decode_value<Value>(cursor.value()));
            else
                return {decoded(decode_key<Key>(cursor.key())), decoded(decode_value<Value>(cursor.value()))};
        }
        BasicIterator& operator++() {
            range_->step();
            return *this;
        }
        void operator++(int) { ++*this; }
        friend bool operator==(const BasicIterator& iterator, std::default_sentinel_t) { return iterator.done(); }

    private:
        bool done() const { return range_->done_; }

        Pointer range_ = nullptr;
    };
    using Iterator = BasicIterator<ScanRange*>;

    // The cursor below, for a range of other types.
    Cursor release() && { return std::move(cursor_); }

    Iterator begin() { return Iterator(this); }
    std::default_sentinel_t end() const noexcept { return {}; }

    /// Calls visit(key, value) for each element, or visit(value) if `Key` is void, until it returns Visit::stop. It may
    /// also return nothing. Errors are returned, not thrown.
    template <class Visitor>
    Result<void> for_each(Visitor&& visit) {
        if (std::exchange(begun_, true)) return detail::scan_has_begun();
        return detail::visit_entries<Key, Value>(cursor_, direction_, visit);
    }

private:
    void step() {
        done_ = !detail::step(cursor_, direction_);
        if (done_) cursor_.status().value();
    }
    template <class T>
    static T decoded(Result<T> result) {
        return std::move(result).value();
    }

    Cursor cursor_;
    detail::Direction direction_;
    bool begun_ = false;
    bool done_ = false;
};

namespace detail {

// The range of the cursor that make() returns. If the lifetime has ended, reading the range fails with Errc::closed.
template <class Key, class Value, class Make>
auto make_scan_range(const std::shared_ptr<Lifetime>& lifetime, Make make) {
    using Leased = LeasedCursor<decltype(make())>;
    return ScanRange<Leased, Key, Value>(Leased(lifetime, std::move(make)));
}

} // namespace detail

} // namespace kvilt
