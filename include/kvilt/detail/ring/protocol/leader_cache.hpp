// A coordinator's cache of each group's leader. Correctness never depends on it.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/threads.hpp>

#include <memory>
#include <optional>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct Leader {
    std::uint64_t term = 0;
    NodeId node = no_node;
    friend bool operator==(const Leader&, const Leader&) = default;
};

// Packs term and node into eight bytes, which is also the format of a stored vote. 0xffff stands for no node.
constexpr std::uint64_t pack(const Leader& leader) noexcept {
    return leader.term << 16 | (leader.node.number & 0xffff);
}
constexpr Leader unpack(std::uint64_t packed) noexcept {
    const auto number = static_cast<std::uint32_t>(packed & 0xffff);
    return {packed >> 16, number == 0xffff ? no_node : NodeId{number}};
}
static_assert(nodes_max < 0xffff);

// Thread-safe under threads::Many.
template <ThreadsTag Threads>
class LeaderCache {
public:
    explicit LeaderCache(std::size_t groups) : entries_(std::make_unique<Entry[]>(groups)) {}

    std::optional<Leader> leader(std::size_t group) const noexcept {
        const std::uint64_t packed = entries_[group].leader.load(std::memory_order_acquire);
        if (packed == 0 || unpack(packed).term < term(group) ||
            packed == entries_[group].suspected.load(std::memory_order_acquire))
            return std::nullopt;
        return unpack(packed);
    }
    void set_leader(std::size_t group, const Leader& leader) noexcept {
        if (pack(leader) >= entries_[group].leader.load(std::memory_order_acquire))
            entries_[group].leader.store(pack(leader), std::memory_order_release);
    }

    // Call when the leader did not answer. Until confirm_leader() is called, leader() returns nullopt, which triggers
    // an election.
    void suspect_leader(std::size_t group, const Leader& leader) noexcept {
        entries_[group].suspected.store(pack(leader), std::memory_order_release);
    }
    void confirm_leader(std::size_t group, const Leader& leader) noexcept {
        if (is_suspected(group, leader)) entries_[group].suspected.store(0, std::memory_order_release);
        set_leader(group, leader);
    }
    bool is_suspected(std::size_t group, const Leader& leader) const noexcept {
        return entries_[group].suspected.load(std::memory_order_acquire) == pack(leader);
    }

    // Returns the highest term that any voter has reported. Voters reject leaders of earlier terms, so if this term has
    // no leader, an election must start a later one.
    std::uint64_t term(std::size_t group) const noexcept {
        return entries_[group].term.load(std::memory_order_acquire);
    }
    void observe_term(std::size_t group, std::uint64_t term) noexcept {
        auto& highest = entries_[group].term;
        std::uint64_t so_far = highest.load(std::memory_order_acquire);
        while (so_far < term && !highest.compare_exchange_weak(so_far, term)) {
        }
    }

private:
    struct Entry {
        typename Threads::template Atomic<std::uint64_t> leader{0};
        typename Threads::template Atomic<std::uint64_t> suspected{0};
        typename Threads::template Atomic<std::uint64_t> term{0};
    };
    std::unique_ptr<Entry[]> entries_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
