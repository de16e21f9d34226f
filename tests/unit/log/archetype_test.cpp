// Shows that LogPolicy tells the whole truth: each member that it requires is needed, and a policy with nothing else
// supports every feature of a store.
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/compose/describe.hpp>
#include <kvilt/database.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/log/file_log.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

// The Writer can be neither copied nor moved. It has flush() only if it buffers.
template <bool buffers>
struct LogArchetype : ext::FileLog {
    static constexpr std::string_view name = "LogArchetype";
    static constexpr Capabilities provides =
        Capabilities{Capability::durable, Capability::syncs} | Capabilities{Trait::survives_process}.when(!buffers);

    class Writer {
    public:
        explicit Writer(File& file, std::size_t offset) : file_(file), offset_(offset) {}
        Writer(Writer&&) = delete;

        Result<void> append(Bytes bytes) {
            held_ += bytes;
            return buffers ? Result<void>() : write();
        }
        Result<void> sync() const { return file_.sync(); }
        Result<void> flush()
            requires buffers
        {
            return write();
        }

    private:
        Result<void> write() {
            KVILT_TRY(file_.write_at(offset_, held_));
            offset_ += std::exchange(held_, {}).size();
            return {};
        }

        File& file_;
        std::size_t offset_;
        std::string held_;
    };
};

using Immediate = LogArchetype<false>;
using Buffering = LogArchetype<true>;
static_assert(LogPolicy<Immediate> && LogPolicy<Buffering> && LogPolicy<log::WithHistory<Buffering>>);

enum class Flaw { none, constructor, append, sync, flush };

template <Flaw flaw>
struct Flawed : Buffering {
    struct Writer {
        Writer(File&, std::size_t)
            requires(flaw != Flaw::constructor);
        Result<void> append(Bytes)
            requires(flaw != Flaw::append);
        Result<void> sync() const
            requires(flaw != Flaw::sync);
        Result<void> flush()
            requires(flaw != Flaw::flush);
    };
};
static_assert(LogPolicy<Flawed<Flaw::none>>);
static_assert(!LogPolicy<Flawed<Flaw::constructor>> && !LogPolicy<Flawed<Flaw::append>>);
static_assert(!LogPolicy<Flawed<Flaw::sync>> && !LogPolicy<Flawed<Flaw::flush>>);

template <class Base, auto... provided>
struct Providing : Base {
    [[maybe_unused]] static constexpr Capabilities provides{provided...};
};
static_assert(LogPolicy<Providing<Buffering, Capability::durable, Capability::syncs>>);
static_assert(!LogPolicy<Providing<Buffering>> && !LogPolicy<Providing<Buffering, Capability::durable>>);
static_assert(!LogPolicy<Providing<Buffering, Capability::durable, Capability::syncs, Capability::sstables>>);
static_assert(!LogPolicy<Providing<Buffering, Capability::durable, Capability::syncs, Trait::survives_process>>);
static_assert(!LogPolicy<Providing<log::None, Capability::durable, Capability::syncs>>);

struct WithoutName : ext::FileLog {
    [[maybe_unused]] static constexpr Capabilities provides = Buffering::provides;
    using Writer = Buffering::Writer;
};
struct WithoutWriter : ext::FileLog {
    static constexpr std::string_view name = "WithoutWriter";
    static constexpr Capabilities provides = Buffering::provides;
};
struct OwnFormat : Buffering {
    static constexpr std::string_view format = "own";
};
struct OwnOptions : Buffering {
    struct Options : log::Options {};
};
struct MapsAtRunTime : Buffering {
    bool maps_files = true;
};
static_assert(!LogPolicy<WithoutName> && !LogPolicy<WithoutWriter> && !LogPolicy<OwnFormat>);
static_assert(!LogPolicy<OwnOptions> && !LogPolicy<MapsAtRunTime> && !LogPolicy<table::None> && !LogPolicy<int>);

// With Database as the handle, the conversion instantiates every call of the backend.
template <class S, class Handle = S>
void check_synced_write_survives(const typename S::Options& options) {
    MemoryWorld world;
    Handle db = S::open("db", options, world.environment()).value();
    db.put("synced", "1", {.sync = true}).value();
    const auto after = world.crash(CrashChoice::nothing_unsynced());
    CHECK(S::open("db", options, after->environment()).value().get("synced").value() == "1");
    CHECK(db.verify().value() > 0);
}

} // namespace

TEST_CASE("a log with only the required members works in a store for one thread without SSTables") {
    using Simple = Store<memtable::Hash<>, Buffering>;
    MemoryWorld world;
    Simple store = Simple::open("db", {.log = {.segment_bytes_min = 4_KiB}}, world.environment()).value();
    for (int n = 0; n < 500; ++n) store.put("key", std::to_string(n)).value();
    store.compact().value();
    CHECK(store.stats().cleaned_segments > 0);
    world.inject({.kind = CallKind::sync});
    store.put("key", "last").value();
    CHECK(store.sync().error() == Errc::io);
    store.resume().value();
    store.checkpoint("copy").value();
    const auto after = world.crash(CrashChoice::nothing_unsynced());
    for (const char* directory : {"db", "copy"})
        CHECK(Simple::open(directory, {}, after->environment()).value().get("key").value() == "last");
    CHECK(describe<Simple>().contains("LogArchetype"));
}

TEST_CASE("a log with only the required members supports shards, TTLs, the feed, backups, secondaries and salvage") {
    using Full = assemble<memtable::Art<threads::Many>, log::WithHistory<Buffering>, table::Lsm<>,
                          partition::ScatterGather<partition::HashMod>, conflict::Expiring>;
    check_synced_write_survives<Full, Database>({});

    MemoryWorld world;
    const Environment environment = world.environment();
    Full store = Full::open("db", {}, environment).value();
    BulkLoad load(store);
    load.put("loaded", "1");
    load.commit().value();
    auto feed = subscribe(store).value();
    store.put("key", "in the WAL", {.expires_in = 1h, .sync = true}).value();
    CHECK(feed.next().value().has_value());
    CHECK(open_secondary<Full>("db", {}, environment).value().get("key").value() == "in the WAL");
    Backups backups("backups", environment);
    backups.add(store).value();
    backups.restore("restored").value();
    store.close().value();
    CHECK(salvage<Full>("db", "saved", {}, {.environment = environment}).value().losses.empty());
    for (const char* directory : {"restored", "saved"}) {
        const Full copy = Full::open(directory, {}, environment).value();
        CHECK(copy.get("key").value() == "in the WAL");
        CHECK(copy.get("loaded").value() == "1");
    }
    CHECK(kvilt::destroy("db", {.environment = environment}));
}

TEST_CASE("a log with only the required members works in a linearizable ring") {
    using Ring = assemble<memtable::Art<threads::Many>, Immediate, partition::Slots<8>, replication::LeaderFollower<3>,
                          conflict::Expiring>;
    check_synced_write_survives<Ring>({.partition = {.nodes = 3}});
}
