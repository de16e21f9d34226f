// The updates that a node still has to tell others. They travel in packets that it sends anyway.
#pragma once

#include <kvilt/detail/ring/gossip/gossip_packet.hpp>

#include <algorithm>
#include <vector>

namespace kvilt::cluster {

class UpdateQueue {
public:
    bool empty() const noexcept { return updates_.empty(); }
    std::size_t size() const noexcept { return updates_.size(); }

    // Older states of the node are not told any more.
    void add(const PeerUpdate& update) {
        std::erase_if(updates_, [&](const Entry& entry) {
            return entry.update.node == update.node && entry.update.state < update.state;
        });
        updates_.insert(updates_.begin(), {update, 0, ++added_});
    }

    // Adds what has room in the packet: the least often told first, and of those the newest. An update that was sent
    // `transmissions` times is forgotten.
    void write_to(GossipWriter& packet, std::size_t transmissions) {
        std::size_t written = 0;
        while (written < updates_.size() && packet.add(updates_[written].update)) ++updates_[written++].sent;
        if (written == 0) return;
        std::erase_if(updates_, [&](const Entry& entry) { return entry.sent >= transmissions; });
        std::sort(updates_.begin(), updates_.end(), [](const Entry& a, const Entry& b) {
            return a.sent != b.sent ? a.sent < b.sent : a.number > b.number;
        });
    }

private:
    struct Entry {
        PeerUpdate update{};
        std::size_t sent = 0;
        std::uint64_t number = 0; // in the order in which they were added
    };

    std::vector<Entry> updates_{}; // in the order in which they are told
    std::uint64_t added_ = 0;
};

} // namespace kvilt::cluster
