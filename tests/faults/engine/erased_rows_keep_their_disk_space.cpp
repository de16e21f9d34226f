// A retention job erases 99 % of 700 MB of documents with one query. The guide to tables says that the disk space is
// reclaimed in the background. The service keeps running with a few writes, and is restarted once.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include "case.hpp"
#include "costs.hpp"
#include <random>
#include <unistd.h>

struct Document {
    int id = 0;
    int day = 0;
    std::string body;
};
using Documents = kvilt::Table<Document, kvilt::PrimaryKey<&Document::id>, kvilt::Index<&Document::day>>;

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    std::string body(50'000, 0);
    std::generate(body.begin(), body.end(), std::mt19937());
    for (int start = 0; start < 3; ++start) {
        auto db = kvilt::Database::open(directory.string()).value();
        auto documents = Documents::open(db, "documents").value();
        if (start == 0) {
            for (int id = 0; id < 14'000; ++id) documents.put({id, id / 140, body}).value();
            db.compact().value(); // leaves no compaction pending that could free the space by chance
            continue;
        }
        documents.erase(documents.by<&Document::day>().less_than(99)).value();
        for (int tick = 0; tick < 6; ++tick) {
            documents.put({20'000 + tick, 100, body}).value();
            sleep(3);
            if (disk_megabytes(directory) < 200) return 0;
        }
    }
    expect(false, "under 200 MB on disk for 7 MB of rows", std::to_string(disk_megabytes(directory)) + " MB");
}
