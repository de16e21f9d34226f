// Scans rows of which some were written with older types.
#pragma once

#include <kvilt/detail/collections/collection.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::collections {

// A cursor that returns all values as if they had been written with the present type.
template <class Cursor>
class PresentCursor {
public:
    // With the position of an `index`, the cursor fails if that index is no longer maintained.
    PresentCursor(Cursor cursor, std::shared_ptr<const Collection> collection, std::optional<std::size_t> index = {})
        : cursor_(std::move(cursor)), collection_(std::move(collection)), unchecked_(index) {}

    void reverse() { cursor_.reverse(); }
    bool next() {
        const bool more = cursor_.next();
        if (unchecked_ && !check_index()) [[unlikely]]
            return false;
        upgraded_.clear();
        return more && (collection_->is_plain(cursor_.value()) || upgrade());
    }
    Bytes key() const noexcept { return cursor_.key(); }
    Bytes value() const noexcept { return upgraded_.empty() ? cursor_.value() : Bytes(upgraded_); }
    Result<void> status() const { return failed_ ? std::unexpected(*failed_) : cursor_.status(); }

private:
    // After the first read, because a transaction on etcd fixes its snapshot only then.
    bool check_index() {
        const std::size_t index = *std::exchange(unchecked_, std::nullopt);
        if (auto usable = collection_->check_index(index); !usable) failed_ = std::move(usable).error();
        return !failed_;
    }

    bool upgrade() {
        auto upgraded = collection_->upgrade(cursor_.value());
        if (upgraded)
            upgraded_ = std::move(*upgraded);
        else
            failed_ = std::move(upgraded).error();
        return !failed_;
    }

    Cursor cursor_;
    std::shared_ptr<const Collection> collection_;
    std::optional<std::size_t> unchecked_;
    std::string upgraded_{}; // the value, if the row has an older type
    std::optional<Error> failed_{};
};

// Where a query reads rows of which some were written with older types.
template <class Source>
struct PresentSource {
    Source source;
    std::shared_ptr<const Collection> collection;
    std::optional<std::size_t> index{};

    auto scan(Bytes placed, Range range) const {
        return PresentCursor(source.scan(placed, std::move(range)), collection, index);
    }
};

} // namespace kvilt::collections
