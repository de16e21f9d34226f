// Four versions of a program share a map of links, with a rollback and two migrations.
// docs/guides/schema_migrations.md
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <map>

using Shop = kvilt::Store<kvilt::memtable::Art<>, kvilt::log::Mapped, kvilt::table::Lsm<>>;

namespace first {

struct Link {
    std::string url;
    std::int32_t hits = 0;
};

void run(Shop& shop) {
    auto links = kvilt::Map<std::string, Link>::open(shop, "links").value();
    links.put("docs", {"https://example.org/docs", 12}).value();
}

} // namespace first

namespace second {

struct Link {
    std::string url;
    std::string owner = "nobody"; // new: older links get this owner
    std::int32_t hits = 0;
};

void run(Shop& shop) {
    auto links = kvilt::Map<std::string, Link>::open(shop, "links").value();
    const std::optional<Link> docs = links.get("docs").value();
    expect(docs->owner == "nobody" && docs->hits == 12, "an older link is read as a new one");
    links.put("news", {"https://example.org/news", "ann"}).value();
}

} // namespace second

// The first version is started again after the second one.
void roll_back(Shop& shop) {
    auto links = kvilt::Map<std::string, first::Link>::open(shop, "links").value();
    links.put("news", {"https://example.org/today"}).value(); // keeps the owner, which first::Link lacks
}

namespace third {

using OldLink = second::Link;

struct Link {
    std::string target; // was called url
    std::string owner;
    std::int64_t hits = 0;
};

const auto rename_url = kvilt::migration<1>([](const OldLink& old) { return Link{old.url, old.owner, old.hits}; });

void run(Shop& shop) {
    auto links = kvilt::Map<std::string, Link>::open(shop, "links", rename_url).value();
    for (const auto& [name, link] : links.scan()) expect(!link.target.empty(), "links of both versions have a target");
    expect(links.get("news").value()->owner == "ann", "the rollback has lost nothing");
    expect(!kvilt::Map<std::string, OldLink>::open(shop, "links"), "older versions are refused from now on");
}

} // namespace third

namespace fourth {

using third::Link;
using third::rename_url;

const auto drop_scheme = kvilt::migration<2>([](Link link) {
    link.target.erase(0, std::string_view("https://").size());
    return link;
});

void run(Shop& shop) {
    auto links = kvilt::Map<std::string, Link>::open(shop, "links", rename_url, drop_scheme).value();
    expect(links.get("docs").value()->target == "example.org/docs", "each link has passed each migration once");
}

} // namespace fourth

// A value may contain itself.
struct Json {
    std::variant<std::monostate, bool, double, std::string, std::vector<Json>, std::map<std::string, Json>> value;
};

void store_documents(Shop& shop) {
    auto pages = kvilt::Map<std::string, Json>::open(shop, "pages").value();
    const std::map<std::string, Json> tea{{"name", {"tea"}}, {"prices", {std::vector<Json>{{2.5}, {3.0}}}}};
    pages.put("tea", {tea}).value();
    expect(pages.get("tea").value()->value.index() == 5, "a document comes back as it was put");
}

int main() {
    std::filesystem::remove_all("shop");
    auto shop = Shop::open("shop").value();
    first::run(shop);
    second::run(shop);
    roll_back(shop);
    third::run(shop);
    fourth::run(shop);
    fourth::run(shop);
    store_documents(shop);
}
