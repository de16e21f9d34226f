// Writes the store `forum` for indexes.py: one table with multi-valued indexes, and one with a computed index.
// If the store exists, checks its indexes and prints the next id.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include <iostream>

struct Post {
    int id = 0;
    std::string title{};
    std::vector<std::string> tags{};
    std::vector<int> aliases{};

    std::size_t length() const { return title.size(); }
};
using Posts = kvilt::Table<Post, kvilt::PrimaryKey<&Post::id>, kvilt::AutoIncrement,
                           kvilt::Index<&Post::title, &Post::tags>, kvilt::UniqueIndex<&Post::aliases>>;
using Drafts =
    kvilt::Table<Post, kvilt::PrimaryKey<&Post::id>, kvilt::Index<kvilt::computed<"length", 1, &Post::length>>>;

int main() {
    auto db = kvilt::Database::open("forum").value();
    auto posts = Posts::open(db, "posts").value();
    auto drafts = Drafts::open(db, "drafts").value();
    if (drafts.put_if_absent({1, "draft"}).value()) {
        posts.insert({.title = "one", .tags = {"a", "b", "a"}, .aliases = {10, 11}}).value();
        posts.insert({.title = "two"}, {.expires_in = std::chrono::hours(1)}).value();
    }
    posts.verify().value();
    drafts.verify().value();
    std::cout << posts.take(posts.insert({}).value()).value()->id << '\n';
}
