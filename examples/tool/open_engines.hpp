// Opens the engines of a store. All log policies share one file format, and the remaining formats are taken from the
// manifest, so the only compile-time choice is whether the store has SSTables.
#pragma once

#include <kvilt/log/mapped.hpp>
#include <kvilt/log/with_history.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/compression_linked.hpp>

#include "store.hpp"

namespace tool {

template <kvilt::ext::TablePolicy Table>
using Policies =
    kvilt::detail::engine::EnginePolicies<kvilt::memtable::Art<>, kvilt::log::WithHistory<kvilt::log::Mapped, false>,
                                          Table, kvilt::conflict::Expiring>;

// Takes the place of kvilt::Store, which would derive the formats from its policies, on the way into a Handle.
template <class Backend>
struct Opened : kvilt::Maintenance<Opened<Backend>> {
    static constexpr kvilt::Capabilities provides = Backend::provides;

    explicit Opened(std::unique_ptr<Backend> backend) : backend_(std::move(backend)) {}
    kvilt::Result<void> check_usable() const { return backend_.check(); }

    kvilt::detail::BackendOwner<Backend, true> backend_;
};

template <kvilt::ext::TablePolicy Table>
kvilt::Result<Handle> open_engines(const std::string& directory, const Formats& formats,
                                   const StoredPartition::Options& partition, Access access,
                                   const kvilt::Environment& environment) {
    using P = Policies<Table>;
    kvilt::detail::engine::EngineOptions<P> options{{.read_only = access == Access::read, .create = false}};
    options.formats = formats;
    if constexpr (P::tables) options.table.codecs = &kvilt::compression::Linked::codecs;
    if (partition.shards == 0) {
        KVILT_TRY_ASSIGN(engine, kvilt::detail::engine::Engine<P>::open(std::move(options), directory, environment));
        return Handle(Opened(std::move(engine)));
    }
    using Router = kvilt::detail::shards::Router<P, StoredPartition>;
    KVILT_TRY_ASSIGN(router, Router::open(std::move(options), partition, directory, environment));
    return Handle(Opened(std::move(router)));
}

} // namespace tool
