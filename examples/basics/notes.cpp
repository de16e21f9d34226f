// The program on the documentation's home page: an indexed table in a Database, and a backup.
#include <kvilt/backup.hpp>
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include <iostream>

struct Note {
    std::uint64_t id = 0;
    std::string author;
    std::string text;
};

using Notes = kvilt::Table<Note, kvilt::PrimaryKey<&Note::id>, kvilt::AutoIncrement, kvilt::Index<&Note::author>>;

int main() {
    auto db = kvilt::Database::open("notes").value(); // value() throws on error
    auto notes = Notes::open(db, "notes").value();

    notes.insert({.author = "ann", .text = "Buy tea"}).value();
    for (const Note& note : notes.by<&Note::author>("ann")) std::cout << note.id << ' ' << note.text << '\n';

    kvilt::Backups("notes-backups").add(db).value(); // online and incremental
}
