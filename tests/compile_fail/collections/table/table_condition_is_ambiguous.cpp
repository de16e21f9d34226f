// expect: kvilt: several indexes start with these fields, so this condition is ambiguous
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Issue {
    int id = 0;
    int project = 0;
    std::vector<int> labels;
};
using Issues = kvilt::Table<Issue, kvilt::PrimaryKey<&Issue::id>, kvilt::Index<&Issue::project, &Issue::labels>,
                            kvilt::Index<&Issue::project>, kvilt::Store<>>;

auto refused(const Issues& issues) { return issues.by<&Issue::project>(1).less_than(2); }
