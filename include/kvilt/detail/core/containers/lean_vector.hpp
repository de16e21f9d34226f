// A subset of std::vector for kvilt's private element types, which is much cheaper to compile.
#pragma once

#include <kvilt/detail/core/assert.hpp>

#include <cstddef>
#include <initializer_list>
#include <new>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

// Without optimization, g++ emits about 70 functions for each std::vector<T> that grows: allocator traits, iterator
// wrappers and relocation helpers. This class needs about five. It grows like std::vector, an operation that fails to
// grow it leaves it unchanged, and its iterators are pointers. Elements must be movable without throwing.
//
// Use it when the element type is private. Public interfaces use std::vector, and so does code whose element type
// already has one, such as std::string. See docs/design/compile_time.md.
template <class T>
class LeanVector {
public:
    using value_type = T;

    [[KVILT_ALWAYS_INLINE]] LeanVector() noexcept {}
    // These constructors delegate, so that the destructor runs if an element's constructor throws.
    explicit LeanVector(std::size_t count) : LeanVector() { resize(count); }
    LeanVector(const T* first, const T* last) : LeanVector() {
        reserve(static_cast<std::size_t>(last - first));
        for (; first != last; ++first, ++end_) ::new (static_cast<void*>(end_)) T(*first);
    }
    LeanVector(std::initializer_list<T> elements) : LeanVector(elements.begin(), elements.end()) {}
    [[KVILT_ALWAYS_INLINE]] LeanVector(const LeanVector& other) : LeanVector(other.begin(), other.end()) {}
    [[KVILT_ALWAYS_INLINE]] LeanVector(LeanVector&& other) noexcept
        : begin_(other.begin_), end_(other.end_), limit_(other.limit_) {
        other.begin_ = other.end_ = other.limit_ = nullptr;
    }
    LeanVector& operator=(const LeanVector& other) {
        if (other.size() > capacity()) return *this = LeanVector(other);
        if (this == &other) return *this;
        clear();
        for (const T& element : other) emplace_back(element);
        return *this;
    }
    LeanVector& operator=(LeanVector&& other) noexcept {
        LeanVector taken(static_cast<LeanVector&&>(other));
        swap(taken);
        return *this;
    }
    ~LeanVector() {
        if constexpr (!std::is_trivially_destructible_v<T>)
            for (T* element = begin_; element != end_; ++element) element->~T();
        if (begin_ == nullptr) return;
        if constexpr (alignof(T) > KVILT_NEW_ALIGNMENT)
            ::operator delete(begin_, std::align_val_t{alignof(T)});
        else
            ::operator delete(begin_);
    }

    [[KVILT_ALWAYS_INLINE]] std::size_t size() const noexcept { return static_cast<std::size_t>(end_ - begin_); }
    [[KVILT_ALWAYS_INLINE]] std::size_t capacity() const noexcept { return static_cast<std::size_t>(limit_ - begin_); }
    [[KVILT_ALWAYS_INLINE]] bool empty() const noexcept { return end_ == begin_; }

    [[KVILT_ALWAYS_INLINE]] T* data() noexcept { return begin_; }
    [[KVILT_ALWAYS_INLINE]] const T* data() const noexcept { return begin_; }
    [[KVILT_ALWAYS_INLINE]] T* begin() noexcept { return begin_; }
    [[KVILT_ALWAYS_INLINE]] const T* begin() const noexcept { return begin_; }
    [[KVILT_ALWAYS_INLINE]] T* end() noexcept { return end_; }
    [[KVILT_ALWAYS_INLINE]] const T* end() const noexcept { return end_; }

    [[KVILT_ALWAYS_INLINE]] T& operator[](std::size_t index) noexcept { return *address_of(index); }
    [[KVILT_ALWAYS_INLINE]] const T& operator[](std::size_t index) const noexcept { return *address_of(index); }
    [[KVILT_ALWAYS_INLINE]] T& front() noexcept { return *address_of(0); }
    [[KVILT_ALWAYS_INLINE]] const T& front() const noexcept { return *address_of(0); }
    [[KVILT_ALWAYS_INLINE]] T& back() noexcept { return *address_of(size() - 1); }
    [[KVILT_ALWAYS_INLINE]] const T& back() const noexcept { return *address_of(size() - 1); }

    [[KVILT_ALWAYS_INLINE]] void reserve(std::size_t count) {
        if (count > capacity()) reallocate(count);
    }

    // `element` must not be an element of this vector. It is left unchanged if the allocation fails.
    void push_back(T&& element) {
        if (end_ == limit_) [[unlikely]]
            reallocate(empty() ? 1 : 2 * size());
        ::new (static_cast<void*>(end_)) T(static_cast<T&&>(element));
        ++end_;
    }
    [[KVILT_ALWAYS_INLINE]] void push_back(const T& element) { emplace_back(element); }

    template <class... Arguments>
    T& emplace_back(Arguments&&... arguments) {
        if (end_ == limit_) [[unlikely]] { // the arguments may refer to elements, which are about to move
            push_back(T(static_cast<Arguments&&>(arguments)...));
        } else {
            ::new (static_cast<void*>(end_)) T(static_cast<Arguments&&>(arguments)...);
            ++end_;
        }
        return end_[-1];
    }

    T* insert(const T* before, T element) {
        const std::ptrdiff_t index = before - begin_;
        push_back(static_cast<T&&>(element));
        element = static_cast<T&&>(end_[-1]);
        T* place = end_ - 1;
        for (; place != begin_ + index; --place) *place = static_cast<T&&>(place[-1]);
        *place = static_cast<T&&>(element);
        return place;
    }

    // New elements are value-initialized.
    void resize(std::size_t count) {
        if (count > capacity()) reallocate(count > 2 * size() ? count : 2 * size());
        for (; size() < count; ++end_) ::new (static_cast<void*>(end_)) T();
        truncate(begin_ + count);
    }

    T* erase(const T* first, const T* last) noexcept {
        T* const result = begin_ + (first - begin_);
        if (first == last) return result;
        T* to = result;
        for (T* from = begin_ + (last - begin_); from != end_; ++from, ++to) *to = static_cast<T&&>(*from);
        truncate(to);
        return result;
    }
    [[KVILT_ALWAYS_INLINE]] T* erase(const T* position) noexcept { return erase(position, position + 1); }
    [[KVILT_ALWAYS_INLINE]] void pop_back() noexcept { truncate(address_of(size() - 1)); }
    [[KVILT_ALWAYS_INLINE]] void clear() noexcept { truncate(begin_); }

    [[KVILT_ALWAYS_INLINE]] void swap(LeanVector& other) noexcept {
        T *const begin = begin_, *const end = end_, *const limit = limit_;
        begin_ = other.begin_, end_ = other.end_, limit_ = other.limit_;
        other.begin_ = begin, other.end_ = end, other.limit_ = limit;
    }

    bool operator==(const LeanVector& other) const {
        if (size() != other.size()) return false;
        for (std::size_t index = 0; index < size(); ++index)
            if (!(begin_[index] == other.begin_[index])) return false;
        return true;
    }

private:
    [[KVILT_ALWAYS_INLINE]] T* address_of(std::size_t index) const noexcept {
        KVILT_ASSERT(index < size());
        return begin_ + index;
    }

    [[KVILT_ALWAYS_INLINE]] void truncate(T* end) noexcept {
        if constexpr (!std::is_trivially_destructible_v<T>)
            for (T* element = end; element != end_; ++element) element->~T();
        end_ = end;
    }

    [[KVILT_NOINLINE]] void reallocate(std::size_t count) {
        static_assert(std::is_nothrow_move_constructible_v<T>);
        std::size_t bytes = 0;
        if (product_overflows(count, sizeof(T), bytes)) bytes = PTRDIFF_MAX; // makes operator new fail
        LeanVector larger;
        if constexpr (alignof(T) > KVILT_NEW_ALIGNMENT)
            larger.begin_ = static_cast<T*>(::operator new(bytes, std::align_val_t{alignof(T)}));
        else
            larger.begin_ = static_cast<T*>(::operator new(bytes));
        T* to = larger.begin_;
        for (T* from = begin_; from != end_; ++from, ++to) ::new (static_cast<void*>(to)) T(static_cast<T&&>(*from));
        larger.end_ = to;
        larger.limit_ = larger.begin_ + count;
        swap(larger);
    }

    T* begin_ = nullptr;
    T* end_ = nullptr;
    T* limit_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI::detail
