// Fills a store, and compares it with its restored backups.
#pragma once

#include <kvilt/backup.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <map>
#include <string>
#include <vector>

namespace backup_contents {

using namespace kvilt;
using namespace kvilt::testing;

using Content = std::map<int, std::string>;
inline constexpr int keys = 400;

// Writes about `count` of the keys, and erases some.
template <class S>
void change(S& store, Content& content, int count, int round) {
    for (int n = 0; n < count; ++n) {
        const int key = static_cast<int>(mix(static_cast<unsigned>(round), static_cast<unsigned>(n)) % keys);
        if (n % 7 == 6) {
            store.erase(std::to_string(key)).value();
            content.erase(key);
        } else {
            content[key] = std::string(100, static_cast<char>('a' + round % 26)) + std::to_string(n);
            store.put(std::to_string(key), content[key]).value();
        }
    }
}

template <class S>
Content content_of(const S& store) {
    Content content;
    for (int key = 0; key < keys; ++key)
        if (const auto value = store.get(std::to_string(key)).value()) content[key] = *value;
    return content;
}

// Restores a backup into a new directory, and reads the store that `open` finds there.
Content restored_by(Backups& backups, std::uint64_t number, auto open) {
    static int copies = 0;
    const std::string directory = "restored" + std::to_string(++copies);
    const auto backup = backups.restore(directory, number);
    REQUIRE_MESSAGE(backup, (backup ? "" : backup.error().message()));
    auto store = open(directory);
    store.verify().value();
    Content content = content_of(store);
    store.put("written", "later").value(); // the copy is independent of the backups
    store.compact().value();
    store.close().value();
    return content;
}

void check_refused(const auto& result, Errc code, const std::string& part) {
    REQUIRE_FALSE(result.ok());
    CHECK(result.error() == code);
    CHECK_MESSAGE(result.error().message().find(part) != std::string::npos, result.error().message());
}

inline std::vector<std::string> paths_in(MemoryWorld& world, const std::string& directory, const std::string& prefix) {
    std::vector<std::string> paths;
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names)
        if (name.starts_with(prefix)) paths.push_back(directory + "/" + name);
    return paths;
}

} // namespace backup_contents
