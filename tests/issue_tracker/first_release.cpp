// Writes a store as the first release of examples/issue_tracker did: with its own ids, and with labels in one string.
#include <kvilt/table.hpp>

#include "../../examples/issue_tracker/store.hpp"

struct Issue {
    std::uint64_t id = 0;
    std::string title{};
    std::string labels{};
    bool closed = false;
};

int main(int count, char** words) {
    if (count != 2) return 2;
    auto db = open_database(words[1]);
    auto issues = kvilt::Table<Issue, kvilt::PrimaryKey<&Issue::id>>::open(db, "issues").value();
    issues.put({3, "Crash, then another crash", "bug,ui", false}).value();
    issues.put({7, "Crashes on start", "bug", true}).value();
    issues.put({40, "Add a dark theme", "", false}).value();
}
