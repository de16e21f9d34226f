// Combines six policies into one type with their joint capabilities and options.
// docs/reference/composition.md
#pragma once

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

namespace kvilt::compose {

/// An element of Composition::policies: the policy `P` and its member of the store's options.
template <class P, auto member>
struct ChosenPolicy {
    using type = P;
    /// Selects the options of `P`: `store_options.*chosen.options`.
    static constexpr auto options = member;
};

/// One policy for each slot. A Store exposes its composition as `Store::Composition`.
///
/// Each policy must satisfy the concept of its slot. Whether the policies are compatible with each other is checked
/// separately, by `compose::Rules`.
template <MemTablePolicy M, LogPolicy L, TablePolicy T, PartitionPolicy P, ReplicationPolicy R, ConflictPolicy C>
struct Composition {
    using MemTable = M;
    using Log = L;
    using Table = T;
    using Partition = P;
    using Replication = R;
    using Conflict = C;
    using Threads = typename M::Threads;

    /// The combined properties of the six policies, which are the input of the composition rules.
    static constexpr Facts facts =
        facts_of<M>() | facts_of<L>() | facts_of<T>() | facts_of<P>() | facts_of<R>() | facts_of<C>();
    /// Every capability that at least one of the policies provides.
    static constexpr Capabilities provides = facts.provides;

    /// Whether the composition provides the capability `one`.
    template <Capability one>
    static constexpr bool has = provides.has(one);

    /// Whether every write must be synced. A linearizable replica must not lose an acknowledged write, even in a power
    /// failure, unless the user has opted out with `unsafe::volatile_replicas`.
    static constexpr bool must_sync = facts.has(Capability::replicated) && facts.has(Capability::linearizable) &&
                                      facts.has(Capability::syncs) && !facts.has(Capability::volatile_replicas);

    /// Returns the default options of the log, with `sync` set to `Sync::every_write` if `must_sync` is true.
    static constexpr typename L::Options log_options() {
        typename L::Options options{};
        if constexpr (must_sync) options.sync = Sync::every_write;
        return options;
    }

    /// The options of a store: one member for each slot, followed by the store-wide settings.
    ///
    /// Every member has a default, so designated initializers need to name only the changes:
    /// `{.log = {.sync = Sync::every_write}, .create = false}`.
    struct Options {
        typename M::Options memtable{};
        typename L::Options log = log_options();
        typename T::Options table{};
        typename P::Options partition{};
        typename R::Options replication{};
        typename C::Options conflict{};
        /// The memory budget of the whole store, in bytes. With 0, only the limits of the individual policies apply.
        std::size_t memory_bytes_max = 0;
        /// The event hook. Setting it is a compile-time error unless the store is `Monitored`.
        [[no_unique_address]] typename kvilt::detail::EventHookOf<M>::type on_event{};
        /// Opens the store for reading only. open() fails while a writer has the store open.
        bool read_only = false;
        /// Creates the store if it does not exist. Ignored if `read_only` is set.
        bool create = true;
        /// How long open() waits for another store to release the directory lock before it fails with
        /// Errc::locked. By default it does not wait.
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
    /// @retval Errc::invalid_option The message describes the first invalid option.
    static Result<void> validate(const Options& options) {
        KVILT_TRY(boost::hana::unpack(policies, [&]<class... Chosen>(Chosen...) {
            Result<void> valid;
            static_cast<void>(((valid = Chosen::type::validate(options.*Chosen::options)) && ...));
            return valid;
        }));
        KVILT_TRY(check_nodes<P>(options.partition, R::replication_factor));
        if constexpr (sites_of<R> > 1)
            KVILT_TRY(
                R::check_sites(options.replication, typename P::Map(options.partition, R::replication_factor).nodes()));
        if constexpr (must_sync) {
            if (options.log.sync != Sync::every_write)
                return failure(Errc::invalid_option, "open",
                               "log.sync must be Sync::every_write: a replica that loses what it has acknowledged "
                               "breaks a linearizable store; keep the default, or use unsafe::volatile_replicas");
        }
        if (R::replication_factor > 1 && options.read_only)
            return failure(Errc::invalid_option, "open",
                           "a store with replicas cannot be opened read_only: open the directory of one node instead");
        if constexpr (!Threads::many && requires { options.log.sync == Sync::interval; }) {
            if (options.log.sync == Sync::interval)
                return failure(Errc::invalid_option, "open",
                               "log.sync is Sync::interval, which needs a background thread: use a memtable with "
                               "threads::Many, or Sync::never and calls of sync(), or Sync::every_write");
        }
        return {};
    }
};

} // namespace kvilt::compose
