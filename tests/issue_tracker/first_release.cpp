// Writes a store as the first release of examples/issue_tracker did: with its own ids, and with labels in one string.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

struct Issue {
    std::uint64_t id = 0;
    std::string title{};
    std::string labels{};
    bool closed = false;
};

int main(int count, char** words) {
    if (count != 2) return 2;
    auto db = kvilt::Database::open(words[1]).value();
    auto issues = kvilt::Table<Issue, kvilt::PrimaryKey<&Issue::id>>::open(db, "issues").value();
    issues.put({3, "Crash, then another crash", "bug,ui", false}).value();
    issues.put({7, "Crashes on start", "bug", true}).value();
    issues.put({40, "Add a dark theme", "", false}).value();
}
