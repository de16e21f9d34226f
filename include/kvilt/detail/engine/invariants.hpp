// Checks the invariants that span an engine's components, and so cannot be asserted inside any one of them.
// docs/design/testing.md
#pragma once

#include <kvilt/detail/engine/engine.hpp>

#include <algorithm>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// check() returns a description of the first violation that it finds, or an empty string. A violation is reported as
// soon as it exists, even if it would take a crash or a compaction for any read to go wrong.
template <class P>
class InvariantChecker {
public:
    explicit InvariantChecker(State<P>& state) noexcept : state_(state) {}

    // Takes time linear in the size of the memtables, during which it blocks writers and maintenance.
    std::string_view check() KVILT_EXCLUDES(maintainer_lock, writer_lock) {
        const detail::MutexLock maintaining(state_.maintainer);
        const detail::MutexLock writing(state_.writer);
        const SuperVersion<P>& view = state_.current_view();
        require(view.active == state_.active, "readers and the writer use different memtables");
        std::size_t memtables = 0;
        for (auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable), ++memtables)
            check_memtable(*memtable, view.older(memtable));
        require(memtables == view.frozen + 1, "the number of frozen memtables is wrong");
        if constexpr (P::tables) check_tables(view);
        return violation_;
    }

private:
    void require(bool holds, std::string_view violation) noexcept {
        if (!holds && violation_.empty()) violation_ = violation;
    }

    static std::vector<const LogRecord*> heads_of(MemTableInstance<P>& memtable) {
        std::vector<const LogRecord*> heads;
        if constexpr (P::ordered) {
            typename P::Index::Cursor cursor(memtable.index);
            for (cursor.seek_first(); cursor.valid(); cursor.next()) heads.push_back(cursor.record());
        } else {
            memtable.index.for_each([&](const LogRecord* head) { heads.push_back(head); });
        }
        return heads;
    }

    void check_memtable(MemTableInstance<P>& memtable, const MemTableInstance<P>* older) KVILT_REQUIRES(writer_lock) {
        const std::vector<const LogRecord*> heads = heads_of(memtable);
        require(heads.size() == memtable.index.count(), "an index has miscounted its keys");
        require(memtable.highest <= state_.published.load(), "a memtable is ahead of the published sequence");
        [[maybe_unused]] std::size_t live_bytes = 0;
        for (const LogRecord* head : heads) {
            const SegmentNumber segment = state_.log->segment_of(head);
            if (segment == 0) return require(false, "an index points into a freed segment");
            require(head->sequence() <= memtable.highest, "a record was indexed but never published");
            require(older == nullptr || head->sequence() > older->highest, "the memtables are out of order");
            if constexpr (P::tables)
                require(std::count(memtable.segments.begin(), memtable.segments.end(), segment) == 1,
                        "a record is in a segment that its memtable does not own");
            check_chain(*head);
            live_bytes += State<P>::weight(*head);
        }
        if constexpr (!P::tables) require(live_bytes == state_.live_bytes, "the count of live bytes has drifted");
    }

    // See VersionChains.
    void check_chain(const LogRecord& head) {
        for (const LogRecord* newer = &head; newer->older() != nullptr && violation_.empty(); newer = newer->older()) {
            require(newer->older()->sequence() < newer->sequence(), "a version chain is out of order");
            require(newer->older()->key() == head.key(), "a version chain leads to another key");
        }
    }

    void check_tables(const SuperVersion<P>& view) KVILT_REQUIRES(maintainer_lock) {
        const ManifestState& recorded = state_.manifest().state();
        const std::vector<TableFile> files = state_.tables->files(*view.tables);
        require(view.tables == state_.tables->current(), "readers see an outdated list of SSTables");
        require(recorded.sequence <= state_.published.load(), "the manifest is ahead of the published sequence");
        require(files.size() == recorded.tables.size(), "readers and the manifest list different SSTables");
        for (const TableFile& file : files) {
            const auto is_it = [&](const TableFile& listed) {
                return listed.number == file.number && listed.level == file.level && listed.run == file.run;
            };
            require(std::any_of(recorded.tables.begin(), recorded.tables.end(), is_it),
                    "the manifest does not list an SSTable in the run in which readers find it");
            require(file.sequence_highest <= recorded.sequence, "recovery would reuse an SSTable's sequence numbers");
        }
    }

    State<P>& state_;
    std::string_view violation_{};
};

// Checks an engine, or every engine of a router.
template <class Local>
std::string_view check_invariants(Local& backend) {
    std::string_view violation;
    for (std::size_t shard = 0; shard < backend.engine_count() && violation.empty(); ++shard)
        violation = InvariantChecker(backend.engine_at(shard).state()).check();
    return violation;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
