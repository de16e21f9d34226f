// Replication over several sites: each accepts reads and writes on its own, and gets the writes of the others later.
// docs/policies/replication.md
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/replication/quorum.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::replication {

// N replicas at each of `Sites` sites. A request waits for a majority of the replicas at the site of its coordinator.
// Writes are sent to all sites at once. What a site misses is stored as hints, or found when replicas are compared.
// The levels one, two and standard ask the coordinator's site; quorum and all ask that many replicas at every site.
// Provides: replicated. Reads see writes of the same site, but perhaps not yet those of others.
// Needs: nothing; a rule of the composition demands ordered_keys as well, because repair reads keys in order.
template <std::size_t Sites = 2, std::size_t N = 3>
struct MultiLeader {
    static_assert(Sites >= 2, "kvilt: MultiLeader<Sites, N> is for two sites or more: for one, use Quorum<N, R, W>.");
    static_assert(N >= 1 && Sites <= 16 && Sites * N <= 16,
                  "kvilt: MultiLeader<Sites, N> has N copies at each site, and at most 16 in all: choose fewer.");

    struct Options {
        std::string site{}; // of the store's own coordinator; empty: that of the first node
        ReadRepair read_repair = ReadRepair::after;
        std::size_t hint_bytes_max = 64_MiB; // on each node, for all nodes that cannot be reached
    };

    static constexpr Slot slot = Slot::replication;
    static constexpr std::string_view name = "replication::MultiLeader";
    static constexpr Capabilities provides{Capability::replicated};
    static constexpr Capabilities needs{};
    static constexpr ReplicationKind kind = ReplicationKind::quorum;
    static constexpr std::size_t sites = Sites;
    static constexpr std::size_t replication_factor = Sites * N;
    static constexpr std::size_t reads = N / 2 + 1; // at one site
    static constexpr std::size_t writes = reads;

    template <ConsistencyLevel L>
    static constexpr bool offers = L == ConsistencyLevel::two ? N >= 2 : L != ConsistencyLevel::linearizable;
    // Whether `needed` replicas must answer at every site, and not only at that of the coordinator.
    static constexpr bool asks_every_site(ConsistencyLevel level) noexcept {
        return level == ConsistencyLevel::quorum || level == ConsistencyLevel::all;
    }

    static Result<void> validate(const Options&) { return {}; }

    // Checks that there are N nodes at each site.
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
        const std::string wanted = std::to_string(Sites) + " sites with " + std::to_string(N) + " nodes or more each";
        for (const auto& [site, count] : found) {
            if (site.empty()) return refuse("a node has no site: name " + wanted + ", as {.site = \"bern\"}");
            if (count < N)
                return refuse("site " + site + " has " + std::to_string(count) + " of the " + std::to_string(N) +
                              " nodes that it needs: name " + wanted);
        }
        if (found.size() != Sites)
            return refuse("the nodes are at " + std::to_string(found.size()) +
                          (found.size() == 1 ? " site" : " sites") + ": name " + wanted);
        const auto is_chosen = [&](const auto& site) { return site.first == options.site; };
        if (options.site.empty() || std::any_of(found.begin(), found.end(), is_chosen)) return {};
        return refuse("no node is at the site " + options.site + ": choose one that has nodes");
    }

    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        return WritePlan{.needed = required_answers(level, N, writes)};
    }

    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        KVILT_TRY(check(level));
        ReadPlan plan{.needed = required_answers(level, N, reads)};
        plan.write_back = level == ConsistencyLevel::standard && options.read_repair == ReadRepair::before;
        plan.write_back_needed = writes;
        plan.agreement_is_enough = 2 * plan.needed > N;
        plan.repair = options.read_repair != ReadRepair::none;
        return plan;
    }

private:
    static constexpr char format_text[] = {'s', 'i', 't', 'e', 's', '/', '0' + Sites / 10, '0' + Sites % 10};

public:
    static constexpr std::string_view format{format_text, sizeof format_text};

private:
    static Result<void> refuse(std::string why) {
        return failure(Errc::invalid_option, "replication::MultiLeader", std::move(why));
    }
    static Result<void> check(ConsistencyLevel level) {
        if (level == ConsistencyLevel::linearizable)
            return failure(Errc::invalid_argument, "choose level",
                           "level linearizable needs replication::Quorum<N, R, W, Mode::linearizable>");
        if (level == ConsistencyLevel::two && N < 2)
            return failure(Errc::invalid_argument, "choose level",
                           "level two needs two copies at a site, there is one");
        return {};
    }
};

} // namespace kvilt::replication
