// Implements AnyCursor for a concrete cursor.
#pragma once

#include <kvilt/detail/database/any_backend.hpp>

#include <cstring>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// Holds the copy of the current entry.
class CopyingCursor : public AnyCursor {
protected:
    [[KVILT_ALWAYS_INLINE]] bool show(Bytes stored_key, Bytes stored_value) {
        if (stored_key.size() != key.size() || stored_value.size() != value.size())
            return resize_and_show(stored_key, stored_value);
        copy(const_cast<char*>(key.data()), stored_key);
        copy(const_cast<char*>(value.data()), stored_value);
        return true;
    }

    std::string stamp_{};

private:
    // Most keys of rows have 16 to 32 bytes, for which a call of memcpy() costs three times as much.
    [[KVILT_ALWAYS_INLINE]] static void copy(char* to, Bytes from) noexcept {
        if (const std::size_t rest = from.size() - 16; rest <= 16) [[likely]] {
            std::memcpy(to, from.data(), 16);
            std::memcpy(to + rest, from.data() + rest, 16);
        } else if (!from.empty()) {
            std::memcpy(to, from.data(), from.size());
        }
    }

    [[KVILT_NOINLINE]] bool resize_and_show(Bytes stored_key, Bytes stored_value) {
        char* to = small_;
        if (const std::size_t bytes = stored_key.size() + stored_value.size(); bytes > sizeof small_) {
            if (bytes > large_.size()) large_.resize(bytes);
            to = large_.data();
        }
        key = {to, stored_key.size()};
        value = {to + stored_key.size(), stored_value.size()};
        copy(to, stored_key);
        copy(to + stored_key.size(), stored_value);
        return true;
    }

    char small_[256];
    std::string large_{};
};

// It passes the gate itself, because a wrapper would add a virtual call to each step.
template <class Cursor, bool has_deadlines>
class CursorAdapter final : public CopyingCursor {
    using Use = CallGate::Resource::Use;

public:
    template <class Open>
    explicit CursorAdapter(Open open) : cursor_(open()) {}
    ~CursorAdapter() override {} // NOLINT: resource_ destroys the union member

    void seek(Bytes target) override {
        if (const Use use{resource_}) cursor_.seek(target);
    }
    bool next() override {
        const Use use(resource_);
        if constexpr (requires { cursor_.next_inlined(); })
            return use && cursor_.next_inlined() && show(cursor_.key(), cursor_.value());
        else
            return use && cursor_.next() && show(cursor_.key(), cursor_.value());
    }
    bool prev() override {
        const Use use(resource_);
        return use && cursor_.prev() && show(cursor_.key(), cursor_.value());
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
        copied.value = value;
        return copied;
    }
    void attach(CallGate& gate) noexcept override { resource_.attach(&gate); }

private:
    static void release(void* self) noexcept { static_cast<CursorAdapter*>(self)->cursor_.~Cursor(); }

    union {
        Cursor cursor_;
    };
    CallGate::Resource resource_{this, &release};
};

} // namespace kvilt::inline KVILT_ABI::detail
