// Definitions for range.hpp.
#pragma once

#include <kvilt/partition/range.hpp>

namespace kvilt::inline KVILT_ABI::partition {

KVILT_DECL std::string Range::Map::layout() const {
    std::string text = "range/";
    for (std::size_t i = 0; i < splits_.size(); ++i) {
        if (in_order_[i + 1] >= first_shards_) continue;
        if (text.back() != '/') text.push_back(',');
        detail::append_escaped(text, splits_[i]);
    }
    if (!nodes_text_.empty()) text += "/" + nodes_text_;
    return text;
}

KVILT_DECL void Range::Map::split(std::string key) {
    const std::size_t place = place_of(key);
    owners_.push_back(owners_[in_order_[place]]);
    in_order_.insert(in_order_.begin() + static_cast<std::ptrdiff_t>(place) + 1, static_cast<ShardId>(shards()));
    splits_.insert(splits_.begin() + static_cast<std::ptrdiff_t>(place), std::move(key));
    index_ = detail::SplitIndex(splits_);
}

} // namespace kvilt::inline KVILT_ABI::partition
