// Tests multi-valued indexes and indexes on computed keys.
#include <kvilt/codec/descending.hpp>
#include <kvilt/detail/collections/schema/row_fields.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../error_of.hpp"
#include <set>
#include <stdexcept>

namespace multi_valued_test {

using namespace kvilt;
using namespace kvilt::testing;

struct Post {
    int id = 0;
    std::vector<std::string> tags{};
    std::string title{};
    std::set<int> scores{};
    std::vector<std::uint8_t> digest{};

    std::size_t length() const { return title.size(); }
};
template <class... Indexes>
using Posts = Table<Post, PrimaryKey<&Post::id>, Indexes...>;
using Tagged = Posts<kvilt::Index<&Post::tags>, kvilt::Index<&Post::title, &Post::scores>>;
using UniquelyTagged = Posts<UniqueIndex<&Post::tags>, UniqueIndex<&Post::digest>>;

std::string lower_title(const Post& post) {
    if (post.title == "throw") throw std::runtime_error("cannot compute");
    std::string text = post.title;
    for (char& c : text) c = static_cast<char>(c | 0x20);
    return text;
}
std::string title_of(const Post& post) { return post.title; }
constexpr auto first_folded = computed<"folded", 1, lower_title>;
constexpr auto second_folded =
    computed<"folded", 2, [](const Post& post) { return std::string_view(post.title).substr(0, 1); }>;
constexpr auto title_length = computed<"length", 1, &Post::length>;
using FirstFolded = Posts<UniqueIndex<first_folded>, kvilt::Index<title_length>>;
using SecondFolded = Posts<UniqueIndex<second_folded>, kvilt::Index<title_length>>;

// Has the same catalogue entry and the same keys as Index<&Post::tags> had in kvilt 0.13.
struct WholeVector {
    using Value = std::tuple<std::vector<std::string>>;
    template <class Row>
    static constexpr bool belongs_to = true;
    static Value of(const Post& post) { return {post.tags}; }
    template <class Row>
    static bool append_schema_text(std::string& to) {
        to += "tags:sequence(string),";
        return true;
    }
};

template <class Rows>
std::string ids_of(Rows rows) {
    std::string text;
    for (const auto& row : rows) text += std::to_string(row.id);
    return text;
}

template <class Query>
std::string pages_of(Query query, std::size_t limit) {
    std::string text;
    for (PageToken token;;) {
        const auto page = query.limit(limit).after(token).page().value();
        text += ids_of(page.rows) + '|';
        if ((token = page.next).empty()) return text;
    }
}

std::string indexes_of(Database& store) {
    const auto stored = detail::collections::catalogue_of(store).value().find("posts").value();
    std::string text;
    for (const detail::collections::CatalogueIndex& index : stored.entry.indexes) text += index.members;
    return text;
}

// https://github.com/rethinkdb/docs/issues/580: a repeated element returned its row twice.
TEST_CASE_ON(every_store, "a multi-valued index has one entry for each distinct element") {
    Database store = site.open();
    auto posts = Tagged::open(store, "posts").value();
    posts.put({1, {"a", "b", "a"}, "x", {1, 5}}).value();
    posts.put({2, {"b"}, "x", {5, 9}}).value();
    posts.put({3, {}, "x"}).value();
    CHECK(ids_of(posts.by<&Post::tags>("a")) == "1");
    CHECK(ids_of(posts.by<&Post::tags>("b")) == "12");
    CHECK(ids_of(posts.by<&Post::tags>("b").at_least(2)) == "2");
    CHECK(ids_of(posts.by<&Post::title>("x", 5)) == "12");
    auto by_score = posts.by<&Post::title, &Post::scores>("x");
    CHECK(by_score.count().error() == Errc::invalid_argument); // it would miss the posts without scores
    CHECK(ids_of(by_score.at_least(-1'000)) == "12");
    CHECK(posts.update(1, [](Post& post) { post.tags = {"c", "b"}; }).value());
    CHECK(ids_of(posts.by<&Post::tags>("a")) == "");
    CHECK(ids_of(posts.by<&Post::tags>("c")) == "1");
    posts.erase(2).value();
    CHECK(ids_of(posts.by<&Post::tags>("b")) == "1");
    CHECK(posts.verify().value() == 2);
    CHECK(indexes_of(store) == "{tags[]:string,}{title:string,scores[]:i32,}");
}

// https://github.com/HarperFast/harper/issues/2434: range queries returned a row once per matching element.
// https://github.com/sebastienros/yessql/issues/428: removing the duplicates afterwards broke counts and pages.
TEST_CASE_ON(every_store, "a row that matches a query twice is returned and counted and erased once") {
    Database store = site.open();
    auto posts = Tagged::open(store, "posts").value();
    posts.put({1, {"a", "c", "z"}}).value();
    posts.put({2, {"b", "d", "e"}}).value();
    posts.put({3, {"c"}}).value();
    posts.put({4, {"f", "g"}}).value();
    const auto all = posts.by<&Post::tags>();
    CHECK(ids_of(all) == "1234");
    CHECK(ids_of(posts.by<&Post::tags>().reverse()) == "1423");
    CHECK(ids_of(posts.by<&Post::tags>().between("c", "e")) == "132");
    CHECK(all.count().value() == 4);
    CHECK(pages_of(all, 1) == "1|2|3|4|");
    CHECK(pages_of(all, 2) == "12|34|");
    CHECK(pages_of(posts.by<&Post::tags>().reverse(), 3) == "142|3|");
    posts.erase(posts.by<&Post::tags>().at_least("d").limit(2)).value();
    CHECK(ids_of(posts.scan()) == "13");
    posts.erase(all).value();
    CHECK(posts.verify().value() == 0);
}

TEST_CASE_ON(every_store, "a unique multi-valued index rejects a shared element but treats bytes as one value") {
    Database store = site.open();
    auto posts = UniquelyTagged::open(store, "posts").value();
    posts.put({.id = 1, .tags = {"a", "b", "a"}, .digest = {1, 2}}).value();
    const auto refused = posts.put({.id = 2, .tags = {"c", "b"}, .digest = {2, 3}});
    REQUIRE(error_of(refused) == Errc::exists);
    CHECK(refused.error().subject.contains("(id 1) has the same tags,"));
    CHECK(posts.update(1, [](Post& post) { post.tags = {"d", "a"}; }).value());
    posts.put({.id = 2, .tags = {"c", "b"}, .digest = {2, 3}}).value();
    CHECK(ids_of(posts.by<&Post::tags>()) == "12");
    CHECK(ids_of(posts.by<&Post::digest>(std::vector<std::uint8_t>{2, 3})) == "2");
    CHECK(posts.verify().value() == 2);
}

TEST_CASE_ON(every_store, "a program that does not declare a multi-valued index maintains it until it drops it") {
    struct Untagged {
        int id = 0;
    };
    Database store = site.open();
    Tagged::open(store, "posts").value().put({1, {"a"}, "x", {1}}).value();
    {
        auto plain = Posts<>::open(store, "posts").value();
        plain.put({1, {"c", "b", "c"}, "y", {2, 3}}).value();
        plain.put({2, {"b"}, "y", {3}}).value();
        auto older = Table<Untagged, PrimaryKey<&Untagged::id>>::open(store, "posts").value();
        older.put({3}).value();
        older.erase(2).value();
    }
    {
        const auto posts = Tagged::open(store, "posts").value();
        CHECK(posts.verify().value() == 2);
        CHECK(ids_of(posts.by<&Post::tags>("b")) == "1");
    }
    CHECK(Posts<>::open(store, "posts").value().drop_index({"tags"}).value());
    CHECK(indexes_of(store) == "{title:string,scores[]:i32,}");
}

TEST_CASE_ON(every_store, "widening the elements of a multi-valued field disables the narrower index") {
    struct Wide {
        int id = 0;
        std::set<std::int64_t> scores{};
    };
    Database store = site.open();
    Tagged::open(store, "posts").value().put({1, {"a"}, "x", {1}}).value();
    CHECK(Table<Wide, PrimaryKey<&Wide::id>>::open(store, "posts").value().put({1, {1LL << 40}}).has_value());
}

template <class Score>
struct Scored {
    int id = 0;
    Descending<Score> score{};
};
template <class Score>
using ByScore = Table<Scored<Score>, PrimaryKey<&Scored<Score>::id>, kvilt::Index<&Scored<Score>::score>>;

TEST_CASE_ON(every_store, "widening a descending field disables the narrower index") {
    Database store = site.open();
    ByScore<int>::open(store, "posts").value().put({1, 5}).value();
    CHECK(ByScore<std::int64_t>::open(store, "posts").value().put({2, 1LL << 40}).has_value());
    CHECK(detail::collections::stored_schema_text_of("{a:user(kvilt descending (user(kvilt path),optional(i8),)),}") ==
          "{a:(string,optional(i8),),}");
}

TEST_CASE_ON(every_store, "an index that kvilt 0.13 built on a whole vector is replaced") {
    Database store = site.open();
    Posts<kvilt::Index<WholeVector{}>>::open(store, "posts").value().put({1, {"a", "b"}}).value();
    const auto posts = Tagged::open(store, "posts").value();
    CHECK(ids_of(posts.by<&Post::tags>("b")) == "1");
    CHECK(indexes_of(store) == "{tags[]:string,}{title:string,scores[]:i32,}");
}

TEST_CASE_ON(every_store, "a computed index is rebuilt when its version changes and only then") {
    Database store = site.open();
    const auto generation = [&] { return detail::collections::catalogue_of(store)->find("posts")->entry.generation; };
    {
        auto posts = FirstFolded::open(store, "posts").value();
        posts.put({.id = 1, .title = "Ann"}).value();
        posts.put({.id = 2, .title = "Al"}).value();
        CHECK(error_of(posts.put({.id = 3, .title = "ANN"})) == Errc::exists);
        CHECK_THROWS_AS(static_cast<void>(posts.put({.id = 3, .title = "throw"})), std::runtime_error);
        CHECK(ids_of(posts.by<first_folded>("ann")) == "1");
        CHECK(ids_of(posts.by(kvilt::Index<title_length>())) == "21");
    }
    const std::uint64_t before = generation();
    CHECK(FirstFolded::open(store, "posts").has_value());
    CHECK(generation() == before);

    CHECK(error_of(SecondFolded::open(store, "posts")) == Errc::exists);
    CHECK(indexes_of(store) == "{folded@1:string,}{length@1:u64,}");
    FirstFolded::open(store, "posts").value().put({.id = 2, .title = "Bob"}).value();
    {
        auto posts = SecondFolded::open(store, "posts").value();
        CHECK(indexes_of(store) == "{length@1:u64,}{folded@2:string,}");
        posts.put({.id = 3, .title = "Cy"}).value();
        CHECK(ids_of(posts.by<second_folded>("B")) == "2");
    }
    const auto rolled_back = FirstFolded::open(store, "posts").value();
    CHECK(ids_of(rolled_back.by<first_folded>("cy")) == "3");
    CHECK(rolled_back.verify().value() == 3);
}

TEST_CASE_ON(local, "a program that lacks the function of a computed index disables it unless it is unique or in use") {
    using ByLength = Posts<kvilt::Index<title_length>>;
    Database store = site.open();
    auto newer = std::optional(ByLength::open(store, "lengths").value());
    CHECK(error_of(Posts<>::open(store, "lengths")->put({1})) == Errc::incompatible);
    newer.reset();
    CHECK(Posts<>::open(store, "lengths")->put({1}).has_value());
    CHECK(ByLength::open(store, "lengths")->verify().value() == 1);

    FirstFolded::open(store, "posts").value().put({.id = 1, .title = "Ann"}).value();
    const auto refused = Posts<>::open(store, "posts");
    REQUIRE(error_of(refused) == Errc::incompatible);
    CHECK(refused.error().subject.contains(R"(kvilt::dropped_index({"folded"}))"));
    {
        const auto user = FirstFolded::open(store, "posts", dropped_index({"folded"})).value(); // declared, so it stays
        CHECK(error_of(Posts<>::open(store, "posts", dropped_index({"folded"}))) == Errc::locked);
    }
    auto plain = Posts<>::open(store, "posts", dropped_index({"folded"})).value();
    CHECK(plain.get(1).value()->title == "Ann");
    CHECK(plain.drop_index({"length"}).value());
    CHECK(plain.put({2}).has_value());
}

TEST_CASE_ON(every_store, "two functions cannot share the name and version of a computed key") {
    Database store = site.open();
    using Twins = Posts<kvilt::Index<first_folded>, kvilt::Index<computed<"folded", 1, title_of>>>;
    CHECK(error_of(Twins::open(store, "posts")) == Errc::invalid_argument);
}

struct OtherDefaults {
    int id = 0;
    std::vector<std::string> tags{"new"};
    std::string title = "untitled";
};
constexpr auto other_length = computed<"length", 1, [](const OtherDefaults& row) { return row.title.size(); }>;

TEST_CASE_ON(every_store, "changing a default does not change the entries of old rows") {
    struct Bare {
        int id = 0;
    };
    Database store = site.open();
    for (const char* name : {"tags", "lengths"})
        Table<Bare, PrimaryKey<&Bare::id>>::open(store, name)->put({1}).value();
    CHECK(Tagged::open(store, "tags").has_value());
    CHECK(Posts<kvilt::Index<title_length>>::open(store, "lengths").has_value());
    using Key = PrimaryKey<&OtherDefaults::id>;
    CHECK(Table<OtherDefaults, Key, kvilt::Index<&OtherDefaults::tags>>::open(store, "tags")->verify().ok());
    CHECK(Table<OtherDefaults, Key, kvilt::Index<other_length>>::open(store, "lengths")->verify().ok());
}

TEST_CASE_ON(every_store, "an explicit transaction does not query an index that was built after its first read") {
    Database store = site.open();
    Posts<>::open(store, "posts").value().put({1, {"a"}}).value();
    auto t = begin_transaction(store).value();
    CHECK(!t.get("first read").value());
    const auto posts = Tagged::open(store, "posts").value();
    CHECK(error_of<std::uint64_t>(t.in(posts).by<&Post::tags>("a").count()) == Errc::incompatible);
    CHECK(error_of(t.in(posts).verify()) == Errc::incompatible);

    const auto created = Tagged::open(store, "created").value();
    t.in(created).put({2, {"a"}});
    CHECK(ids_of(t.in(created).by<&Post::tags>("a")) == "2");
    t = begin_transaction(store).value();
    CHECK(ids_of(t.in(posts).by<&Post::tags>("a")) == "1");
}

TEST_CASE_ON(every_store, "all entries of a row follow its TTL") {
    using namespace std::chrono_literals;
    ManualClock& clock = site.simulate().clock();
    Database store = site.open();
    auto posts = Tagged::open(store, "posts").value();
    posts.put({1, {"a", "b"}}, {.expires_in = 10s}).value();
    CHECK(posts.update(1, [](Post& post) { post.tags = {"b", "c"}; }, {.expires_in = 30s}).value());
    clock.advance(20s);
    CHECK(ids_of(posts.by<&Post::tags>("b")) == "1");
    clock.advance(20s);
    CHECK(posts.verify().value() == 0);
}

TEST_CASE_ON(local, "open() notices a computed key whose function has changed without its version") {
    using Edited = Posts<UniqueIndex<computed<"folded", 1, title_of>>, kvilt::Index<title_length>>;
    Database store = site.open();
    for (int id = 0; id < 40; ++id) FirstFolded::open(store, "posts").value().put({id, {}, std::to_string(id)}).value();
    CHECK(Edited::open(store, "posts")); // the functions agree on digits
    FirstFolded::open(store, "posts").value().put({40, {}, "Capital"}).value();
    const auto refused = Edited::open(store, "posts");
    REQUIRE_FALSE(refused.has_value());
    CHECK(refused.error().subject.contains("raise the version"));
    CHECK(FirstFolded::open(store, "posts").value().verify().value() == 41);
}

} // namespace multi_valued_test
