// The encoding of a User for the stores whose indexes are written by hand. The id is in the key.
#pragma once

#include "../collections.hpp"
#include <array>

namespace bench {

// The city, the team and the visits. They are followed by one byte with the size of the email, the email and the note.
using UserHeader = std::array<std::uint64_t, 3>;

inline Bytes encode(const User& row, std::string& buffer) {
    const UserHeader header{row.city, row.team, row.visits};
    buffer.assign(reinterpret_cast<const char*>(header.data()), sizeof header);
    buffer.push_back(static_cast<char>(row.email.size()));
    return buffer.append(row.email).append(row.note);
}

inline std::uint64_t from_big_endian(Bytes bytes) {
    std::uint64_t number;
    std::memcpy(&number, bytes.data(), sizeof number);
    return std::byteswap(number);
}

inline std::uint64_t visits_in(Bytes value) {
    UserHeader header;
    std::memcpy(header.data(), value.data(), sizeof header);
    return header[2];
}

// `id` is big-endian.
inline const User& decode(Bytes id, Bytes value, User& row) {
    UserHeader header;
    std::memcpy(header.data(), value.data(), sizeof header);
    const std::size_t email_bytes = static_cast<unsigned char>(value[sizeof header]);
    value.remove_prefix(sizeof header + 1);
    row.id = from_big_endian(id);
    row.city = header[0];
    row.team = header[1];
    row.visits = header[2];
    row.email.assign(value.substr(0, email_bytes));
    row.note.assign(value.substr(email_bytes));
    return row;
}

} // namespace bench
