// Range scans over a ring. Each page of a shard is read from a read quorum, and the replies are merged.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/ring/commit/ring_snapshot.hpp>
#include <kvilt/detail/ring/member/ring_nodes.hpp>
#include <kvilt/detail/ring/protocol/cell_value.hpp>
#include <kvilt/detail/ring/protocol/key_context.hpp>
#include <kvilt/detail/ring/quorum/page_operation.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A ClusterScan's position in a shard. A scan has one per shard, or a single one if the partition policy preserves key
// order.
struct PageCursor {
    ShardId shard = 0;
    std::optional<std::string> from{}; // start of the next page
    KeyPage page{};
    std::size_t at = 0;
};

// Orders a heap of cursors so that the scan's next key is on top.
struct ComesLater {
    bool operator()(const PageCursor* a, const PageCursor* b) const noexcept {
        const int order = a->page.pairs[a->at].first.compare(b->page.pairs[b->at].first);
        return reverse ? order < 0 : order > 0;
    }
    bool reverse;
};

// A detail::Cursor. Unless it is given a snapshot, each page reflects the replicas at the time it was read, and every
// seek or change of direction reads new pages. With an order-preserving partition policy, the scan reads the shards in
// sequence; otherwise it merges all of them, and holds a page of each. Shards may be split or moved during the scan.
// Must not outlive the store.
template <class Ring>
class ClusterScan : public detail::CursorBase<ClusterScan<Ring>> {
public:
    using Coordinator = typename Ring::Coordinator;
    using Page = KeyPage;
    using C = typename Ring::Conflict;
    using ReadPoint = std::conditional_t<Ring::has_commits, RingReadPoint<Ring>, NoReadPoint>;

    // If `only` is set, reads just that shard. With an order-preserving partition policy, only the range matters,
    // because a split can move its keys to another shard.
    ClusterScan(Coordinator& coordinator, const RingNodes<Ring>& nodes, Range range, ConsistencyLevel level,
                KeySpace rows, std::optional<ShardId> only = std::nullopt)
        : coordinator_(&coordinator), nodes_(&nodes), range_(std::move(range)), level_(level), rows_(rows), only_(only),
          page_bytes_(only || !ordered ? page_bytes_min : page_bytes_max) {
        static_assert(detail::Cursor<ClusterScan>);
    }
    ClusterScan(ClusterScan&&) noexcept = default; // not copyable: current_ would point into the original
    ClusterScan& operator=(ClusterScan&&) noexcept = default;

    Bytes key() const noexcept { return current_->page.pairs[current_->at].first; }
    Bytes value() const noexcept {
        if constexpr (Ring::has_commits) return loaded_cell().value;
        return C::total_order ? loaded() : Bytes(value_);
    }
    // The value with its deadline. Valid until the next step.
    Cell cell()
        requires Ring::has_commits
    {
        stamp_ = DeadlineStamp(C::deadline(loaded_cell()));
        return {.stamp = stamp_.bytes(), .value = value()};
    }
    const Result<void>& status() const noexcept { return status_; }

    // Call before the first step.
    void read_at(const ReadPoint& at)
        requires Ring::has_commits
    {
        at_ = at;
    }

    // Call before the first step. Keys with siblings are then not an error, and read_siblings() replaces value().
    void keep_siblings() noexcept { keeps_siblings_ = true; }

    // Calls use(Bytes) with each value of the current key, and returns its context.
    template <class Use>
    std::string read_siblings(Use&& use) const {
        ring::for_each_sibling<C>(loaded_cell(), use);
        return context();
    }
    std::string context() const { return context_of<C>(key(), loaded_cell()); }

private:
    friend detail::CursorBase<ClusterScan>;
    using Gate = typename RingNodes<Ring>::Gate;
    static constexpr bool ordered = Ring::Partition::Map::ordered;
    static constexpr std::uint32_t snapshot_page_bytes_min = 512; // such a page costs no round trip
    static constexpr std::uint32_t page_bytes_min = 4 * 1024;
    static constexpr std::uint32_t page_bytes_max = 64 * 1024;

    bool start(detail::Direction direction, std::optional<Bytes> gap) {
        reverse_ = direction == detail::Direction::backward;
        pass_ = detail::remainder(range_, direction, gap);
        cursors_.clear();
        heap_.clear();
        passed_.reset();
        if constexpr (Ring::has_commits)
            if (at_.snapshot != nullptr) page_bytes_ = snapshot_page_bytes_min;
        if (pass_.empty()) return false;
        const std::string first = reverse_ ? pass_.to.value_or("") : pass_.from;
        if (ordered || only_) {
            cursors_.push_back({.shard = only_.value_or(0), .from = first});
        } else {
            const typename Gate::Pass pass(nodes_->gate());
            for (ShardId shard = 0; shard < coordinator_->placement().shards(); ++shard)
                cursors_.push_back({.shard = shard, .from = first});
        }
        for (PageCursor& cursor : cursors_)
            if (!enqueue(cursor)) return false;
        return find_entry();
    }

    bool advance(detail::Direction) {
        ++current_->at;
        return enqueue(*current_) && find_entry();
    }

    // Adds the cursor to the heap, unless it has no more entries. Returns false after an error.
    bool enqueue(PageCursor& cursor) {
        if (!load(cursor)) return false;
        if (cursor.at == cursor.page.pairs.size()) return true;
        heap_.push_back(&cursor);
        std::push_heap(heap_.begin(), heap_.end(), ComesLater{reverse_});
        return true;
    }

    bool find_entry() {
        if (heap_.empty()) return false;
        std::pop_heap(heap_.begin(), heap_.end(), ComesLater{reverse_});
        current_ = heap_.back();
        heap_.pop_back();
        if constexpr (!C::total_order)
            if (!keeps_siblings_) {
                if (auto used = ring::use_value_of<C>(key(), loaded_cell(), [this](Bytes value) { value_ = value; });
                    !used.ok())
                    status_ = std::unexpected(std::move(used).error());
                return status_.has_value();
            }
        return true;
    }

    // A page can include keys beyond the range, rows of other collections, and the catalogue. Their siblings must
    // neither fail the scan nor reach the user's merge function. If siblings are possible, a page therefore holds whole
    // cells, which are reduced to values only when the scan reaches them.
    Result<std::optional<std::string>> to_load(const Cell& cell) const {
        if (C::total_order && !Ring::has_commits && !keeps_siblings_) return value_of<C>(cell);
        if (C::values(cell) == 0) return std::nullopt;
        return encode_whole(cell);
    }

    static std::string encode_whole(const Cell& cell) {
        std::string whole;
        whole.reserve(cell.stamp.size() + cell.value.size() + 8);
        coding::append_length_prefixed(whole, cell.stamp);
        whole.append(cell.value);
        return whole;
    }
    Bytes loaded() const noexcept { return current_->page.pairs[current_->at].second; }
    Cell loaded_cell() const noexcept {
        coding::Reader whole(loaded());
        const Bytes stamp = whole.length_prefixed();
        return {RecordKind::put, stamp, whole.rest()};
    }

    // Loads pages until the cursor has an entry or runs out of shards. Returns false after an error.
    bool load(PageCursor& cursor) {
        while (cursor.at == cursor.page.pairs.size() && cursor.from) {
            auto page = load_page(cursor);
            if (!page) {
                status_ = std::unexpected(std::move(page).error());
                return false;
            }
            cursor.page = std::move(*page);
            cursor.from = std::move(cursor.page.next);
            cursor.at = 0;
            if (only_ || ordered) page_bytes_ = std::min(2 * page_bytes_, page_bytes_max);
            if (rows_ == KeySpace::user) hide_rows(cursor);
            trim(cursor);
        }
        return true;
    }

    Result<Page> load_page(PageCursor& cursor) {
        const std::uint64_t begin_ns = nodes_->monitor().begin();
        Result<Page> page = [&] {
            if constexpr (Ring::has_commits)
                if (at_.snapshot != nullptr) return read_snapshot_page(cursor);
            return request_page(cursor);
        }();
        nodes_->monitor().end(StoreCall::scan_step, begin_ns, page);
        return page;
    }

    Result<Page> request_page(PageCursor& cursor) {
        for (typename RingNodes<Ring>::Attempts attempts(*nodes_);;) {
            typename Gate::Pass pass(nodes_->gate());
            if (ordered && !find_shard(cursor)) return Page();
            KVILT_TRY(nodes_->check_readable(cursor.shard, level_));
            const Bytes limit = reverse_ ? Bytes(pass_.from) : pass_.to ? Bytes(*pass_.to) : Bytes();
            typename Ring::Pages operation(*coordinator_,
                                           {cursor.shard, *cursor.from, reverse_, page_bytes_, level_, limit});
            if (const Result<void>& done = nodes_->run(operation, ClientRequest::Kind::read); !done) {
                pass.end();
                if (Error error = done.error(); !attempts.again(error)) return std::unexpected(std::move(error));
                continue;
            }
            const std::optional<ShardId> after = ordered ? shard_after(cursor.shard) : std::nullopt;
            pass.end();
            std::uint64_t cells = 0;
            auto page = operation.page([&](const Cell& cell) { return ++cells, to_load(cell); });
            if (!Ring::has_leader && page && cells > page->pairs.size())
                nodes_->upkeep().skipped_tombstones.fetch_add(cells - page->pairs.size(), std::memory_order_relaxed);
            if (page) continue_with(after, cursor, *page);
            return page;
        }
    }

    Result<Page> read_snapshot_page(PageCursor& cursor) {
        for (;;) {
            typename Gate::Pass pass(nodes_->gate());
            if (ordered && !find_shard(cursor)) return Page();
            if (!at_.snapshot->has(cursor.shard)) {
                pass.end();
                KVILT_TRY(at_.snapshot->add_group_of(cursor.shard));
                continue;
            }
            Range rest = pass_;
            if (!reverse_)
                rest.from = *cursor.from;
            else if (!cursor.from->empty())
                rest.to = *cursor.from;
            auto page =
                at_.snapshot->read_page(cursor.shard, rest, reverse_, page_bytes_, at_.first_deadline, encode_whole);
            if (page && ordered) continue_with(shard_after(cursor.shard), cursor, *page);
            return page;
        }
    }

    // If `page` is the last of its shard, makes the scan continue with the next shard.
    void continue_with(std::optional<ShardId> after, const PageCursor& cursor, Page& page) {
        if (!after || page.next) return;
        passed_ = after;
        page.next = *cursor.from;
    }

    // ---- shards in key order
    //
    // A shard may be split between two pages, but the shard that starts at a given key keeps its id. The scan therefore
    // tracks its progress by shard id: the next shard to read or, in reverse, the last one read.

    // Chooses the shard of the next page. Returns false if there is none.
    bool find_shard(PageCursor& cursor) const {
        const auto& placement = coordinator_->placement();
        std::size_t first = placement.first_place(reverse_ ? pass_.from : *cursor.from);
        std::size_t last = placement.last_place(reverse_ ? *cursor.from : pass_.to.value_or(""));
        if (passed_ && reverse_) last = std::min(last, placement.place_of(*passed_) - 1);
        if (passed_ && !reverse_) first = std::max(first, placement.place_of(*passed_));
        cursor.shard = placement.shard_at(reverse_ ? last : first);
        return first <= last;
    }
    std::optional<ShardId> shard_after(ShardId shard) const {
        const auto& placement = coordinator_->placement();
        const std::size_t place = placement.place_of(shard);
        if (reverse_) return place == 0 ? std::nullopt : std::optional(shard);
        return place + 1 == placement.shards() ? std::nullopt : std::optional(placement.shard_at(place + 1));
    }

    // Removes the rows of maps and tables from the page, and makes the next page start after them.
    void hide_rows(PageCursor& cursor) const {
        std::erase_if(cursor.page.pairs, [](const auto& pair) { return is_row_key(pair.first); });
        if (!cursor.from) return;
        const Bytes from = *cursor.from;
        if (reverse_ ? from > row_marker && from <= rows_end : is_row_key(from))
            cursor.from.emplace(reverse_ ? row_marker : rows_end);
    }

    // Ends the cursor at the end of the range, even if only tombstones follow.
    void trim(PageCursor& cursor) const {
        auto& pairs = cursor.page.pairs;
        for (; !pairs.empty() && !inside(pairs.back().first); pairs.pop_back()) cursor.from.reset();
        if (cursor.from && !cursor.from->empty() && !inside(*cursor.from)) cursor.from.reset();
    }
    bool inside(Bytes key) const noexcept { return reverse_ ? key >= pass_.from : pass_.before_end(key); }

    Coordinator* coordinator_;
    const RingNodes<Ring>* nodes_;
    Range range_;
    ConsistencyLevel level_;
    KeySpace rows_;
    std::optional<ShardId> only_;
    std::uint32_t page_bytes_;
    [[KVILT_NO_UNIQUE_ADDRESS]] ReadPoint at_{};
    DeadlineStamp stamp_{};
    bool reverse_ = false;
    bool keeps_siblings_ = false;
    std::string value_{}; // of the current cell, if the policy can have siblings
    Range pass_{};        // the part of range_ that the current pass covers
    std::vector<PageCursor> cursors_{};
    std::vector<PageCursor*> heap_{}; // the cursors that have an entry, except current_
    std::optional<ShardId> passed_{}; // see find_shard()
    PageCursor* current_ = nullptr;
    Result<void> status_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
