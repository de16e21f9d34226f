// A custom partition policy that keeps all of a tenant's keys ("tenant/...") in one shard. The program checks the
// policy with the library's conformance tests (kvilt::laws) and then uses it in a store.
#include <kvilt/compose/describe.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/laws/partition.hpp>

#include "../expect.hpp"

using namespace kvilt;
using namespace kvilt::testing;

struct ByTenant {
    struct Options {
        std::size_t shards = 4;
    };

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "ByTenant";
    static constexpr std::string_view format = "by_tenant"; // open() rejects a store with a different format
    static constexpr Capabilities provides{Capability::sharded};

    static Result<void> validate(const Options& options) {
        if (options.shards >= 1) return {};
        return failure(Errc::invalid_option, "ByTenant", "shards must be at least 1");
    }

    class Map {
    public:
        static constexpr bool ordered = false; // shards are not in key order, so the store has no scan()

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : shards_(options.shards), nodes_(std::max(options.shards, replication_factor)) {}

        ShardId shard_of(Bytes key) const {
            return static_cast<ShardId>(hash_key(key.substr(0, key.find('/'))) % shards_);
        }
        std::size_t shards() const { return shards_; }
        const NodeList& nodes() const { return nodes_; }
        NodeId owner(ShardId shard) const { return {shard}; }
        // Places a shard's replicas on the node that owns the shard and on the next nodes in order.
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            order.clear();
            const auto count = static_cast<std::uint32_t>(nodes_.size());
            for (std::uint32_t n = 0; n < count; ++n) order.push_back({(shard + n) % count});
        }
        PlacementVersion placement_version() const { return 1; }
        // Recorded on disk, so that open() rejects a store that was created with a different number of shards.
        std::string layout() const { return "by_tenant/" + std::to_string(shards_); }

    private:
        std::size_t shards_;
        NodeList nodes_;
    };
};

static_assert(PartitionPolicy<ByTenant>); // the concept checks the interface; the laws check the behaviour

int main() {
    std::string broken;
    for (std::uint64_t seed = 1; seed <= 20 && broken.empty(); ++seed)
        broken = laws::check_partition<ByTenant>({.shards = 7}, seed, {"ann", "ann/", "ann/1", "/"});
    expect(broken.empty(), broken.empty() ? "the policy obeys the partition laws" : broken.c_str());

    const ByTenant::Map map({.shards = 7});
    expect(map.shard_of("ann/inbox/1") == map.shard_of("ann/drafts/9"), "a tenant's keys are all in one shard");

    using Mailboxes = Store<memtable::Hash<threads::Many>, log::None, table::None, ByTenant>;
    Mailboxes mailboxes{{.partition = {.shards = 7}}};
    Batch mail; // a single-tenant batch locks only one shard, however many keys it has
    mail.put("ann/inbox/1", "hello");
    mail.put("ann/unread", "1");
    mailboxes.apply(mail).value();
    expect(mailboxes.get("ann/inbox/1").value() == "hello" && mailboxes.stats().shards == 7, "a store uses the policy");
    static_assert(!Mailboxes::has<Capability::scans>); // so mailboxes.scan() does not compile

    std::puts(describe<Mailboxes>().c_str()); // one line per slot: the policy and its capabilities
    constexpr auto broken_rules = explain<memtable::Cache<>, log::Mapped>(); // takes policies in any order
    static_assert(broken_rules[0].name == "evicting_memtable_stands_alone");
}
