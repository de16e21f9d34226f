// A memtable based on std::map, for use in tests.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/memtable/concept.hpp>

#include <iterator>
#include <map>
#include <string>

namespace kvilt::inline KVILT_ABI::memtable {

/// A single-threaded memtable based on `std::map` that is simple enough to be obviously correct.
///
/// Tests use it as the baseline for other memtables, and it is a good starting point for a new policy. It keeps a copy
/// of every key, so it is not intended for production use.
struct Reference {
    /// This memtable is single-threaded.
    using Threads = threads::One;
    /// The size limits shared by all memtable policies.
    using Options = memtable::Options;

    /// This policy fills the memtable slot.
    static constexpr Slot slot = Slot::memtable;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "memtable::Reference";
    /// Empty, because this policy adds nothing to the on-disk format.
    static constexpr std::string_view format = "";
    /// Supports ordered scans and snapshots.
    static constexpr Capabilities provides{Capability::ordered_keys, Capability::snapshots};

    /// Checks the options.
    /// @retval Errc::invalid_option `bytes_max` is less than 64 KiB.
    static Result<void> validate(const Options& options) { return ext::validate_options(options); }

    /// A `std::map` from each key to its newest record.
    class Index {
        using Map = std::map<std::string, ext::LogRecord*, std::less<>>;

    public:
        class Cursor;

        /// Creates an empty index. There are no concurrent readers, so it does not need the epochs.
        Index(const Options&, ext::Epochs<Threads>&) {}

        /// Makes `record` the newest version of its key and returns the previous version, or null.
        ext::LogRecord* put(ext::LogRecord* record) {
            const auto [at, fresh] = heads_.try_emplace(std::string(record->key()), nullptr);
            if (fresh) key_bytes_ += at->first.size();
            record->set_older(at->second);
            return std::exchange(at->second, record);
        }

        /// Returns the newest record for `key`, or null.
        ext::LogRecord* find(Bytes key) const {
            const auto at = heads_.find(key);
            return at == heads_.end() ? nullptr : at->second;
        }

        /// Replaces `head`, the newest record of its key, with `with`.
        void replace(ext::LogRecord* head, ext::LogRecord* with) {
            const auto at = heads_.find(head->key());
            KVILT_ASSERT(at != heads_.end() && at->second == head);
            at->second = with;
        }

        /// Removes the key whose newest record is `head`.
        void erase(ext::LogRecord* head) noexcept {
            const auto at = heads_.find(head->key());
            KVILT_ASSERT(at != heads_.end() && at->second == head);
            key_bytes_ -= at->first.size();
            heads_.erase(at);
        }

        /// Returns the number of distinct keys.
        std::size_t count() const { return heads_.size(); }

        /// Returns an estimate of the memory used by the map's nodes and keys.
        std::size_t bytes_used() const { return heads_.size() * (sizeof(Map::value_type) + 32) + key_bytes_; }

    private:
        Map heads_;
        std::size_t key_bytes_ = 0;
    };
};

/// A bidirectional cursor. It searches the map again at every step, so writes never invalidate it.
class Reference::Index::Cursor {
public:
    /// Creates an unpositioned cursor. `index` must outlive it.
    explicit Cursor(const Index& index) : heads_(index.heads_) {}

    /// Moves to the first key at or after `key`.
    void seek(Bytes key) { set(heads_.lower_bound(key)); }
    /// Moves to the last key before `key`.
    void seek_before(Bytes key) { set_before(heads_.lower_bound(key)); }
    /// Moves to the smallest key.
    void seek_first() { set(heads_.begin()); }
    /// Moves to the largest key.
    void seek_last() { set_before(heads_.end()); }
    /// Moves to the next key.
    void next() { set(heads_.upper_bound(key_)); }
    /// Moves to the previous key.
    void previous() { set_before(heads_.lower_bound(key_)); }

    /// Returns whether the cursor is positioned on a key.
    bool valid() const { return record_ != nullptr; }
    /// Returns the newest record of the current key, or null if the cursor is not valid.
    ext::LogRecord* record() const { return record_; }

private:
    void set(Map::const_iterator at) {
        if (at == heads_.end()) {
            record_ = nullptr;
            return;
        }
        key_ = at->first;
        record_ = at->second;
    }
    void set_before(Map::const_iterator at) { set(at == heads_.begin() ? heads_.end() : std::prev(at)); }

    const Map& heads_;
    std::string key_;
    ext::LogRecord* record_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI::memtable

#include <kvilt/detail/core/restore_macros.def>
