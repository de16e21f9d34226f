// The range that scan() returns.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/callbacks/return_types.hpp>
#include <kvilt/detail/env/lifetime.hpp>

#include <cstddef>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Decodes a stored key as a `T`. If `T` is Bytes, the result is a view of `bytes` rather than a copy.
///
/// @retval Errc::incompatible The bytes are not a valid encoding of a `T`.
template <class T>
Result<T> decode_key(Bytes bytes) {
    if constexpr (std::same_as<T, Bytes>)
        return bytes;
    else if constexpr (std::same_as<T, std::string>)
        return std::string(bytes);
    else
        return static_cast<void>(detail::NeedsKeyCodec<T>()), KeyCodec<T>::decode(bytes);
}

/// Decodes a stored value as a `T`. If `T` is Bytes, the result is a view of `bytes` rather than a copy.
///
/// @retval Errc::incompatible The value was stored as a different type.
/// @retval Errc::corruption The value has the right type but is malformed.
template <class T>
Result<T> decode_value(Bytes bytes) {
    if constexpr (std::same_as<T, Bytes>)
        return bytes;
    else if constexpr (std::same_as<T, std::string>)
        return std::string(bytes);
    else
        return static_cast<void>(detail::NeedsValueCodec<T>()), ValueCodec<T>::decode(bytes);
}

namespace detail {

// Whether the codec of `T` can decode a value directly into its final place. Only the built-in codec does.
template <class T>
concept DecodesInPlace = requires(Bytes bytes, T& value, Result<void>& status) {
    typename ValueCodec<T>::BuiltIn;
    ValueCodec<T>::decode_into(bytes, value, status);
};

// Wraps a cursor that is handed to the user, so that it fails with Errc::closed once its store is closed.
template <Cursor Inner>
class LeasedCursor {
public:
    using ReadsLazily = void;

    // make() creates the cursor. It is not called if the store is already closed.
    template <class Make>
    LeasedCursor(const std::shared_ptr<Lifetime>& lifetime, Make make) : lease_(lifetime, std::move(make)) {
        static_assert(Cursor<LeasedCursor>);
    }

    bool is_open() const noexcept { return lease_.is_open(); }
    void seek(Bytes key) {
        if (is_open()) lease_.unchecked().seek(key);
    }
    [[KVILT_ALWAYS_INLINE]] bool next() { return is_open() && lease_.unchecked().next(); }
    [[KVILT_ALWAYS_INLINE]] bool prev() { return is_open() && lease_.unchecked().prev(); }
    Result<void> status() const { return is_open() ? Result<void>(lease_.unchecked().status()) : lease_.check(); }

    // Calls step(cursor) on the wrapped cursor until it returns false or the store is closed.
    template <class Step>
    [[KVILT_ALWAYS_INLINE]] void repeat(Step step) {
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

[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> scan_has_begun() {
    return failure(Errc::invalid_argument, "scan",
                   "a scan can be read only once, and this one has already begun: call scan() again for each loop");
}

template <class Visitor, class... Arguments>
[[KVILT_ALWAYS_INLINE]] inline bool wants_more(Visitor& visit, Arguments&&... arguments) {
    static_assert(
        requires { visit(std::forward<Arguments>(arguments)...); },
        "kvilt: this visitor has the wrong parameters. It receives the key and the value as two arguments, or one row "
        "of a table, so take them by value or by const reference.");
    using Returned = decltype(visit(std::forward<Arguments>(arguments)...));
    detail::refuse_coroutine<Returned>();
    if constexpr (std::is_void_v<Returned>)
        return visit(std::forward<Arguments>(arguments)...), true;
    else
        return visit(std::forward<Arguments>(arguments)...) != Visit::stop;
}

// Passes a decoded key or value to the visitor of a scan, as an rvalue.
template <class T>
struct VisitorArgument {
    using Decoded = T;
    [[KVILT_ALWAYS_INLINE]] static T&& from(T& decoded) noexcept { return static_cast<T&&>(decoded); }
};
// A string reuses the memory of the previous entry, unless the visitor moved from it or it is much too large.
template <>
struct VisitorArgument<std::string> {
    using Decoded = Bytes;
    std::string&& from(Bytes bytes) {
        if (buffer.size() == bytes.size())
            std::char_traits<char>::copy(buffer.data(), bytes.data(), bytes.size());
        else if (buffer.capacity() >= bytes.size() && buffer.capacity() <= 2 * bytes.size() + 64)
            buffer.assign(bytes.data(), bytes.size());
        else
            std::string(bytes.data(), bytes.size()).swap(buffer);
        return std::move(buffer);
    }

    std::string buffer{};
};

// The type that a scan decodes in order to construct a `T`. It is `T` itself, except that a string is built from a
// view.
template <class T>
using ScanDecoded = typename VisitorArgument<T>::Decoded;

// Decodes each value of a scan over the previous one, so that its strings and vectors keep their memory.
template <class T>
class ReusedValue {
public:
    [[KVILT_ALWAYS_INLINE]] T&& decode(Bytes bytes, Result<void>& status) {
        if (bytes.size() > bytes_max_) {
            bytes_max_ = bytes.size();
        } else if (bytes_max_ > 2 * bytes.size() + 64) { // a visitor that keeps this value would keep too much memory
            value_.emplace();
            bytes_max_ = bytes.size();
        }
        ValueCodec<T>::decode_into(bytes, *value_, status);
        return std::move(*value_);
    }

private:
    std::optional<T> value_{std::in_place};
    std::size_t bytes_max_ = 0; // the longest encoding that value_ has held
};

template <class T>
concept ReusesMemory =
    !std::is_trivially_destructible_v<T> && DecodesInPlace<T> && requires { requires ValueCodec<T>::overwrites; };

// The loop of ScanRange::for_each(). It is always inlined so that, when `direction` is a constant, the compiler can
// remove the direction check from each step.
template <class Key, class Value, class Leased, class Visitor>
[[KVILT_ALWAYS_INLINE]] inline Result<void> visit_entries(Leased& leased, Direction direction, Visitor& visit) {
    using KeyOrBytes = std::conditional_t<std::is_void_v<Key>, Bytes, Key>;
    VisitorArgument<KeyOrBytes> keys;
    std::conditional_t<ReusesMemory<Value>, ReusedValue<Value>, VisitorArgument<Value>> values;
    Result<void> result;
    bool stopped = false;
    leased.repeat([&](auto& cursor) KVILT_INLINE_LAMBDA {
        if (!detail::step(cursor, direction)) return false;
        auto key = decode_key<ScanDecoded<KeyOrBytes>>(cursor.key());
        if (!key.ok()) return detail::set_error(result, key.error()), false;
        const auto pass = [&](Value&& value) KVILT_INLINE_LAMBDA {
            if constexpr (std::is_void_v<Key>)
                return detail::wants_more(visit, std::move(value)) || (stopped = true, false);
            else
                return detail::wants_more(visit, keys.from(*key), std::move(value)) || (stopped = true, false);
        };
        if constexpr (ReusesMemory<Value>) {
            Value&& value = values.decode(cursor.value(), result);
            return result.ok() && pass(std::move(value));
        } else {
            auto value = decode_value<ScanDecoded<Value>>(cursor.value());
            if (!value.ok()) return detail::set_error(result, value.error()), false;
            return pass(values.from(*value));
        }
    });
    return stopped || !result.ok() ? std::move(result) : leased.status();
}

} // namespace detail

/// A single-pass range over the entries of a scan, in key order, as they were when the scan was created.
///
/// This is a move-only `std::ranges::input_range` of `std::pair<Key, Value>`. If `Key` is `void`, as it is for the rows
/// of a table, the elements are just the values. Elements of type Bytes are views that remain valid until the scan
/// advances or the store is closed.
///
/// Only one thread at a time may use a range. It may outlive its store, in which case reading it fails with
/// Errc::closed. Iterators throw errors as Exception, so a loop never ends early without notice; use for_each() to have
/// errors returned instead.
template <class Cursor, class Key = Bytes, class Value = Bytes>
class ScanRange {
public:
    /// Wraps `cursor`. Applications obtain a range from `scan()` instead of constructing one.
    explicit ScanRange(Cursor cursor, detail::Direction direction = detail::Direction::forward)
        : cursor_(std::move(cursor)), direction_(direction) {}
    /// Takes over another scan and its position.
    ScanRange(ScanRange&&) noexcept = default;
    /// Releases this scan and takes over another.
    ScanRange& operator=(ScanRange&&) noexcept = default;

    /// Returns a range over the same elements in the opposite order.
    ///
    /// @throws Exception With Errc::invalid_argument if iteration has already started.
    [[nodiscard]] ScanRange reverse() && {
        if (begun_) Result<void>(detail::scan_has_begun()).value();
        direction_ = opposite(direction_);
        return std::move(*this);
    }

    /// An input iterator over a ScanRange.
    ///
    /// @tparam Pointer A raw or owning pointer to the range.
    template <class Pointer>
    class BasicIterator {
    public:
        /// Marks the iterator as single-pass.
        using iterator_concept = std::input_iterator_tag;
        /// Marks the iterator as single-pass for containers and for the algorithms outside `std::ranges`.
        using iterator_category = std::input_iterator_tag;
        /// A key-value pair, or just the value if `Key` is `void`.
        using value_type = std::conditional_t<std::is_void_v<Key>, Value, std::pair<Key, Value>>;
        /// The result of dereferencing, which is a decoded copy.
        using reference = value_type;
        /// The difference type that `std::input_iterator` requires.
        using difference_type = std::ptrdiff_t;

        /// Creates an iterator that marks the end of any range.
        BasicIterator() = default;
        /// Starts iterating over `range`. Throws in the same cases as ScanRange::begin().
        explicit BasicIterator(Pointer range) : range_(std::move(range)) {
            if (std::exchange(range_->begun_, true)) Result<void>(detail::scan_has_begun()).value();
            range_->step();
        }

        /// Decodes and returns the current element.
        ///
        /// @throws Exception With Errc::incompatible or Errc::corruption if decoding fails, or Errc::closed if the
        ///     store is closed.
        value_type operator*() const {
            const Cursor& cursor = range_->cursor_;
            if (!cursor.is_open()) [[unlikely]]
                detail::throw_handle_is_closed();
            if constexpr (std::is_void_v<Key> && detail::DecodesInPlace<Value>)
                return decoded_row(cursor.value());
            else if constexpr (std::is_void_v<Key>)
                return decoded(decode_value<Value>(cursor.value()));
            else if constexpr (detail::DecodesInPlace<Value>)
                return decoded_in_place(cursor);
            else
                return value_type{decoded(decode_key<detail::ScanDecoded<Key>>(cursor.key())),
                                  decoded(decode_value<detail::ScanDecoded<Value>>(cursor.value()))};
        }
        /// Advances to the next element. Throws Exception if the read fails; ScanRange::for_each() lists the codes.
        BasicIterator& operator++() {
            range_->step();
            return *this;
        }
        /// Advances to the next element, like the prefix form.
        void operator++(int) { ++*this; }
        /// Returns true once the iterator has passed the last element.
        friend bool operator==(const BasicIterator& iterator, std::default_sentinel_t) { return iterator.done(); }
        /// Returns true if both iterators are at the end, or neither is.
        friend bool operator==(const BasicIterator& a, const BasicIterator& b) { return a.done() == b.done(); }

    private:
        static Value decoded_row(Bytes bytes) {
            Value row = Value();
            Result<void> status;
            ValueCodec<Value>::decode_into(bytes, row, status);
            status.value();
            return row;
        }
        static value_type decoded_in_place(const Cursor& cursor) {
            value_type entry(std::piecewise_construct,
                             std::forward_as_tuple(decoded(decode_key<detail::ScanDecoded<Key>>(cursor.key()))),
                             std::tuple<>());
            Result<void> status;
            ValueCodec<Value>::decode_into(cursor.value(), entry.second, status);
            status.value();
            return entry;
        }
        bool done() const { return range_ == nullptr || range_->done_; }

        Pointer range_ = nullptr;
    };
    /// The iterator that begin() returns. It must not outlive the range.
    using Iterator = BasicIterator<ScanRange*>;

    /// Gives up the underlying cursor, for example to wrap it in a range with different element types.
    [[nodiscard]] Cursor release() && { return std::move(cursor_); }

    /// Starts the iteration. A range can be iterated only once.
    ///
    /// @throws Exception In the cases where for_each() returns an error.
    Iterator begin() { return Iterator(this); }
    /// Returns the iterator that marks the end of the range.
    Iterator end() const noexcept { return {}; }

    /// @cond
    void reverse() & = delete; // kvilt: a scan is read only once, so write scan().reverse() or std::move(it).reverse()
    template <class T>
    operator std::vector<T>() const = delete; // kvilt: construct the vector from begin() and end()
    /// @endcond

    /// Calls `visit(key, value)` for each element, or `visit(value)` if `Key` is `void`.
    ///
    /// The visitor can return Visit::stop to end the scan early, or return `void` to visit every element. A visitor
    /// that takes a `std::string` or a plain struct by reference avoids allocations for each element, which an iterator
    /// cannot.
    ///
    /// @retval Errc::invalid_argument Iteration has already started.
    /// @retval Errc::incompatible A key or value was stored as a different type.
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent values.
    /// @retval Errc::closed The store is closed, or the scan's transaction has ended.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    template <class Visitor>
    [[nodiscard]] Result<void> for_each(Visitor&& visit) {
        if (std::exchange(begun_, true)) return detail::scan_has_begun();
        return detail::visit_entries<Key, Value>(cursor_, direction_, visit);
    }

private:
    [[KVILT_ALWAYS_INLINE]] void step() {
        done_ = !detail::step(cursor_, direction_);
        if (done_) throw_if_failed();
    }
    [[KVILT_NOINLINE]] void throw_if_failed() const { cursor_.status().value(); }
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

// Builds a range from the cursor that make() returns. If the store is closed, reading it fails with Errc::closed.
template <class Key, class Value, class Make>
auto make_scan_range(const std::shared_ptr<Lifetime>& lifetime, Make make) {
    using Leased = LeasedCursor<decltype(make())>;
    return ScanRange<Leased, Key, Value>(Leased(lifetime, std::move(make)));
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
