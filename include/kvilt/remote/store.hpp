// A store whose data is on other machines. <kvilt/etcd.hpp> and <kvilt/redis.hpp> have the engines.
// docs/beyond_one_machine.md
#pragma once

#include <kvilt/compose/assemble.hpp>
#include <kvilt/core/batch.hpp>
#include <kvilt/detail/core/range_batch.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/env/fork_counter.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/front/single_key_calls.hpp>
#include <kvilt/detail/remote/forked.hpp>
#include <kvilt/front/batch_writer.hpp>
#include <kvilt/front/scan_range.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/remote/concept.hpp>
#include <kvilt/remote/options.hpp>

#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// Has the calls of kvilt::Store, and an existing distributed engine answers them: assemble<remote::Etcd>, for example.
// Keys, values, types, maps and tables are those of a store on this machine. Move-only.
// Lifetime: calls keep no references to their arguments. Maps, tables, scans, snapshots and other handles stay valid
// when the store is moved. They may outlive it: their calls then fail with Errc::closed.
// Threads: any thread may call any member, except close(), moves and the destructor.
// Errors: Errc::unavailable: no server could be reached in time, and nothing was written. Errc::unknown: a write may
// have happened or may still happen. docs/errors.md has the others.
template <remote::Engine E>
class RemoteStore : public detail::SingleKeyCalls<RemoteStore<E>> {
    using Backend = typename E::Backend;
    using Calls = detail::SingleKeyCalls<RemoteStore>;
    using Calls::check_key;

public:
    using Engine = E;
    using Options = typename E::Options;
    using PutOptions = typename Backend::PutOptions;
    using EraseOptions = WriteOptions;
    using PutResult = Result<void>;
    using ReadOptions = remote::ReadOptions;
    static constexpr Capabilities provides = Backend::provides;
    template <Capability one>
    static constexpr bool has = provides.has(one);

    // Connects to the servers in `options`. Errc: invalid_option (also: the endpoints belong to different clusters),
    // unavailable, io (with os_code EACCES: the servers refuse the user; with ENOTSUP: a forked child cannot use etcd).
    [[nodiscard]] static Result<RemoteStore> open(const Options& options = {}) {
        detail::count_forks();
        KVILT_TRY_ASSIGN(backend, Backend::open(options));
        return RemoteStore(Owner(std::move(backend)));
    }

    // ---- writing

    // put(), erase(), put_if_absent(), compare_and_set() and get() of one key are in the base class.

    // Writes everything in the batch or nothing.
    template <class B = Batch>
    [[nodiscard]] Result<void> apply(const B& batch, const WriteOptions& options = {}) {
        static_assert(std::same_as<B, Batch> ? has<Capability::batches> : has<Capability::tagged_batches>,
                      "kvilt: this engine cannot commit keys together that are on several servers. Use a "
                      "remote::TaggedBatch, whose keys are on one, or remote::Etcd.");
        KVILT_TRY(check_usable());
        KVILT_TRY(batch.check_rows(backend_.get()));
        return backend_->commit(batch, Always(), options);
    }

    // Removes all keys of `range`, as in store.erase_range(prefix("2025-")). Maps and tables keep their rows.
    [[nodiscard]] Result<void> erase_range(const Range& range, const EraseOptions& options = {}) {
        static_assert(
            has<Capability::range_erase>,
            "kvilt: this engine keeps its keys in no order, so it cannot erase a range of them. Erase the keys one by "
            "one, or use remote::Etcd.");
        KVILT_TRY(check_usable());
        return backend_->erase_ranges(detail::range_tombstones(range), options);
    }

    // ---- reading

    using Calls::get;

    // Reads at the given consistency level: ConsistencyLevel::one asks one replica, which may not have the newest
    // writes yet. Errc::invalid_argument: the engine does not offer this level.
    template <class Value = std::string, class Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key, const ReadOptions& options) const {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        return read_value<Value>(*backend_, bytes, {.level = options.level});
    }
    template <class Value = std::string, class Key, ConsistencyLevel L>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key, LevelTag<L>) const
        requires(Backend::offers(L))
    {
        return get<Value>(key, ReadOptions{L});
    }

    // Returns what get() returns for each key, in order, but faster.
    template <class Value = std::string, class Key>
    [[nodiscard]] OwningResult<std::vector<std::optional<Value>>> get_many(std::span<const Key> keys) const {
        KVILT_TRY(check_usable());
        return read_values<Value>(*backend_, keys);
    }
    template <class Value = std::string, class Key>
    [[nodiscard]] OwningResult<std::vector<std::optional<Value>>> get_many(std::initializer_list<Key> keys) const {
        return get_many<Value>(std::span<const Key>(keys.begin(), keys.size()));
    }

    // Calls use(Bytes) with the value, and returns false if the key is absent. The bytes are valid until `use` returns.
    template <class Key, class Use>
    [[nodiscard]] Answer<bool> view(const Key& key, Use&& use) const {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        const detail::RunningCallback running(backend_.get());
        return detail::view_value(*backend_, bytes, {}, std::forward<Use>(use));
    }
    template <class Key, class Use>
    [[nodiscard]] Result<void> view_many(std::span<const Key> keys, Use&& use) const {
        KVILT_TRY(check_usable());
        const detail::RunningCallback running(backend_.get());
        return view_values(*backend_, keys, use);
    }

    // Returns the pairs of `range` in key order, as of now. An error during the loop throws kvilt::Exception.
    template <class Key = Bytes, class Value = Bytes, class Self = RemoteStore>
    [[nodiscard]] auto scan(Range range) const {
        static_assert(Self::template has<Capability::ordered_keys>,
                      "kvilt: this engine keeps its keys in no order, so it has no scans. Keep the list of keys that "
                      "belong together in a value of its own, or use remote::Etcd.");
        check_usable().value();
        return detail::make_scan_range<Key, Value>(
            backend_.lifetime(), [&] { return backend_->cursor(std::move(range), {}, KeySpace::user); });
    }

    // Calls visit(key, value) for each pair, until it returns Visit::stop; it may return nothing. Returns errors.
    template <class Key = Bytes, class Value = Bytes, class Visitor>
    [[nodiscard]] Result<void> scan(Range range, Visitor&& visit) const {
        KVILT_TRY(check_usable());
        return scan<Key, Value>(std::move(range)).for_each(std::forward<Visitor>(visit));
    }

    // Returns the store as of now, for reading. Throws kvilt::Exception after close().
    template <class Self = RemoteStore>
    [[nodiscard]] auto snapshot() const {
        static_assert(Self::template has<Capability::snapshots>,
                      "kvilt: this engine keeps no older versions of its values, so it has no snapshots. Read what "
                      "belongs together from one value, or use remote::Etcd.");
        check_usable().value();
        return Snapshot<typename Self::Engine::Backend, Self::template has<Capability::ordered_keys>>(backend_.ref());
    }

    // How long the value of `key` will still be there, or `forever`. Returns an empty optional if the key is absent.
    template <class Key>
    [[nodiscard]] Answer<std::optional<std::chrono::microseconds>> ttl(const Key& key) const
        requires(has<Capability::expires>)
    {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        return backend_->ttl(bytes, {});
    }

    // ---- maintenance

    // Acknowledged writes have survived already, as far as the engine promises.
    [[nodiscard]] Result<void> sync()
        requires(has<Capability::syncs>)
    {
        return check_usable();
    }

    // What this client has done: requests, retries, errors, time.
    [[nodiscard]] auto stats() const { return backend_.get() ? backend_->stats() : decltype(backend_->stats())(); }

    // Ends the connections. Every later call fails with Errc::closed.
    // Errc::invalid_argument: a callback of this store has called it, and the store stays open: see docs/threads.md.
    [[nodiscard]] Result<void> close() {
        KVILT_TRY(check_usable());
        KVILT_TRY(detail::check_may_close(*backend_));
        return backend_.close();
    }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>

    using Owner = detail::BackendOwner<Backend, true>;

    explicit RemoteStore(Owner backend) : backend_(std::move(backend)) {}

    Result<void> check_usable() const { return check_not_forked(); }
    Result<void> check_not_forked() const {
        KVILT_TRY(remote::check_connected_here(backend_.creator()));
        if (backend_.get() != nullptr) [[likely]]
            return {};
        return failure(Errc::closed, "use store", "the store was closed or moved from; open it again");
    }

    Owner backend_;
};

namespace compose {
template <remote::Engine E>
struct Assembled<E> {
    using type = RemoteStore<E>;
};
} // namespace compose

} // namespace kvilt
