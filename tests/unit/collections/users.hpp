// The row types of several versions of one program, for the tests of upgrades.
#pragma once

#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <map>
#include <string>

namespace user_versions {

using namespace kvilt;

struct User {
    std::int32_t id = 0;
    std::string name{};
    std::int32_t cents = 0;
};
struct NotedUser {
    std::int32_t id = 0;
    std::string name{};
    std::int32_t cents = 0;
    std::string note{};
};
struct RichUser {
    std::int32_t id = 0;
    std::string name{};
    std::int64_t cents = 0;
};
struct TitledUser {
    std::int32_t id = 0;
    std::string title{};
    std::int32_t cents = 0;
};

template <class Row, class... Indexes>
using Users = Table<Row, PrimaryKey<&Row::id>, Indexes...>;
template <class Value>
using ById = Map<int, Value>;

inline TitledUser to_titled(const User& user) { return {user.id, user.name, user.cents}; }

template <class S>
void add_users(S& store, int count) {
    auto users = Users<User>::open(store, "users").value();
    for (int id = 0; id < count; ++id) users.put({id, "user " + std::to_string(id), id}).value();
}

// All pairs of the store except the catalogue.
template <class S>
std::map<std::string, std::string> stored_rows(S& store) {
    std::map<std::string, std::string> rows;
    for (auto scan = detail::BackendAccess::backend(store).cursor(all(), {}, ext::KeySpace::all); scan.next();)
        if (!detail::collections::is_catalogue_key(scan.key())) rows.emplace(scan.key(), scan.value());
    return rows;
}

} // namespace user_versions
