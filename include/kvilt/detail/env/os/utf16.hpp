// Converts between UTF-8 and the UTF-16 of Windows' file names. A name may contain an unpaired surrogate, which is
// encoded like a character, as in WTF-8 (https://simonsapin.github.io/wtf-8/).
#pragma once

#include <kvilt/version.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI::detail {

template <class Unit>
void append_utf8(std::string& to, std::basic_string_view<Unit> text) {
    for (std::size_t at = 0; at < text.size(); ++at) {
        auto code = static_cast<std::uint32_t>(text[at]);
        const auto next = static_cast<std::uint32_t>(at + 1 < text.size() ? text[at + 1] : 0);
        if (code >> 10 == 0xd800 >> 10 && next >> 10 == 0xdc00 >> 10) {
            code = 0x1'0000 + ((code & 0x3ff) << 10 | (next & 0x3ff));
            ++at;
        }
        int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x1'0000 ? 2 : 3;
        to.push_back(static_cast<char>(more == 0 ? code : 0xff80U >> more | code >> 6 * more));
        while (more-- > 0) to.push_back(static_cast<char>(0x80 | (code >> 6 * more & 0x3f)));
    }
}

// Returns false if `text` is malformed or contains a zero byte.
template <class Unit>
bool append_utf16(std::basic_string<Unit>& to, std::string_view text) {
    constexpr std::uint32_t smallest[] = {1, 0x80, 0x800, 0x1'0000};
    for (std::size_t at = 0; at < text.size();) {
        std::uint32_t code = static_cast<unsigned char>(text[at++]);
        if ((code >= 0x80 && code < 0xc0) || code >= 0xf8) return false;
        const int more = code < 0x80 ? 0 : code < 0xe0 ? 1 : code < 0xf0 ? 2 : 3;
        if (more != 0) code &= 0x3fU >> more;
        for (int n = 0; n < more; ++n, ++at) {
            if (at == text.size() || (text[at] & 0xc0) != 0x80) return false;
            code = code << 6 | (static_cast<unsigned char>(text[at]) & 0x3fU);
        }
        if (code < smallest[more] || code > 0x10'ffff) return false;
        if (code >= 0x1'0000) to.push_back(static_cast<Unit>(0xd800 + ((code - 0x1'0000) >> 10)));
        to.push_back(static_cast<Unit>(code >= 0x1'0000 ? 0xdc00 + (code & 0x3ff) : code));
    }
    return true;
}

} // namespace kvilt::inline KVILT_ABI::detail
