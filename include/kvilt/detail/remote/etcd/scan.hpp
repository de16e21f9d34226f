// The cursor of a scan over etcd: reads one page after the other, all at one revision.
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/remote/etcd/key_space.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::remote::etcd {

// A detail::Cursor. Each seek or change of direction costs a request. Destroy it before the backend.
class Scan : public kvilt::detail::CursorBase<Scan> {
public:
    Scan(const PrefixedKeys& keys, Range range, const std::optional<ReadPoint>& at, KeySpace rows)
        : keys_(&keys), range_(std::move(range)), rows_(rows), at_(at) {
        if (at_) return;
        at_.emplace();
        at_->now = keys_->now();
        plan_pass(Direction::forward, std::nullopt);
        if (!ranges_.empty()) read_page(); // fixes the revision, so that the scan shows the moment of its creation
        has_first_page_ = true;
    }

    Bytes key() const noexcept { return current_.key.substr(keys_->prefix().size()); }
    Bytes value() const noexcept { return current_.value; }
    const KeyValue& stored() const noexcept { return current_; }
    // The value with its deadline. Valid until the next step.
    Cell cell() {
        stamp_ = DeadlineStamp(deadline_of(current_.lease));
        return {.stamp = stamp_.bytes(), .value = current_.value};
    }
    const Result<void>& status() const noexcept { return status_; }

private:
    friend kvilt::detail::CursorBase<Scan>;
    using Direction = kvilt::detail::Direction;

    struct Page {
        Slice reply{};
        std::vector<KeyValue> pairs{}; // in `reply`
        std::size_t at = 0;
    };

    // etcd limits pages by their number of pairs, whose sizes we learn from the pages before.
    static constexpr std::size_t first_pairs = 64;
    static constexpr std::size_t page_pairs_max = 8'192;
    static constexpr std::size_t page_bytes = 512_KiB;
    static constexpr std::size_t divided_pairs = 1'000;

    void plan_pass(Direction direction, std::optional<Bytes> gap) {
        reverse_ = direction == Direction::backward;
        page_.reset();
        ranges_.clear();
        if (gap) page_pairs_ = first_pairs;
        visit_parts(keys_->prefix(), kvilt::detail::remainder(range_, direction, gap), rows_,
                    [this](StoredRange part) { ranges_.push_back(std::move(part)); });
        if (!reverse_) std::reverse(ranges_.begin(), ranges_.end());
    }

    bool start(Direction direction, std::optional<Bytes> gap) {
        const bool planned = std::exchange(has_first_page_, false) && direction == Direction::forward && !gap;
        if (!planned) plan_pass(direction, gap);
        return advance(direction);
    }

    bool advance(Direction) {
        while (status_) {
            while (page_ != nullptr && page_->at < page_->pairs.size()) {
                current_ = page_->pairs[page_->at++];
                if (!keys_->owns(key())) continue;
                const Deadline deadline = deadline_of(current_.lease);
                at_->note(current_, key(), deadline);
                if (deadline > at_->now) return true;
            }
            if (ranges_.empty()) return false;
            read_page();
        }
        return false;
    }

    void read_page() {
        if (auto read = try_read_page(); !read) status_ = std::unexpected(std::move(read).error());
    }
    Result<void> try_read_page() {
        // For each page in descending order, etcd sorts all pairs of the range.
        if (reverse_ && page_ != nullptr && pairs_left_ > 4 * divided_pairs) KVILT_TRY(divide_range());
        auto page = std::make_unique<Page>();
        KVILT_TRY_ASSIGN(revision, at_->revision_to_read());
        const auto write = [&](pbf_writer& to) {
            write_range(
                to, ranges_.back(),
                {.limit = static_cast<std::int64_t>(page_pairs_), .revision = revision, .descending = reverse_});
        };
        KVILT_TRY_ASSIGN(reply, keys_->send(Method::range, "scan", write, false));
        page->reply = std::move(reply);
        KVILT_TRY_ASSIGN(read, parse(page->reply.bytes(), [&](pbf_reader message) {
                             return read_page_reply(message, ranges_.back(), reverse_,
                                                    [&](const KeyValue& one) { page->pairs.push_back(one); });
                         }));
        at_->note(read.header.revision);
        pairs_left_ = static_cast<std::size_t>(read.count) - page->pairs.size();
        if (at_->reads == nullptr && at_->revision == 0) at_->revision = read.header.revision;
        if (!read.more) {
            ranges_.pop_back();
        } else {
            const Bytes last = page->pairs.back().key;
            if (reverse_)
                ranges_.back().end = last;
            else
                ranges_.back().from = std::string(last) + '\0';
        }
        if (!page->pairs.empty())
            page_pairs_ = std::clamp(page_bytes * page->pairs.size() / page->reply.bytes().size(), first_pairs / 4,
                                     std::min(8 * page_pairs_, page_pairs_max));
        page_ = std::move(page);
        return {};
    }

    // Replaces the range that is read next by smaller ones. For that it reads all keys once.
    Result<void> divide_range() {
        StoredRange rest = std::move(ranges_.back());
        ranges_.pop_back();
        KVILT_TRY_ASSIGN(revision, at_->revision_to_read());
        const RangeOptions options{.limit = divided_pairs, .revision = revision, .keys_only = true};
        for (bool more = true; more;) {
            const auto write = [&](pbf_writer& to) { write_range(to, rest, options); };
            KVILT_TRY_ASSIGN(reply, keys_->send(Method::range, "scan", write, false));
            std::string last;
            KVILT_TRY_ASSIGN(read, parse(reply.bytes(), [&](pbf_reader message) {
                                 return read_page_reply(message, rest, false,
                                                        [&](const KeyValue& one) { last = one.key; });
                             }));
            if (read.more && last == rest.from) last.push_back('\0'); // a page of one key must make progress, too
            more = read.more;
            ranges_.push_back({rest.from, more ? last : rest.end});
            rest.from = std::move(last);
        }
        pairs_left_ = 0;
        return {};
    }

    const PrefixedKeys* keys_;
    Range range_;
    KeySpace rows_;
    std::optional<ReadPoint> at_;
    bool has_first_page_ = false; // the constructor has begun a forward pass, and no step has used it yet
    bool reverse_ = false;
    std::size_t page_pairs_ = first_pairs;
    std::size_t pairs_left_ = 0;        // in the range of the last page
    std::vector<StoredRange> ranges_{}; // what this pass has still to read; the next one is the last
    std::unique_ptr<Page> page_{};
    KeyValue current_{};
    DeadlineStamp stamp_{};
    Result<void> status_{};
};

static_assert(kvilt::detail::Cursor<Scan>);

} // namespace kvilt::remote::etcd
