#include <kvilt/store.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

// Has what every backend needs and nothing else, whatever it declares.
template <auto... declared>
struct Minimal {
    using ReadPoint = NoReadPoint;
    using PutOptions = WriteOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    static constexpr Capabilities provides{declared...};

    Result<void> write(Bytes, std::optional<Bytes>, Always, const WriteOptions&) { return {}; }
    Result<bool> read(Bytes, ReadAt<ReadPoint>, auto&&) const { return false; }
    std::shared_ptr<void>& collections_in_use() { return in_use; }

    std::shared_ptr<void> in_use{};
};

template <auto... each>
constexpr bool each_is_refused = (!kvilt::ext::Backend<Minimal<each>> && ...);

} // namespace

TEST_CASE("a type that declares a capability without implementing it is not a backend") {
    using enum Capability;
    using enum Trait;
    CHECK(kvilt::ext::Backend<Minimal<>>);
    CHECK(each_is_refused<conditional_writes, schema_checks, batches, conditional_batches, range_erase, multi_get,
                          snapshots, consistency_levels, replicated, expires, deadlines, transactions, syncs, sstables,
                          embedded, files, checkpoints, monitored, type_erased, lists_keys, pipelining, schema_guard>);
    CHECK(!kvilt::ext::Backend<Minimal<ordered_keys, scans>>);
    CHECK(!kvilt::ext::Backend<Minimal<ordered_keys, sharded>>);
}

TEST_CASE("an engine rejects every form of write once its schema_check is broken") {
    Store<> store;
    auto& engine = kvilt::detail::BackendAccess::backend(store);
    std::atomic<std::uint64_t> newest{0};
    const kvilt::detail::SchemaCheck schema_check{.newest = &newest};
    engine.write("key", "old", Always(), {}, schema_check).value();
    newest = 1;
    CHECK(engine.write("key", "new", Always(), {}, schema_check).error() == Errc::conflict);
    CHECK(engine.write("key", std::nullopt, Always(), {}, schema_check).error() == Errc::conflict);
    CHECK(engine.write("key", "new", Equals{"old"}, {}, schema_check).error() == Errc::conflict);
    CHECK(store.get("key").value() == "old");
}
