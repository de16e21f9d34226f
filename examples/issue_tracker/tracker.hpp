// The issue tracker's data and operations. No kvilt header is included here, so only tracker.cpp compiles the table.
#pragma once

#include <cstdint>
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

// Thread-safe. Errors are thrown as kvilt::Exception, and an empty optional means that there is no such issue.
class Tracker {
public:
    explicit Tracker(const std::string& directory);
    ~Tracker();

    Issue create(const Edit& edit);
    std::optional<Issue> find(std::uint64_t id) const;
    std::optional<Issue> change(std::uint64_t id, const Edit& edit);
    std::optional<Issue> vote(std::uint64_t id);
    std::optional<Issue> remove(std::uint64_t id);
    Page list(const Search& search) const;
    std::uint64_t verify() const;

private:
    struct Tables;
    std::unique_ptr<Tables> tables_;
};
