// Minimal policies that satisfy the concepts, so that compositions can be tested without compiling real policies.
#pragma once

#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/memtable/concept.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/table/none.hpp>

namespace minimal {

using namespace kvilt;
using namespace kvilt::ext;
using enum Capability;
using enum kvilt::ext::Trait;

template <class ThreadsOf, auto... Provided>
struct MemTable {
    using Threads = ThreadsOf;
    using Options = memtable::Options;
    static constexpr Slot slot = Slot::memtable;
    static constexpr std::string_view name = "minimal::MemTable";
    static constexpr std::string_view format = "";
    static constexpr Capabilities provides{Provided...};
    static constexpr Capabilities needs{};
    static Result<void> validate(const Options& options) {
        if (options.bytes_max == 1) return failure(Errc::invalid_option, "minimal::MemTable", "bytes_max is 1");
        return {};
    }

    class Index {
    public:
        Index(const Options&, Epochs<Threads>&) {}
        LogRecord* put(LogRecord*) { return nullptr; }
        LogRecord* find(Bytes) const { return nullptr; }
        void replace(LogRecord*, LogRecord*) {}
        void erase(LogRecord*) {}
        std::size_t count() const { return 0; }
        std::size_t bytes_used() const { return 0; }

        struct Cursor {
            explicit Cursor(const Index&) {}
            void seek(Bytes) {}
            void seek_before(Bytes) {}
            void seek_first() {}
            void seek_last() {}
            void next() {}
            void previous() {}
            bool valid() const { return false; }
            LogRecord* record() const { return nullptr; }
        };
    };
};

template <auto... Provided>
struct TableOf : table::detail::BuiltIn {
    using Options = NoOptions;
    static constexpr Slot slot = Slot::table;
    static constexpr std::string_view name = "minimal::Table";
    static constexpr std::string_view format = "minimal";
    static constexpr Capabilities provides{Provided...};
    static constexpr Capabilities needs{};
    static Result<void> validate(const Options&) { return {}; }
};

template <std::size_t Copies, auto... Provided>
struct ReplicatedPolicy {
    using Options = NoOptions;
    static constexpr Slot slot = Slot::replication;
    static constexpr std::string_view name = "minimal::ReplicatedPolicy";
    static constexpr std::string_view format = "minimal";
    static constexpr Capabilities provides{replicated, Provided...};
    static constexpr Capabilities needs{};
    static constexpr std::size_t replication_factor = Copies;
    static constexpr ReplicationKind kind = ReplicationKind::quorum;
    template <ConsistencyLevel>
    static constexpr bool offers = true;
    static Result<void> validate(const Options&) { return {}; }
    static Result<WritePlan> write_plan(ConsistencyLevel, const Options&) { return WritePlan{}; }
    static Result<ReadPlan> read_plan(ConsistencyLevel, const Options&) { return ReadPlan{}; }
};

struct Stamped {
    using Options = NoOptions;
    static constexpr Slot slot = Slot::conflict;
    static constexpr std::string_view name = "minimal::Stamped";
    static constexpr std::string_view format = "minimal";
    static constexpr Capabilities provides{};
    static constexpr Capabilities needs{replicated};
    static constexpr bool total_order = true;
    static constexpr std::size_t stamp_bytes = 8;
    static Result<void> validate(const Options&) { return {}; }
    static constexpr bool needs_current_value = false;
    static Cell join(const Cell& a, const Cell& b, std::string&) { return a.stamp < b.stamp ? b : a; }
    static bool covers(const Cell& a, const Cell& b) { return a.stamp >= b.stamp; }
    static std::size_t values(const Cell&) { return 1; }
    template <class Visit>
    static void for_each_value(const Cell& cell, Visit visit) {
        visit(cell.value);
    }
    static std::string context(const Cell&) { return {}; }
    static bool well_formed(const Cell&) { return true; }
    static std::uint64_t time(const Cell&) { return 0; }
    static Result<Cell> write(const Cell*, Bytes, const WriteStamp&, RecordKind kind, Bytes value, std::string&) {
        return Cell{kind, {}, value};
    }
};

using Ordered = MemTable<threads::One, ordered_keys, snapshots>;
using OrderedMany = MemTable<threads::Many, ordered_keys, snapshots>;
using Evicting = MemTable<threads::One, evicting>;
using VolatileLog = log::None;
using DurableLog = log::Buffered;
using Tables = TableOf<sstables>;
using CompressedMapped = TableOf<sstables, compression>;
using CompressedCached = TableOf<sstables, compression, block_cache>;

static_assert(MemTablePolicy<Ordered> && LogPolicy<VolatileLog> && TablePolicy<Tables>);
static_assert(ReplicationPolicy<ReplicatedPolicy<3>> && ConflictPolicy<Stamped>);

} // namespace minimal
