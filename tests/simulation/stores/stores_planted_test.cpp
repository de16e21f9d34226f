// Checks that the crash and fault testers find bugs that are planted in a store.
#include <kvilt/kvilt.hpp>

#include "../campaign.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Ledger = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;

enum class StoreBug {
    skips_sync,
    fails_sync,
    scans_nothing,
    rejects_writes,
    fails_after_writing,
    claims_read_only,
    rejects_writes_after_crash,
    drops_writes_after_crash,
};

// Wraps the public functions of a correct store, so that its engine is not compiled again.
struct PlantedStore : Ledger {
    static inline StoreBug bug{};
    static inline const FileSystem* first_files = nullptr; // any other file system is the result of a crash
    bool crashed = false;

    static void plant(StoreBug planted) {
        bug = planted;
        first_files = nullptr;
    }
    static Result<PlantedStore> open(const std::string& path, const Options& options, const Environment& environment) {
        if (first_files == nullptr) first_files = environment.files;
        KVILT_TRY_ASSIGN(store, Ledger::open(path, options, environment));
        return PlantedStore{std::move(store), environment.files != first_files};
    }

    Result<void> put(Bytes key, Bytes value, const PutOptions& options) {
        if (bug == StoreBug::rejects_writes || (crashed && bug == StoreBug::rejects_writes_after_crash))
            return failure(Errc::io, "put");
        if (crashed && bug == StoreBug::drops_writes_after_crash) return {};
        KVILT_TRY(Ledger::put(key, value, options));
        if (bug == StoreBug::fails_after_writing) return failure(Errc::io, "put");
        return {};
    }
    Result<void> sync() {
        if (bug == StoreBug::fails_sync) return failure(Errc::io, "sync");
        return bug == StoreBug::skips_sync ? Result<void>() : Ledger::sync();
    }
    template <class Visitor>
    Result<void> scan(const Range& keys, Visitor visitor) const {
        return bug == StoreBug::scans_nothing ? Result<void>() : Ledger::scan(keys, visitor);
    }
    auto stats() const {
        auto reported = Ledger::stats();
        if (bug == StoreBug::claims_read_only) reported.writable = false;
        return reported;
    }
};

// A mapped WAL that relies on File::sync() alone.
struct UnflushedLog : log::Mapped {
    struct Memory : log::detail::MappedMemory {
        static Result<void> flush_view(std::size_t, std::size_t) { return {}; }
    };
    struct Implementation : FileLog::Implementation {
        template <class Policy, class Threads>
        using Log = log::detail::SegmentLog<Threads, Policy, Memory>;
    };
};

const Ledger::Options planted_options{.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB}};

} // namespace

TEST_CASE("the crash tester finds a skipped sync and reproduces it from the crash point") {
    PlantedStore::plant(StoreBug::skips_sync);
    sim::StoreCrashTester<PlantedStore> all_points({.store = planted_options, .value_bytes_max = 100});
    const std::string violation = all_points.run();
    CHECK_MESSAGE(violation.starts_with("the recovered data does not match"), violation);
    REQUIRE(all_points.violation_point() != 0);
    sim::StoreCrashTester<PlantedStore> one_point(
        {.store = planted_options, .value_bytes_max = 100, .only_point = all_points.violation_point()});
    CHECK(one_point.run() == violation);
    CHECK(one_point.crash_states() < all_points.crash_states());
}

TEST_CASE("a missing flush of a mapped view is found under Windows' rules and only there") {
    using Tester = sim::StoreCrashTester<Store<memtable::Art<>, UnflushedLog>>;
    Tester::Options options{.store = {.log = planted_options.log}, .actions = 60, .value_bytes_max = 100};
    CHECK(Tester(options).run() == "");
    options.rules = FileRules::windows;
    const std::string violation = Tester(options).run();
    CHECK_MESSAGE(violation.contains("; crashed "), violation);
    MESSAGE(violation);
}

TEST_CASE("the crash tester finds failing calls, wrong scans and stores that are unusable after recovery") {
    for (const auto& [bug, expected] :
         {std::pair{StoreBug::rejects_writes, "write fails"},
          {StoreBug::scans_nothing, "scan and get disagree"},
          {StoreBug::rejects_writes_after_crash, "a write after recovery fails"},
          {StoreBug::drops_writes_after_crash, "data written after recovery cannot be read back"}}) {
        PlantedStore::plant(bug);
        const std::uint64_t every = bug == StoreBug::rejects_writes ? 1'000'000 : 1; // before any crash reveals it
        const std::string violation =
            sim::StoreCrashTester<PlantedStore>({.store = planted_options, .points_every = every}).run();
        CHECK_MESSAGE(violation.starts_with(expected), violation);
    }
}

TEST_CASE("the fault tester finds stores that misreport a failure or never recover from it") {
    for (const auto& [bug, expected] :
         {std::pair{StoreBug::fails_sync, "a sync fails, but the store stays writable"},
          {StoreBug::fails_after_writing, "a failed write takes effect, but the store stays writable"},
          {StoreBug::rejects_writes, "write fails again after the fault is cleared"},
          {StoreBug::claims_read_only, "a read-only store accepts all writes"}}) {
        PlantedStore::plant(bug);
        const std::string violation = sim::StoreFaultTester<PlantedStore>({.store = planted_options}).run();
        CHECK_MESSAGE(violation.starts_with(expected), violation);
        CHECK(violation.ends_with("; call 1 of kind open failed once with EIO"));
    }
}
