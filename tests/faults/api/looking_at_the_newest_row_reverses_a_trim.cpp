// A program names a query, shows its newest row with reverse().first(), as the guide does, and then erases the three
// oldest rows. Reading must not change what the named query means.
// Also right: kvilt refuses it at compile time.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include "case.hpp"

struct Revision {
    int page = 0;
    int number = 0;
};
using Revisions = kvilt::Table<Revision, kvilt::PrimaryKey<&Revision::page, &Revision::number>>;

int main(int argc, char** argv) {
    auto db = expect(kvilt::Database::open(scratch(argc, argv) / "db"), "a store");
    auto revisions = expect(Revisions::open(db, "revisions"), "a table");
    for (int number = 1; number <= 5; ++number) expect(revisions.put({1, number}), "a put");

    auto history = revisions.query(1);
    expect(history.reverse().first().value()->number == 5, "revision 5 to be the newest", "another one");
    expect(revisions.erase(history.limit(3)), "an erase");

    std::string left;
    for (const Revision& revision : revisions.scan()) left += ' ' + std::to_string(revision.number);
    expect(left == " 4 5", "revisions 4 5 to remain", "revisions" + left);
}
