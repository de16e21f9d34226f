// A store whose policies only one .cpp file knows. All other files use it through this header, which compiles fast.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/front/snapshot.hpp>

#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

namespace kvilt {

namespace detail {

// The calls of a scan and of a store, on bytes.
struct AnyCursor {
    virtual ~AnyCursor() = default;
    virtual bool is_open() const = 0;
    virtual bool next() = 0;
    virtual bool prev() = 0;
    virtual void seek(Bytes key) = 0;
    virtual Bytes key() const = 0;
    virtual Bytes value() const = 0;
    virtual Result<void> status() const = 0;
};

struct AnyCalls {
    virtual ~AnyCalls() = default;
    virtual Result<void> put(Bytes key, Bytes value, const WriteOptions& options) = 0;
    virtual Result<void> erase(Bytes key, const WriteOptions& options) = 0;
    virtual Result<void> apply(const Batch& batch, const WriteOptions& options) = 0;
    virtual Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, Bytes desired,
                                         const WriteOptions& options) = 0;
    virtual Result<bool> view(Bytes key, void (*use)(void* context, Bytes value), void* context) const = 0;
    virtual Result<std::unique_ptr<AnyCursor>> scan(Range range) const = 0;
    virtual Result<void> sync() = 0;
    virtual Result<void> close() = 0;
};

template <class Cursor>
class CursorOf final : public AnyCursor {
public:
    explicit CursorOf(Cursor cursor) : cursor_(std::move(cursor)) {}
    bool is_open() const override { return cursor_.is_open(); }
    bool next() override { return cursor_.next(); }
    bool prev() override { return cursor_.prev(); }
    void seek(Bytes key) override { cursor_.seek(key); }
    Bytes key() const override { return cursor_.key(); }
    Bytes value() const override { return cursor_.value(); }
    Result<void> status() const override { return cursor_.status(); }

private:
    Cursor cursor_;
};

template <class S>
class CallsOf final : public AnyCalls {
public:
    explicit CallsOf(S store) : store_(std::move(store)) {}

    Result<void> put(Bytes key, Bytes value, const WriteOptions& options) override {
        KVILT_TRY(store_.put(key, value, {.sync = options.sync}));
        return {};
    }
    Result<void> erase(Bytes key, const WriteOptions& options) override {
        KVILT_TRY(store_.erase(key, {.sync = options.sync}));
        return {};
    }
    Result<void> apply(const Batch& batch, const WriteOptions& options) override {
        if constexpr (S::template has<Capability::batches>)
            return store_.apply(batch, options);
        else
            return lacks("apply batch");
    }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, Bytes desired,
                                 const WriteOptions& options) override {
        if constexpr (S::template has<Capability::conditional_writes>)
            return expected ? store_.compare_and_set(key, *expected, desired, {.sync = options.sync})
                            : store_.put_if_absent(key, desired, {.sync = options.sync});
        else
            return lacks("compare and set");
    }
    Result<bool> view(Bytes key, void (*use)(void* context, Bytes value), void* context) const override {
        return store_.view(key, [&](Bytes value) { use(context, value); });
    }
    Result<std::unique_ptr<AnyCursor>> scan(Range range) const override {
        if constexpr (Provides<S, Capability::ordered_keys, Capability::ordered_placement>) {
            auto cursor = store_.scan(std::move(range)).release();
            return std::make_unique<CursorOf<decltype(cursor)>>(std::move(cursor));
        } else {
            return lacks("scan");
        }
    }
    Result<void> sync() override {
        if constexpr (S::template has<Capability::syncs>)
            return store_.sync();
        else
            return lacks("sync");
    }
    Result<void> close() override { return store_.close(); }

private:
    static std::unexpected<Error> lacks(const char* call) {
        return failure(Errc::invalid_argument, call, "the policies of this store do not provide this call");
    }

    S store_;
};

} // namespace detail

// Holds a store of any composition, and forwards the calls that most files need, with keys and values of all types.
// Offer the other calls as functions of the file that opens the store. A call costs one virtual call more than one of
// the store itself, and get() one more again. Threads, lifetimes and errors are those of the store; a call that its
// policies do not provide returns Errc::invalid_argument instead of being refused by the compiler. Move-only.
class AnyStore {
public:
    template <class S>
        requires(!std::same_as<S, AnyStore>)
    explicit AnyStore(S store) : calls_(std::make_unique<detail::CallsOf<S>>(std::move(store))) {}

    template <class Key, class Value>
    [[nodiscard]] Result<void> put(const Key& key, const Value& value, const WriteOptions& options = {}) {
        KVILT_TRY(check_usable());
        return calls_->put(KeyView(key), ValueBytes<Value>(value), options);
    }
    template <class Key>
    [[nodiscard]] Result<void> erase(const Key& key, const WriteOptions& options = {}) {
        KVILT_TRY(check_usable());
        return calls_->erase(KeyView(key), options);
    }
    [[nodiscard]] Result<void> apply(const Batch& batch, const WriteOptions& options = {}) {
        KVILT_TRY(check_usable());
        return calls_->apply(batch, options);
    }
    template <class Key, class Value>
    [[nodiscard]] Answer<bool> put_if_absent(const Key& key, const Value& value, const WriteOptions& options = {}) {
        KVILT_TRY(check_usable());
        return calls_->compare_and_set(KeyView(key), std::nullopt, ValueBytes<Value>(value), options);
    }
    template <class Key, class Expected, class Value>
    [[nodiscard]] Answer<bool> compare_and_set(const Key& key, const Expected& expected, const Value& desired,
                                               const WriteOptions& options = {}) {
        KVILT_TRY(check_usable());
        return calls_->compare_and_set(KeyView(key), Bytes(ValueBytes<Expected>(expected)), ValueBytes<Value>(desired),
                                       options);
    }

    template <class Value = std::string, class Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key) const {
        KVILT_TRY(check_usable());
        return detail::read_value<Value>(Reads{*calls_}, KeyView(key), {});
    }
    template <class Key, class Use>
    [[nodiscard]] Answer<bool> view(const Key& key, Use&& use) const {
        KVILT_TRY(check_usable());
        return detail::view_value(Reads{*calls_}, KeyView(key), {}, use);
    }
    template <class Key = Bytes, class Value = Bytes>
    [[nodiscard]] auto scan(Range range) const {
        check_usable().value();
        return ScanRange<Cursor, Key, Value>(Cursor{calls_->scan(std::move(range)).value()});
    }

    [[nodiscard]] Result<void> sync() {
        KVILT_TRY(check_usable());
        return calls_->sync();
    }
    [[nodiscard]] Result<void> close() {
        KVILT_TRY(check_usable());
        return calls_->close();
    }

private:
    struct Cursor {
        bool is_open() const { return cursor->is_open(); }
        bool next() { return cursor->next(); }
        bool prev() { return cursor->prev(); }
        void seek(Bytes key) { cursor->seek(key); }
        template <class Step>
        void repeat(Step step) {
            while (step(*cursor)) {
            }
        }
        Bytes key() const { return cursor->key(); }
        Bytes value() const { return cursor->value(); }
        Result<void> status() const { return cursor->status(); }

        std::unique_ptr<detail::AnyCursor> cursor;
    };

    struct Reads {
        using ReadPoint = std::monostate;
        template <class Use>
        Result<bool> read(Bytes key, ReadAt<ReadPoint>, Use&& use) const {
            const auto call = [](void* context, Bytes value) {
                (*static_cast<std::remove_reference_t<Use>*>(context))(Record{.cell = {.value = value}});
            };
            return calls.view(key, call, const_cast<void*>(static_cast<const void*>(&use)));
        }

        const detail::AnyCalls& calls;
    };

    Result<void> check_usable() const {
        if (calls_ != nullptr) [[likely]]
            return {};
        return failure(Errc::closed, "use store", "the store was moved from");
    }

    std::unique_ptr<detail::AnyCalls> calls_;
};

} // namespace kvilt
