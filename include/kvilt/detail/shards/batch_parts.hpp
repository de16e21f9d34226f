// The descriptor that starts each part of a cross-shard batch. It lists all the parts, so that recovery can tell
// whether the batch is complete.
// docs/formats/log.md
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::shards {

// The encoding is one entry per part: u64 shard | u64 first sequence.
class BatchParts {
public:
    static constexpr std::size_t entry_bytes = 16;
    static constexpr std::size_t bytes_for(std::size_t parts) noexcept { return parts * entry_bytes; }

    void add(std::size_t shard, Sequence first) {
        coding::append(text_, static_cast<std::uint64_t>(shard));
        coding::append(text_, first);
    }
    Bytes bytes() const noexcept { return text_; }

    static std::optional<BatchParts> parse(Bytes bytes) {
        if (bytes.empty() || bytes.size() % entry_bytes != 0) return std::nullopt;
        BatchParts descriptor;
        descriptor.text_ = bytes;
        return descriptor;
    }

    bool shard_count_fits(std::size_t shards) const noexcept {
        return all_of([shards](std::size_t shard, Sequence) { return shard < shards; });
    }

    // Returns true if `judge(std::size_t shard, Sequence first)` is true for every entry.
    template <class Judge>
    bool all_of(Judge judge) const {
        for (std::size_t at = 0; at < text_.size(); at += entry_bytes)
            if (!judge(static_cast<std::size_t>(coding::load<std::uint64_t>(text_.data() + at)),
                       coding::load<Sequence>(text_.data() + at + 8)))
                return false;
        return true;
    }

private:
    std::string text_;
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
