// Converts between the tracker's structs and JSON.
#include "http.hpp"
#include <nlohmann/json.hpp>

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Issue, id, title, labels, open, votes)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Page, issues, next, total)

Edit parse_edit(const std::string& body) try {
    const auto json = nlohmann::json::parse(body);
    if (!json.is_object()) throw std::invalid_argument("the body must be a JSON object");
    Edit edit;
    if (json.contains("title")) edit.title = json["title"].get<std::string>();
    if (json.contains("labels")) edit.labels = json["labels"].get<std::vector<std::string>>();
    if (json.contains("open")) edit.open = json["open"].get<bool>();
    return edit;
} catch (const nlohmann::json::exception& error) {
    throw std::invalid_argument(error.what());
}

std::string json_of(const Issue& issue) { return nlohmann::json(issue).dump(); }
std::string json_of(const Page& page) { return nlohmann::json(page).dump(); }

std::string json_of(const std::vector<Update>& updates) {
    auto json = nlohmann::json::array();
    for (const auto& [id, issue] : updates)
        json.push_back({{"id", id}, {"issue", issue ? nlohmann::json(*issue) : nlohmann::json()}});
    return json.dump();
}
