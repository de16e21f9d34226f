// Multi-site replication: each site serves requests independently and receives the other sites' writes later.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/node_id.hpp>
#include <kvilt/replication/quorum.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::replication {

/// Replication across several sites, each of which keeps serving reads and writes when it is cut off from the others.
///
/// A write is sent to all sites at once, but by default it waits only for a majority of the replicas at the
/// coordinator's site. A site that misses writes receives them later through hinted handoff or anti-entropy. Reads
/// therefore see all writes acknowledged at their own site, but may not yet see writes from other sites.
///
/// The consistency levels `one`, `two` and `standard` count replicas at the coordinator's site. The levels `quorum` and
/// `all` must be met at every site.
///
/// Include `<kvilt/ring/multi_leader.hpp>` to use this policy, and set NodeSpec::site for every node. The memtable must
/// be ordered, because anti-entropy reads keys in order.
///
/// @tparam Sites The number of sites, at least 2.
/// @tparam N The number of replicas of each key at each site. `Sites * N` must not exceed 16.
template <std::size_t Sites = 2, std::size_t N = 3>
struct MultiLeader {
    static_assert(Sites >= 2,
                  "kvilt: MultiLeader<Sites, N> requires at least two sites. For a single site, use Quorum<N, R, W>.");
    static_assert(N >= 1 && Sites <= 16 && Sites * N <= 16, "kvilt: MultiLeader<Sites, N> requires N >= 1 and Sites * "
                                                            "N <= 16. Use fewer sites or fewer replicas per site.");

    /// Options for multi-site replication. Set them through the `.replication` field of the store's options.
    struct Options {
        /// The site of the store's own coordinator. If empty, the site of the first node is used.
        std::string site{};
        /// Controls read repair, in which a read updates any stale replicas that it finds.
        ReadRepair read_repair = ReadRepair::after;

        /// The maximum total size of the hints that each node stores for unreachable nodes, in bytes. A higher limit
        /// covers longer outages but uses more space. Hints beyond the limit are rejected, and anti-entropy repairs the
        /// difference later.
        std::size_t hint_bytes_max = 64_MiB;

        /// Timeouts and limits for slow and hung disks.
        SlowDiskOptions slow_disks{};

        /// The schedule of background maintenance.
        MaintenanceSchedule maintenance{};
    };

    /// This policy fills the replication slot.
    static constexpr Slot slot = Slot::replication;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "replication::MultiLeader";
    /// Provides replication, but does not guarantee that a read sees writes made at other sites.
    static constexpr Capabilities provides{Capability::replicated};
    /// This policy uses the quorum protocol.
    static constexpr ReplicationKind kind = ReplicationKind::quorum;
    /// The number of sites.
    static constexpr std::size_t sites = Sites;
    /// The number of replicas of each key across all sites.
    static constexpr std::size_t replication_factor = Sites * N;
    /// The default read quorum, which is a majority of the replicas at one site.
    static constexpr std::size_t reads = N / 2 + 1;
    /// The default write quorum, which is a majority of the replicas at one site.
    static constexpr std::size_t writes = reads;

    /// Whether level `L` is supported. `linearizable` never is, and `two` requires two replicas per site.
    template <ConsistencyLevel L>
    static constexpr bool offers = L == ConsistencyLevel::two ? N >= 2 : L != ConsistencyLevel::linearizable;
    /// Returns whether `level` must be met at every site, rather than only at the coordinator's site.
    static constexpr bool asks_every_site(ConsistencyLevel level) noexcept {
        return level == ConsistencyLevel::quorum || level == ConsistencyLevel::all;
    }

    /// Checks the options.
    /// @retval Errc::invalid_option A timeout in `slow_disks` is not positive.
    static Result<void> validate(const Options& options) { return options.slow_disks.validate(); }

    /// Checks that `nodes` spans exactly `Sites` sites, with at least `N` nodes at each.
    /// @retval Errc::invalid_option A node has no site, a site has too few nodes, the number of sites is wrong, or
    ///   `options.site` has no nodes.
    static Result<void> check_sites(const Options& options, const NodeList& nodes) {
        std::vector<std::pair<std::string, std::size_t>> found;
        for (const NodeSpec& node : nodes) {
            const auto at =
                std::find_if(found.begin(), found.end(), [&](const auto& site) { return site.first == node.site; });
            if (at == found.end())
                found.emplace_back(node.site, 1);
            else
                ++at->second;
        }
        const std::string wanted = std::to_string(Sites) + " sites with at least " + std::to_string(N) + " nodes each";
        for (const auto& [site, count] : found) {
            if (site.empty())
                return refuse("a node has no site: specify " + wanted + ", using for example {.site = \"bern\"}");
            if (count < N)
                return refuse("site " + site + " has " + std::to_string(count) + " of the " + std::to_string(N) +
                              " nodes that it needs: specify " + wanted);
        }
        if (found.size() != Sites)
            return refuse("the nodes are at " + std::to_string(found.size()) +
                          (found.size() == 1 ? " site" : " sites") + ": specify " + wanted);
        const auto is_chosen = [&](const auto& site) { return site.first == options.site; };
        if (options.site.empty() || std::any_of(found.begin(), found.end(), is_chosen)) return {};
        return refuse("no node is at the site " + options.site + ": choose one that has nodes");
    }

    /// Returns the plan for a write, with replicas counted per site.
    /// @retval Errc::invalid_argument `level` is not supported; see #offers.
    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        return WritePlan{.needed = ext::required_answers(level, N, writes)};
    }

    /// Returns the plan for a read, with replicas counted per site.
    /// @retval Errc::invalid_argument `level` is not supported; see #offers.
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        KVILT_TRY(check(level));
        ReadPlan plan{.needed = ext::required_answers(level, N, reads)};
        plan.write_back = level == ConsistencyLevel::standard && options.read_repair == ReadRepair::before;
        plan.write_back_needed = writes;
        plan.agreement_is_enough = 2 * plan.needed > N;
        plan.repair = options.read_repair != ReadRepair::none;
        return plan;
    }

private:
    static constexpr char format_text[] = {'s', 'i', 't', 'e', 's', '/', '0' + Sites / 10, '0' + Sites % 10};

public:
    /// The identifier of the on-disk format. It includes the number of sites, which therefore cannot change.
    static constexpr std::string_view format{format_text, sizeof format_text};

private:
    static Result<void> refuse(std::string why) {
        return failure(Errc::invalid_option, "replication::MultiLeader", std::move(why));
    }
    static Result<void> check(ConsistencyLevel level) {
        if (level == ConsistencyLevel::linearizable)
            return failure(Errc::invalid_argument, "choose level",
                           "level linearizable needs replication::Quorum<N, R, W, QuorumMode::linearizable>");
        if (level == ConsistencyLevel::two && N < 2)
            return failure(Errc::invalid_argument, "choose level",
                           "level two needs two replicas per site, but there is only one");
        return {};
    }
};

} // namespace kvilt::inline KVILT_ABI::replication

#include <kvilt/detail/core/restore_macros.def>
