// A custom memtable policy: a std::set of records behind a mutex. See docs/policies/memtable.md.
#pragma once

#include <kvilt/memtable/concept.hpp>

#include <mutex>
#include <set>
#include <string>
#include <utility>

namespace extending {

// Supports scans, snapshots and any number of threads. Readers wait for the writer, unlike those of memtable::Art.
struct LockedMap {
    using Threads = kvilt::threads::Many;
    using Options = kvilt::memtable::Options;

    static constexpr kvilt::Slot slot = kvilt::Slot::memtable;
    static constexpr std::string_view name = "LockedMap";
    static constexpr std::string_view format = ""; // the index is rebuilt on every open
    static constexpr kvilt::Capabilities provides{kvilt::Capability::ordered_keys, kvilt::Capability::snapshots};

    static kvilt::Result<void> validate(const Options&) { return {}; }

    class Index;
};

class LockedMap::Index {
    using Bytes = kvilt::Bytes;
    using LogRecord = kvilt::ext::LogRecord;

    // The key is always read from the newest record, because the store frees older ones.
    struct Entry {
        mutable LogRecord* head;
        operator Bytes() const { return head->key(); }
    };
    struct ByKey {
        using is_transparent = void;
        bool operator()(Bytes a, Bytes b) const { return a < b; }
    };
    using Entries = std::set<Entry, ByKey>;

public:
    class Cursor;

    Index(const Options&, kvilt::ext::Epochs<Threads>&) {}

    LogRecord* put(LogRecord* record) {
        const std::lock_guard lock(mutex_);
        const auto [entry, is_new] = entries_.insert({record});
        record->set_older(is_new ? nullptr : std::exchange(entry->head, record));
        return record->older();
    }
    LogRecord* find(Bytes key) const {
        const std::lock_guard lock(mutex_);
        const auto entry = entries_.find(key);
        return entry == entries_.end() ? nullptr : entry->head;
    }
    void replace(LogRecord* head, LogRecord* with) {
        const std::lock_guard lock(mutex_);
        entries_.find(head->key())->head = with;
    }
    void erase(LogRecord* head) noexcept {
        const std::lock_guard lock(mutex_);
        entries_.erase(entries_.find(head->key()));
    }
    std::size_t count() const {
        const std::lock_guard lock(mutex_);
        return entries_.size();
    }
    std::size_t bytes_used() const { return count() * 48; } // a tree node with the allocator's overhead

private:
    mutable std::mutex mutex_{};
    Entries entries_{};
};

// Keeps a copy of its key and searches for it at every step, so that no write can invalidate it.
class LockedMap::Index::Cursor {
public:
    explicit Cursor(const Index& index) : index_(&index) {}

    void seek(Bytes key) {
        move([&](const Entries& all) { return all.lower_bound(key); });
    }
    void seek_before(Bytes key) {
        move([&](const Entries& all) { return before(all, all.lower_bound(key)); });
    }
    void seek_first() { seek({}); }
    void seek_last() {
        move([](const Entries& all) { return before(all, all.end()); });
    }
    void next() {
        move([&](const Entries& all) { return all.upper_bound(Bytes(key_)); });
    }
    void previous() { seek_before(key_); }

    bool valid() const { return head_ != nullptr; }
    LogRecord* record() const { return head_; }

private:
    static Entries::const_iterator before(const Entries& all, Entries::const_iterator entry) {
        return entry == all.begin() ? all.end() : std::prev(entry);
    }
    void move(auto search) {
        const std::lock_guard lock(index_->mutex_);
        const auto entry = search(index_->entries_);
        head_ = entry == index_->entries_.end() ? nullptr : entry->head;
        if (head_ != nullptr) key_ = head_->key();
    }

    const Index* index_;
    std::string key_{};
    LogRecord* head_ = nullptr;
};

} // namespace extending
