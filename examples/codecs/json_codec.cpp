// Stores nlohmann/json documents, as whole values and as fields. See docs/guides/codecs.md.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <nlohmann/json.hpp>

template <>
struct kvilt::ValueCodec<nlohmann::json> {
    static constexpr std::string_view schema = "json text";

    static void append(std::string& to, const nlohmann::json& value) { to += value.dump(); }
    static Result<nlohmann::json> decode(Bytes bytes) {
        nlohmann::json value = nlohmann::json::parse(bytes, nullptr, /*allow_exceptions=*/false);
        if (value.is_discarded()) return failure(Errc::incompatible, "decode", "not a JSON document");
        return value;
    }
};

struct Event {
    std::string kind;
    nlohmann::json details;
};

int main() {
    std::filesystem::remove_all("documents"); // left over from an earlier run
    auto db = kvilt::Database::open("documents").value();
    const nlohmann::json dark = {{"theme", "dark"}, {"tabs", {1, 2}}};

    auto settings = kvilt::Map<std::string, nlohmann::json>::open(db, "settings").value();
    settings.put("ann", dark).value();
    expect(settings.get("ann").required() == dark, "a document can be a value");
    settings.update("ann", [](nlohmann::json& document) { document["theme"] = "light"; }).value();
    for (const auto& [user, document] : settings.scan()) expect(document.at("theme") == "light", "and can be updated");

    auto events = kvilt::Map<int, Event>::open(db, "events").value();
    events.put(1, {"saved", dark}).value();
    expect(events.get(1).required().details == dark, "a document can be a field");

    db.put("garbage", "{").value();
    expect(db.get<nlohmann::json>("garbage").error() == kvilt::Errc::incompatible, "other bytes are an error");
}
