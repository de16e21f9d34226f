// A cursor over etcd that reads page by page, all at one revision.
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

// A detail::Cursor. Each seek or change of direction costs a request. Must be destroyed before the backend.
class Scan : public kvilt::detail::CursorBase<Scan> {
public:
    Scan(const PrefixedKeys& keys, Range range, const std::optional<ReadPoint>& at, KeySpace rows)
        : keys_(&keys), range_(std::move(range)), rows_(rows), at_(at) {
        if (at_) return;
        at_.emplace();
        at_->now = keys_->now();
        plan_pass(Direction::forward, std::nullopt);
        if (!ranges_.empty()) read_page(); // pins the revision, so the scan sees the state at its creation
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
        std::vector<KeyValue> entries{}; // point into `reply`
        std::size_t at = 0;
    };

    // etcd limits a page by entry count rather than bytes, so we estimate the entry size from earlier pages.
    static constexpr std::size_t first_entries = 64;
    static constexpr std::size_t page_entries_max = 8'192;
    static constexpr std::size_t page_bytes = 512_KiB;
    static constexpr std::size_t divided_entries = 1'000;

    void plan_pass(Direction direction, std::optional<Bytes> gap) {
        reverse_ = direction == Direction::backward;
        page_.reset();
        ranges_.clear();
        if (gap) page_entries_ = first_entries;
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
            while (page_ != nullptr && page_->at < page_->entries.size()) {
                current_ = page_->entries[page_->at++];
                if (!keys_->owns(key())) {
                    if (!KeyPrefix::is_nested_record(key()) || value() != plain_layout) continue;
                    status_ = KeyPrefix{keys_->prefix()}.overlap_error(key());
                    return false;
                }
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
        // In a reverse scan, etcd sorts the entire range for every page that it returns, so split large ranges first.
        if (reverse_ && page_ != nullptr && entries_left_ > 4 * divided_entries) KVILT_TRY(divide_range());
        auto page = std::make_unique<Page>();
        KVILT_TRY_ASSIGN(revision, at_->revision_to_read());
        const auto write = [&](pbf_writer& to) {
            write_range(
                to, ranges_.back(),
                {.limit = static_cast<std::int64_t>(page_entries_), .revision = revision, .descending = reverse_});
        };
        KVILT_TRY_ASSIGN(reply, keys_->send(Method::range, "scan", write, false));
        page->reply = std::move(reply);
        KVILT_TRY_ASSIGN(read, parse(page->reply.bytes(), [&](pbf_reader message) {
                             return read_page_reply(message, ranges_.back(), reverse_,
                                                    [&](const KeyValue& one) { page->entries.push_back(one); });
                         }));
        at_->note(read.header.revision);
        entries_left_ = static_cast<std::size_t>(read.count) - page->entries.size();
        if (at_->reads == nullptr && at_->revision == 0) at_->revision = read.header.revision;
        if (!read.more) {
            ranges_.pop_back();
        } else {
            const Bytes last = page->entries.back().key;
            if (reverse_)
                ranges_.back().end = last;
            else
                ranges_.back().from = std::string(last) + '\0';
        }
        if (!page->entries.empty())
            page_entries_ = std::clamp(page_bytes * page->entries.size() / page->reply.bytes().size(),
                                       first_entries / 4, std::min(8 * page_entries_, page_entries_max));
        page_ = std::move(page);
        return {};
    }

    // Splits the next range into smaller ones, which takes one pass over its keys.
    Result<void> divide_range() {
        StoredRange rest = std::move(ranges_.back());
        ranges_.pop_back();
        KVILT_TRY_ASSIGN(revision, at_->revision_to_read());
        const RangeOptions options{.limit = divided_entries, .revision = revision, .keys_only = true};
        for (bool more = true; more;) {
            const auto write = [&](pbf_writer& to) { write_range(to, rest, options); };
            KVILT_TRY_ASSIGN(reply, keys_->send(Method::range, "scan", write, false));
            std::string last;
            KVILT_TRY_ASSIGN(read, parse(reply.bytes(), [&](pbf_reader message) {
                                 return read_page_reply(message, rest, false,
                                                        [&](const KeyValue& one) { last = one.key; });
                             }));
            if (read.more && last == rest.from) last.push_back('\0'); // ensures progress on a one-key page
            more = read.more;
            ranges_.push_back({rest.from, more ? last : rest.end});
            rest.from = std::move(last);
        }
        entries_left_ = 0;
        return {};
    }

    const PrefixedKeys* keys_;
    Range range_;
    KeySpace rows_;
    std::optional<ReadPoint> at_;
    bool has_first_page_ = false; // the constructor read a forward page that no step has used yet
    bool reverse_ = false;
    std::size_t page_entries_ = first_entries;
    std::size_t entries_left_ = 0;      // the number of unread entries in the range of the last page
    std::vector<StoredRange> ranges_{}; // still to be read, in reverse order
    std::unique_ptr<Page> page_{};
    KeyValue current_{};
    DeadlineStamp stamp_{};
    Result<void> status_{};
};

static_assert(kvilt::detail::Cursor<Scan>);

} // namespace kvilt::remote::etcd
