// The calls of a store that concern all engines of a ring: those of the nodes that are running.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/engine/stats.hpp>
#include <kvilt/detail/ring/maintenance/ring_maintenance.hpp>
#include <kvilt/detail/ring/ring_nodes.hpp>

#include <cstdint>
#include <utility>

namespace kvilt::cluster {

// Base of Cluster. Each call goes on after an error, and returns the first one.
template <class Cluster, class P>
class EngineMaintenance {
public:
    Result<void> sync() {
        return cluster().each([](auto& engine) -> Result<void> {
            if constexpr (P::durable)
                return engine.sync();
            else
                return {};
        });
    }
    Result<void> flush() {
        return cluster().each([](auto& engine) -> Result<void> {
            if constexpr (P::tables)
                return engine.flush();
            else
                return {};
        });
    }
    Result<void> compact() {
        return cluster().each([](auto& engine) { return engine.compact(); });
    }
    // Also lets nodes that have failed during a change of the members take part again.
    Result<void> resume() {
        KVILT_TRY(cluster().each([](auto& engine) -> Result<void> {
            if constexpr (P::on_disk)
                return engine.resume();
            else
                return {};
        }));
        if constexpr (members_can_change<typename Cluster::Ring>)
            return catch_up_if_behind(static_cast<Cluster&>(*this));
        return {};
    }
    Result<std::uint64_t> verify() const {
        std::uint64_t bytes = 0;
        KVILT_TRY(cluster().each([&](auto& engine) -> Result<void> {
            if constexpr (P::on_disk) {
                KVILT_TRY_ASSIGN(checked, engine.verify());
                bytes += checked;
            }
            return {};
        }));
        return bytes;
    }
    Stats stats() const {
        Stats sum;
        bool any = false;
        (void)cluster().each([&](auto& engine) -> Result<void> {
            if (std::exchange(any, true))
                sum.add(engine.stats());
            else
                sum = engine.stats();
            return {};
        });
        return sum;
    }

private:
    const Cluster& cluster() const noexcept { return static_cast<const Cluster&>(*this); }
};

} // namespace kvilt::cluster
