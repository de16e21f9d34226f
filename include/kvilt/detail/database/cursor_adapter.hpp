// Implements AnyCursor for a concrete cursor.
#pragma once

#include <kvilt/detail/database/any_backend.hpp>

#include <cstring>
#include <mutex>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// Holds the copy of the current entry. A large value is copied on demand, so that counting rows or reading their keys
// does not touch it.
//
// Invariants:
//   1. Only the cursor's user changes `uncopied`, either inside the gate or under the lock. It is reset before the real
//      cursor moves.
//   2. The thread that closes the store copies such a value under the lock, before it destroys the real cursor.
//   3. A transaction's cursor copies at once, because a commit frees the transaction's own writes.
class CopyingCursor : public AnyCursor {
public:
    void copy_value() noexcept final {
        const std::lock_guard lock(lock_);
        fill_value();
        uncopied = nullptr;
    }

protected:
    explicit CopyingCursor(bool may_defer) noexcept : eager_bytes_max_(may_defer ? 1_KiB : Bytes::npos) {}

    [[KVILT_ALWAYS_INLINE]] bool show(Bytes stored_key, Bytes stored_value) {
        if (stored_key.size() != key.size() || stored_value.size() != value.size())
            return resize_and_show(stored_key, stored_value);
        return copy_entry(stored_key, stored_value);
    }
    void forget_value() noexcept {
        if (uncopied == nullptr) return;
        const std::lock_guard lock(lock_);
        uncopied = nullptr;
    }
    void leave_store() noexcept {
        const std::lock_guard lock(lock_);
        fill_value();
        has_left_ = true;
    }

    std::string stamp_{};

private:
    // Most keys of rows have 16 to 32 bytes, for which a call of memcpy() costs three times as much.
    template <bool is_value>
    [[KVILT_ALWAYS_INLINE]] void copy(char* to, Bytes from) noexcept {
        if (const std::size_t rest = from.size() - 16; rest <= 16) [[likely]] {
            std::memcpy(to, from.data(), 16);
            std::memcpy(to + rest, from.data() + rest, 16);
        } else if (is_value && from.size() > eager_bytes_max_) {
            uncopied = from.data();
        } else if (!from.empty()) {
            std::memcpy(to, from.data(), from.size());
        }
    }
    [[KVILT_ALWAYS_INLINE]] bool copy_entry(Bytes stored_key, Bytes stored_value) noexcept {
        copy<false>(const_cast<char*>(key.data()), stored_key);
        copy<true>(const_cast<char*>(value.data()), stored_value);
        return true;
    }
    void fill_value() noexcept {
        if (uncopied != nullptr && !has_left_) std::memcpy(const_cast<char*>(value.data()), uncopied, value.size());
    }

    [[KVILT_NOINLINE]] bool resize_and_show(Bytes stored_key, Bytes stored_value) {
        char* to = small_;
        if (const std::size_t bytes = stored_key.size() + stored_value.size(); bytes > sizeof small_) {
            if (bytes > large_.size()) large_.resize(bytes);
            to = large_.data();
        }
        key = {to, stored_key.size()};
        value = {to + stored_key.size(), stored_value.size()};
        return copy_entry(stored_key, stored_value);
    }

    const std::size_t eager_bytes_max_;
    char small_[256];
    std::string large_{};
    SpinLock lock_{};
    bool has_left_ = false;
};

// It passes the gate itself, because a wrapper would add a virtual call to each step.
template <class Cursor, bool has_deadlines, bool may_defer>
class CursorAdapter final : public CopyingCursor {
    using Use = CallGate::Resource::Use;

public:
    template <class Open>
    explicit CursorAdapter(Open open) : CopyingCursor(may_defer), cursor_(open()) {}
    ~CursorAdapter() override { forget_value(); } // resource_ destroys the union member

    void seek(Bytes target) override {
        const Use use(resource_);
        if (!use) return;
        uncopied = nullptr;
        cursor_.seek(target);
    }
    bool next() override {
        const Use use(resource_);
        if (!use) return false;
        uncopied = nullptr;
        if constexpr (requires { cursor_.next_inlined(); })
            return cursor_.next_inlined() && show(cursor_.key(), cursor_.value());
        else
            return cursor_.next() && show(cursor_.key(), cursor_.value());
    }
    bool prev() override {
        const Use use(resource_);
        if (!use) return false;
        uncopied = nullptr;
        return cursor_.prev() && show(cursor_.key(), cursor_.value());
    }
    std::uint64_t count_some([[maybe_unused]] std::uint64_t count_max) override {
        if constexpr (CountsEntries<Cursor>) {
            const Use use(resource_);
            return use ? cursor_.count_some(count_max) : 0;
        } else {
            return next();
        }
    }
    Result<void> status() const override {
        if (const Use use{resource_}) return cursor_.status();
        return store_is_closed();
    }
    Cell cell() override {
        Cell copied{};
        if constexpr (has_deadlines)
            if (const Use use{resource_}) {
                copied = cursor_.cell();
                copied.stamp = stamp_ = copied.stamp;
            }
        if (uncopied != nullptr) copy_value();
        copied.value = value;
        return copied;
    }
    std::optional<std::string> catalogue_entry(Bytes entry_key) override {
        const Use use(resource_);
        return use ? detail::catalogue_entry_of(cursor_, entry_key) : std::nullopt;
    }
    void attach(CallGate& gate) noexcept override { resource_.attach(&gate); }

private:
    static void release(void* self) noexcept {
        static_cast<CursorAdapter*>(self)->leave_store();
        static_cast<CursorAdapter*>(self)->cursor_.~Cursor();
    }

    union {
        Cursor cursor_;
    };
    CallGate::Resource resource_{this, &release};
};

} // namespace kvilt::inline KVILT_ABI::detail
