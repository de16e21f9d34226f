// Schema evolution: four versions of a program share one map, with an added field, a rollback and two migrations. See
// docs/guides/schema_migrations.md.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <map>

namespace first {

struct Link {
    std::string url;
    std::int32_t hits = 0;
};

void run(kvilt::Database& shop) {
    auto links = kvilt::Map<std::string, Link>::open(shop, "links").value();
    links.put("docs", {"https://example.org/docs", 12}).value();
}

} // namespace first

namespace second {

struct Link {
    std::string url;
    std::string owner = "nobody"; // new field: existing links get this default
    std::int32_t hits = 0;
};

void run(kvilt::Database& shop) {
    auto links = kvilt::Map<std::string, Link>::open(shop, "links").value();
    const std::optional<Link> docs = links.get("docs").value();
    expect(docs->owner == "nobody" && docs->hits == 12, "an old link is read with the new field's default");
    links.put("news", {"https://example.org/news", "ann"}).value();
}

} // namespace second

// Rolls back to the first version after the second version has written data.
void roll_back(kvilt::Database& shop) {
    auto links = kvilt::Map<std::string, first::Link>::open(shop, "links").value();
    links.put("news", {"https://example.org/today"}).value(); // preserves `owner`, which first::Link lacks
}

namespace third {

struct Link {
    std::string target; // renamed from `url`
    std::string owner;
    std::int64_t hits = 0;
};

const auto rename_url = kvilt::migration<1>(kvilt::renamed("url", "target"));

void run(kvilt::Database& shop) {
    expect(!kvilt::Map<std::string, Link>::open(shop, "links"), "the rename is refused without its migration");
    auto links = kvilt::Map<std::string, Link>::open(shop, "links", rename_url).value();
    for (const auto& [name, link] : links.scan())
        expect(!link.target.empty(), "links from both versions were migrated");
    expect(links.get("news").required().owner == "ann", "the rollback lost no data");
    expect(!kvilt::Map<std::string, second::Link>::open(shop, "links"), "older versions can no longer open the map");
}

} // namespace third

namespace fourth {

using third::Link;
using third::rename_url;

const auto drop_scheme = kvilt::migration<2>([](Link link) {
    link.target.erase(0, std::string_view("https://").size());
    return link;
});

void run(kvilt::Database& shop) {
    auto links = kvilt::Map<std::string, Link>::open(shop, "links", rename_url, drop_scheme).value();
    expect(links.get("docs").required().target == "example.org/docs", "each migration is applied exactly once");
}

} // namespace fourth

// Value types can be recursive.
struct Json {
    std::variant<std::monostate, bool, double, std::string, std::vector<Json>, std::map<std::string, Json>> value;
};

void store_documents(kvilt::Database& shop) {
    auto pages = kvilt::Map<std::string, Json>::open(shop, "pages").value();
    const std::map<std::string, Json> tea{{"name", {"tea"}}, {"prices", {std::vector<Json>{{2.5}, {3.0}}}}};
    pages.put("tea", {tea}).value();
    expect(pages.get("tea").required().value.index() == 5, "a nested document survives a round trip");
}

int main() {
    std::filesystem::remove_all("shop");
    auto shop = kvilt::Database::open("shop").value();
    first::run(shop);
    second::run(shop);
    roll_back(shop);
    third::run(shop);
    fourth::run(shop);
    fourth::run(shop);
    store_documents(shop);
}
