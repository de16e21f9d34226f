// Definitions for index.hpp.
#pragma once

#include <kvilt/detail/table/index.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL std::string IndexBuilder::finish(bool with_addresses) const {
    if (separators_.size() > 0xffff'ffff || blocks() > 0xffff'ffff) return {};
    const std::size_t prefix = blocks() < 2 ? 0 : common_prefix(separator(1), separator(blocks() - 1));
    std::string to;
    to.reserve(blocks() * 28 + separators_.size() + 32);
    for (std::size_t i = 0; i < blocks(); ++i) {
        coding::append(to, i == 0 ? 0 : coding::head(separator(i).substr(prefix)));
        coding::append(to, handles_[i]);
    }
    if (with_addresses)
        for (const std::uint64_t address : addresses_) coding::append(to, address);
    for (const std::size_t end : ends_) coding::append(to, static_cast<std::uint32_t>(end));
    to.append(separators_);
    to.resize(round_up(to.size(), 8));
    coding::append(to, static_cast<std::uint32_t>(blocks()));
    coding::append(to, static_cast<std::uint32_t>(separators_.size()));
    coding::append(to, static_cast<std::uint32_t>(prefix));
    coding::append(to, std::uint32_t{0});
    return to;
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
