// A program ports "DELETE FROM notes WHERE deleted_at < ?" from SQLite, with std::optional for the nullable column, as
// the porting guide says. Notes that were never deleted have no time, and must survive the purge. An error is right
// too. Also right: kvilt refuses it at compile time.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include "case.hpp"

struct Note {
    int id = 0;
    std::optional<std::int64_t> deleted_at;
};
using Notes = kvilt::Table<Note, kvilt::PrimaryKey<&Note::id>, kvilt::Index<&Note::deleted_at>>;

int main(int argc, char** argv) {
    auto db = expect(kvilt::Database::open(scratch(argc, argv) / "db"), "a store");
    auto notes = expect(Notes::open(db, "notes"), "a table");
    for (int id = 1; id <= 100; ++id) expect(notes.put({id, std::nullopt}), "a put");
    expect(notes.put({101, 500}), "a put");
    expect(notes.put({102, 2000}), "a put");

    const bool purged = notes.erase(notes.by<&Note::deleted_at>().less_than(1000)).ok();

    int live = 0;
    for (const Note& note : notes.scan()) live += !note.deleted_at;
    expect(live == 100, "all 100 notes that were never deleted", std::to_string(live));
    expect(notes.contains(101).value() != purged && notes.contains(102).value(), "only the old trash to go",
           "other rows");
}
