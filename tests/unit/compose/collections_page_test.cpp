// Generates the feature table in docs/reference/collections.md from the capabilities, and checks that the page matches.
// Supported operations are tested in tests/compositions/ and tests/unit/collections/, and the compile-time errors for
// the others in tests/compile_fail/.
#include <kvilt/compose/rules.hpp>
#include <kvilt/conflict/crdt.hpp>
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/replication/quorum.hpp>

#include <doctest/doctest.h>

#include <fstream>
#include <sstream>
#include <string>

using namespace kvilt;
using compose::detail::Facts;
using compose::detail::facts_of;

namespace {

struct StoreKind {
    const char* store;
    Facts parts; // all but the conflict policy
    Facts conflict;
    bool holds_crdts = false;
    bool scans_across_shards = false;
};

template <class... Policies>
Facts parts_of() {
    return (Facts{} | ... | facts_of<Policies>());
}

std::string row_of(const StoreKind& kind) {
    using enum Capability;
    const Facts all = kind.parts | kind.conflict;
    CHECK_MESSAGE(compose::explain(all).empty(), kind.store);
    const bool has_replicas = all.has(Capability::replicated);
    const bool has_collections = !all.has(evicting) && !kind.holds_crdts;
    const bool has_queries = has_collections && all.has(ordered_keys);
    const bool has_scans = has_queries && (has_replicas || !all.has(sharded) || kind.scans_across_shards);
    std::string row = std::string("| ") + kind.store + " |";
    for (const bool works : {has_collections, has_scans, has_collections, has_queries, has_scans,
                             has_queries && !has_replicas, has_queries && !has_replicas})
        row += works ? " yes |" : " - |";
    return row + "\n";
}

} // namespace

TEST_CASE("the collections page lists which map and table operations each store supports") {
    using partition::Ring, partition::ScatterGather, partition::Single;
    using Art = memtable::Art<>;
    const Facts overwrite = facts_of<conflict::Overwrite>();
    const Facts last_write = facts_of<conflict::LastWriteWins<>>();
    const Facts crdts = facts_of<conflict::Crdt>();
    const StoreKind kinds[] = {
        {"single engine", parts_of<Art, log::Mapped, Single, replication::None>(), overwrite},
        {"single engine with `memtable::Hash`", parts_of<memtable::Hash<>, log::Mapped, Single, replication::None>(),
         overwrite},
        {"`memtable::Cache`", parts_of<memtable::Cache<>, log::None, Single, replication::None>(), overwrite},
        {"sharded with `partition::Range` or `ScatterGather`",
         parts_of<Art, log::Mapped, ScatterGather<Ring<>>, replication::None>(), overwrite, false, true},
        {"sharded with any other partition policy", parts_of<Art, log::Mapped, Ring<>, replication::None>(), overwrite},
        {"replicated without leaders", parts_of<Art, log::Mapped, Ring<>, replication::Quorum<>>(), last_write},
        {"replicated with `conflict::Crdt`", parts_of<Art, log::Mapped, Ring<>, replication::Quorum<>>(), crdts, true},
    };
    std::string table = "| Store | Maps | Map scans | Tables | Queries | Table scans | Indexes | "
                        "Erase by query |\n"
                        "| --- | --- | --- | --- | --- | --- | --- | --- |\n";
    for (const StoreKind& kind : kinds) table += row_of(kind);

    std::ostringstream page;
    page << std::ifstream(KVILT_SOURCE_DIR "/docs/reference/collections.md").rdbuf();
    // The rows for etcd and Redis are not generated, because their headers need other libraries. See tests/remote.
    CHECK_MESSAGE(page.str().find("\n\n" + table + "| [on etcd]") != std::string::npos,
                  "docs/reference/collections.md should contain this table:\n"
                      << table);
}
