// Stores the issues in a kvilt table.
#include "tracker.hpp"

#include <kvilt/backup.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/table.hpp>

#include "store.hpp"
#include <cctype>

namespace {

// Returns the runs of letters and digits in `text`, in lower case.
std::vector<std::string> split_words(const std::string& text) {
    std::vector<std::string> words(1);
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte >= 0x80 || std::isalnum(byte) != 0)
            words.back() += static_cast<char>(std::tolower(byte));
        else if (!words.back().empty())
            words.emplace_back();
    }
    if (words.back().empty()) words.pop_back();
    return words;
}

std::vector<std::string> words_of(const Issue& issue) { return split_words(issue.title); }

// Raise the version after changing split_words(), and the next start rebuilds the index.
constexpr auto title_words = kvilt::computed<"title_words", 1, words_of>;

using Issues = kvilt::Table<Issue, kvilt::PrimaryKey<&Issue::id>, kvilt::AutoIncrement, kvilt::Index<&Issue::labels>,
                            kvilt::Index<title_words>>;

// The first release kept the labels in one string, such as "bug,ui".
struct FirstIssue {
    std::uint64_t id = 0;
    std::string title{};
    std::string labels{};
    bool closed = false;
};

Issue split_labels(const FirstIssue& old) {
    return {.id = old.id, .title = old.title, .labels = split_words(old.labels), .open = !old.closed};
}

void apply_edit(const Edit& edit, Issue& issue) {
    if (edit.title) issue.title = *edit.title;
    if (edit.labels) issue.labels = *edit.labels;
    if (edit.open) issue.open = *edit.open;
}

constexpr std::string_view hex_digits = "0123456789abcdef";

std::string to_hex(const std::string& bytes) {
    std::string text;
    for (const char c : bytes) text += {hex_digits[c >> 4 & 15], hex_digits[c & 15]};
    return text;
}

std::string from_hex(const std::string& text) {
    if (text.size() % 2 != 0 || text.find_first_not_of(hex_digits) != text.npos)
        throw std::invalid_argument("the position is not hexadecimal");
    std::string bytes;
    for (std::size_t at = 0; at < text.size(); at += 2)
        bytes += static_cast<char>(std::stoi(text.substr(at, 2), nullptr, 16));
    return bytes;
}

} // namespace

struct Tracker::Tables {
    kvilt::Database db;
    std::string backups;
    Issues issues = Issues::open(db, "issues", kvilt::migration<1>(split_labels)).value();
};

Tracker::Tracker(const std::string& where, const std::string& backups)
    : tables_(new Tables{open_database(where), backups}) {}

Tracker::~Tracker() = default;

Issue Tracker::create(const Edit& edit) {
    Issue issue;
    apply_edit(edit, issue);
    issue.id = tables_->issues.insert(issue).value();
    return issue;
}

std::optional<Issue> Tracker::find(std::uint64_t id) const { return tables_->issues.get(id).value(); }

std::optional<Issue> Tracker::change(std::uint64_t id, const Edit& edit) {
    return tables_->issues.update_and_get(id, [&](Issue& issue) { apply_edit(edit, issue); }).value();
}

std::optional<Issue> Tracker::vote(std::uint64_t id) {
    return tables_->issues.update_and_get(id, [](Issue& issue) { ++issue.votes; }).value();
}

std::optional<Issue> Tracker::remove(std::uint64_t id) { return tables_->issues.take(id).value(); }

Page Tracker::list(const Search& search) const {
    const auto page_of = [&](auto query) {
        const std::uint64_t total = query.count().value();
        auto page = query.after(kvilt::PageToken(search.after)).limit(search.limit).page().value();
        return Page{std::move(page.rows), page.next.text(), total};
    };
    const Issues& issues = tables_->issues;
    if (!search.label.empty()) return page_of(issues.by<&Issue::labels>(search.label).reverse());
    const std::vector<std::string> words = split_words(search.word);
    if (!words.empty()) return page_of(issues.by<title_words>().prefix(words[0]));
    return page_of(issues.query().reverse());
}

std::uint64_t Tracker::verify() const { return tables_->issues.verify().value(); }

std::uint64_t Tracker::back_up() {
    kvilt::Backups backups(tables_->backups);
    const std::uint64_t number = backups.add(tables_->db).value().number;
    backups.keep_last(10).value();
    return number;
}

std::string Tracker::metrics() const { return kvilt::metrics_of(tables_->db).prometheus(); }

std::function<Updates(int)> Tracker::follow(const std::string& position) {
    auto subscribed = kvilt::subscribe(tables_->db, from_hex(position)).value();
    const auto feed = std::make_shared<decltype(subscribed)>(std::move(subscribed));
    return [this, feed](int wait_ms) {
        std::vector<Update> updates;
        const auto add = [&](auto key, const std::optional<Issue>& issue) { updates.push_back({get<0>(key), issue}); };
        if (const auto commit = feed->next(std::chrono::milliseconds(wait_ms)).value())
            tables_->issues.visit_changes(*commit, add).value();
        return Updates{std::move(updates), to_hex(feed->position())};
    };
}
