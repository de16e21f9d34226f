// For features.py: writes a Database with a change feed and the best available compression, whose name it prints.
// Given a directory, prints the keys that have changed there since then.
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>

#include <iostream>

int main(int count, char** words) {
    using kvilt::compression::Kind;
    if (count == 2) {
        auto db = kvilt::Database::open(words[1]).value();
        auto feed = kvilt::subscribe(db, db.get("position").value().value()).value();
        while (const auto commit = feed.next().value())
            for (const kvilt::Change& change : *commit) std::cout << change.key << ' ';
        return 0;
    }
    Kind kind = Kind::none;
    for (const Kind better : {Kind::lz4, Kind::zstd})
        if (kvilt::compression::Linked::codecs.has(better)) kind = better;
    auto db = kvilt::Database::open("store", {.compression = kind, .change_feed = true}).value();
    for (int n = 0; n < 1000; ++n) db.put("key" + std::to_string(n), std::string(1000, 'v')).value();
    db.put("position", kvilt::subscribe(db).value().position()).value();
    db.flush().value();
    db.close().value();
    std::cout << name_of(kind);
}
