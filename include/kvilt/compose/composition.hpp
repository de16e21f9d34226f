// Combines six policies into one type with their joint capabilities and options.
// docs/reference/composition.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/compose/facts.hpp>
#include <kvilt/detail/core/event_hook.hpp>
#include <kvilt/log/concept.hpp>
#include <kvilt/memtable/concept.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/replication/concept.hpp>
#include <kvilt/table/concept.hpp>

#include <boost/hana/basic_tuple.hpp>
#include <boost/hana/unpack.hpp>

namespace kvilt::inline KVILT_ABI::compose {

/// An element of Composition::policies. It pairs the policy `P` with the field that holds its options.
template <class P, auto member>
struct ChosenPolicy {
    /// The policy.
    using type = P;
    /// A pointer to the policy's field in the store's options, for use as `store_options.*chosen.options`.
    static constexpr auto options = member;
};

/// A set of six policies, one for each slot. A Store exposes its own as `Store::Composition`.
///
/// Each policy must satisfy the concept of its slot. Whether the policies are compatible with each other is checked
/// separately, by `detail::Rules`.
template <detail::CheckedMemTable M, detail::CheckedLog L, detail::CheckedTable T, detail::CheckedPartition P,
          detail::CheckedReplication R, detail::CheckedConflict C>
struct Composition {
    /// The memtable policy.
    using MemTable = M;
    /// The write-ahead log (WAL) policy.
    using Log = L;
    /// The SSTable policy.
    using Table = T;
    /// The partition policy.
    using Partition = P;
    /// The replication policy.
    using Replication = R;
    /// The conflict policy.
    using Conflict = C;
    /// The threading model, which the memtable policy selects.
    using Threads = typename M::Threads;

    /// The combined properties of the six policies, which are the input of the composition rules.
    static constexpr detail::Facts facts = detail::facts_of<M>() | detail::facts_of<L>() | detail::facts_of<T>() |
                                           detail::facts_of<P>() | detail::facts_of<R>() | detail::facts_of<C>();
    /// Every capability and trait that at least one of the policies provides. The store that they form has a set of its
    /// own, Reads::provides.
    static constexpr Capabilities provides = facts.provides;

    /// True if every write must be synced.
    ///
    /// A replica in a linearizable store must not lose an acknowledged write, even on power loss, unless the user has
    /// opted out with `unsafe::volatile_replicas`.
    static constexpr bool must_sync = facts.has(Capability::replicated) && facts.has(Capability::linearizable) &&
                                      facts.has(Capability::syncs) && !facts.has(ext::Trait::volatile_replicas);

    /// Returns the log's default options, with `sync` set to `Sync::every_write` if `must_sync` is true.
    static constexpr typename L::Options log_options() {
        typename L::Options options{};
        if constexpr (must_sync) options.sync = Sync::every_write;
        return options;
    }

    /// The options of a store: one field for each policy, followed by the store-wide settings.
    ///
    /// Every field has a default, so you only need to name the ones that you change: `{.log = {.sync =
    /// Sync::every_write}, .create = false}`.
    struct Options {
        /// The memtable policy's options, such as its size limit.
        typename M::Options memtable{};
        /// The log policy's options, such as when to sync.
        typename L::Options log = log_options();
        /// The SSTable policy's options.
        typename T::Options table{};
        /// The partition policy's options, such as the list of nodes.
        typename P::Options partition{};
        /// The replication policy's options.
        typename R::Options replication{};
        /// The conflict policy's options.
        typename C::Options conflict{};
        /// A memory budget in bytes for the whole store: its memtables, log segments, block cache and bulk loads.
        ///
        /// It must be at least 1 MiB per shard. It can lower the limits of the individual policies but never raises
        /// them. A smaller budget means more flushes and cache misses. With 0, an LSM store fits the limits that were
        /// left at their defaults into half of FileSystem::memory_limit_bytes(), and other stores have no budget.
        std::size_t memory_bytes_max = 0;
        /// The function to call for each Event. Setting it is a compile-time error unless the store is Monitored.
        [[KVILT_NO_UNIQUE_ADDRESS]] typename detail::EventHookOf<M>::type on_event{};
        /// If true, a DefaultStore collects Metrics; `on_event` implies this. Other stores do not have this option.
        [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<detail::OptionallyMonitored<M>, bool, detail::NoSwitch>
            metrics{};
        /// If true, opens the store for reading only. This fails with Errc::locked while a writer has the store open,
        /// and keeps writers from opening it. To read concurrently with a writer, use open_secondary().
        bool read_only = false;
        /// If true, creates the store if it does not exist. Ignored if `read_only` is set.
        bool create = true;
        /// If true, opening fails with Errc::exists if the store already exists. The check and the creation are atomic.
        bool error_if_exists = false;
        /// How long to wait for another store to release the directory lock. By default, opening fails immediately.
        /// Waiting stores get the lock in the order of their arrival.
        Duration lock_timeout{};
    };

    /// The policies in slot order, as a Boost.Hana sequence of ChosenPolicy. validate() and describe() fold over it.
    static constexpr boost::hana::basic_tuple<ChosenPolicy<M, &Options::memtable>, ChosenPolicy<L, &Options::log>,
                                              ChosenPolicy<T, &Options::table>, ChosenPolicy<P, &Options::partition>,
                                              ChosenPolicy<R, &Options::replication>,
                                              ChosenPolicy<C, &Options::conflict>>
        policies{};

    /// Validates the options of each policy in slot order, then the constraints that span several policies.
    ///
    /// Every store calls this function when it is opened.
    ///
    /// @retval Errc::invalid_option An option is out of range, or conflicts with another. The message names the first
    ///     invalid option.
    static Result<void> validate(const Options& options) {
        KVILT_TRY(boost::hana::unpack(policies, [&]<class... Chosen>(Chosen...) {
            Result<void> valid;
            static_cast<void>(((valid = Chosen::type::validate(options.*Chosen::options)) && ...));
            return valid;
        }));
        KVILT_TRY(ext::validate_options(memtable::Options{.bytes_max = options.memtable.bytes_max}));
        if constexpr (requires { options.replication.slow_disks.validate(); })
            KVILT_TRY(options.replication.slow_disks.validate());
        KVILT_TRY(detail::check_nodes<P>(options.partition, R::replication_factor));
        if constexpr (!detail::BuiltInMap<typename P::Map>)
            KVILT_TRY(detail::check_custom_map<P>(options.partition, R::replication_factor));
        if constexpr (detail::sites_of<R> > 1)
            KVILT_TRY(
                R::check_sites(options.replication, typename P::Map(options.partition, R::replication_factor).nodes()));
        if constexpr (must_sync) {
            if (options.log.sync != Sync::every_write)
                return failure(Errc::invalid_option, "open",
                               "log.sync must be Sync::every_write, because a replica that loses acknowledged writes "
                               "breaks linearizability; keep the default, or use unsafe::volatile_replicas");
        }
        if (R::replication_factor > 1 && options.read_only)
            return failure(Errc::invalid_option, "open",
                           "a store with replicas cannot be opened read_only: open the directory of one node instead");
        constexpr bool has_environment =
            facts.has(Capability::durable) || facts.has(Capability::sstables) || facts.has(Capability::replicated);
        if constexpr (has_environment && C::stamp_bytes == 0 && C::provides.has(Capability::expires)) {
            if (options.conflict.clock != nullptr)
                return failure(Errc::invalid_option, "open",
                               "conflict.clock applies only to unreplicated in-memory stores: set the clock of the "
                               "Environment instead");
        }
        if constexpr (!Threads::many && requires { options.log.sync == Sync::interval; }) {
            if (options.log.sync == Sync::interval)
                return failure(Errc::invalid_option, "open",
                               "log.sync is Sync::interval, which needs a background thread: use a memtable with "
                               "threads::Many, or use Sync::every_write, or use Sync::never and call sync()");
        }
        return {};
    }
};

} // namespace kvilt::inline KVILT_ABI::compose

#include <kvilt/detail/core/restore_macros.def>
