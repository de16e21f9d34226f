// The issue tracker's data and operations. No kvilt header is included here, so only tracker.cpp compiles the table.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

struct Issue {
    std::uint64_t id = 0;
    std::string title{};
    std::vector<std::string> labels{};
    bool open = true;
    std::uint32_t votes = 0;
};

// The fields that a request sets.
struct Edit {
    std::optional<std::string> title{};
    std::optional<std::vector<std::string>> labels{};
    std::optional<bool> open{};
};

// Selects the issues with a label, or with a title word that starts with `word`, or all issues if both are empty.
struct Search {
    std::string label{};
    std::string word{};
    std::string after{}; // the `next` token of the previous page
    std::size_t limit = 20;
};

struct Page {
    std::vector<Issue> issues{};
    std::string next{};
    std::uint64_t total = 0; // on all pages
};

// The new state of an issue, which is empty if the issue was deleted.
struct Update {
    std::uint64_t id = 0;
    std::optional<Issue> issue{};
};

struct Updates {
    std::vector<Update> updates{};
    std::string position{}; // in hexadecimal; pass it to follow() to resume after these updates
};

// Thread-safe. Errors are thrown as kvilt::Exception, and an empty optional means that there is no such issue.
class Tracker {
public:
    Tracker(const std::string& where, const std::string& backups);
    ~Tracker();

    Issue create(const Edit& edit);
    std::optional<Issue> find(std::uint64_t id) const;
    std::optional<Issue> change(std::uint64_t id, const Edit& edit);
    std::optional<Issue> vote(std::uint64_t id);
    std::optional<Issue> remove(std::uint64_t id);
    Page list(const Search& search) const;
    std::uint64_t verify() const;

    // Adds a backup while requests continue, and returns its number.
    std::uint64_t back_up();
    std::string metrics() const;
    // Each call of the result returns the updates of the next commit after `position`, or after now if that is empty.
    // It waits for up to `wait_ms`.
    std::function<Updates(int wait_ms)> follow(const std::string& position);

private:
    struct Tables;
    std::unique_ptr<Tables> tables_;
};
