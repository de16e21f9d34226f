// The kvilt command-line tool, which inspects and maintains a store without the application that wrote it.
// docs/reference/tool.md
#include <kvilt/version.hpp>

#include "commands.hpp"
#include "frozen_files.hpp"
#include <CLI/CLI.hpp>
#include <functional>
#include <iostream>

namespace {

constexpr int failed = 1;
constexpr int misused = 2;

std::string positive(const std::string& text) {
    const bool digits = text.find_first_not_of("0123456789") == text.npos && text.find_first_not_of('0') != text.npos;
    return digits ? "" : "it must be a number above 0, and not " + text;
}

std::string at_most_1_gib(const std::string& text) {
    const bool valid = text == "0" || (positive(text).empty() && text.size() <= 10 && std::stoull(text) <= 1u << 30);
    return valid ? "" : "it must be a number up to 1073741824, and not " + text;
}

std::string not_empty(const std::string& text) { return text.empty() ? "it is an empty string" : ""; }

// Defines the commands and holds their parsed arguments.
class CommandLine {
public:
    CLI::App app{"Shows what is in a store of kvilt.", "kvilt"};
    std::function<kvilt::Result<void>()> chosen{};

    CommandLine() {
        app.require_subcommand(1);
        app.set_version_flag("--version", std::to_string(KVILT_VERSION_MAJOR) + "." +
                                              std::to_string(KVILT_VERSION_MINOR) + "." +
                                              std::to_string(KVILT_VERSION_PATCH));
        add_readers();
        in_collection(add("import", "Writes the rows of the standard input, which has them as scan prints them",
                          [this] { return tool::import_rows(store_, collection_); }));
        add("copy", "Copies a store to an empty one; each is a directory, etcd://HOST:PORT/PREFIX or redis://...",
            [this] { return tool::copy(store_, to_); })
            ->add_option("TO", to_, "The empty store")
            ->required()
            ->check(not_empty);
        add("compact", "Removes what was erased or overwritten", [this] { return tool::compact(store_); });
        add_backups();
        add_salvage();
        add_bench();
    }

private:
    CLI::App* add(const char* name, const char* purpose, std::function<kvilt::Result<void>()> act) {
        CLI::App* const added = app.add_subcommand(name, purpose);
        added->add_option("STORE", store_, "The directory of the store")->required()->check(not_empty);
        added->callback([this, act = std::move(act)] { chosen = act; });
        return added;
    }

    CLI::App* in_collection(CLI::App* to) {
        to->add_option("COLLECTION", collection_, "The name of a map or table, or - for the other keys of the store")
            ->required();
        return to;
    }

    void add_readers() {
        add("info", "What the store consists of", [this] { return tool::info(store_); });
        add("ls", "The maps and tables, with the types of their rows", [this] { return tool::list(store_); });
        in_collection(add("get", "One row, as JSON", [this] { return tool::get(store_, collection_, key_); }))
            ->add_option("KEY", key_, "As it is if it is one string; else as JSON, such as 7 or '[\"ann\",7]'")
            ->required();
        in_collection(add("scan", "All rows in the order of their keys, a line of JSON for each", [this] {
            return tool::scan(store_, collection_, rows_max_);
        }))->add_option("--limit", rows_max_, "How many rows at most");
        add("verify", "Reads all files and checks them", [this] { return tool::verify(store_); });
        add("stats", "How many rows and bytes each map and table has", [this] { return tool::stats(store_); });
    }

    void add_backups() {
        const auto in_backups = [this](CLI::App* to) {
            to->add_option("BACKUPS", backups_, "The directory of the backups")->required()->check(not_empty);
            return to;
        };
        in_backups(add("backup", "Adds a backup of the store, which shares with earlier ones what has not changed",
                       [this] { return tool::back_up(store_, backups_, keep_); }))
            ->add_option("--keep", keep_, "How many backups stay: older ones are removed")
            ->check(positive);
        in_backups(add("restore", "Copies a backup to a new store, and verifies it",
                       [this] { return tool::restore(store_, backups_, number_); }))
            ->add_option("--number", number_, "Which backup; without it, the newest")
            ->check(positive);
        CLI::App* const list = in_backups(app.add_subcommand("backups", "Lists the backups in a directory"));
        list->add_flag("--verify", verified_, "Also reads all their files and checks them");
        list->callback([this] { chosen = [this] { return tool::list_backups(backups_, verified_); }; });
    }

    void add_salvage() {
        CLI::App* const salvage = add("salvage", "Copies what is readable of a damaged store, and says what is lost",
                                      [this] { return tool::salvage(store_, to_, salvage_); });
        salvage->add_option("TO", to_, "A new directory")->required()->check(not_empty);
        salvage->add_option("--older-copy", salvage_.older_copy,
                            "A restored backup, for the list of maps and tables if that is lost");
        salvage->add_flag("--no-tables", salvage_.without_tables, "If the manifest is lost: the store has table::None")
            ->excludes(salvage->add_flag("--no-log", salvage_.without_log,
                                         "If the manifest is lost: the store has log::None"));
    }

    void add_bench() {
        CLI::App* const bench = app.add_subcommand("bench", "Measures how fast a store is on a disk");
        bench->add_option("DIRECTORY", store_, "Where to make a temporary store; without it, here");
        bench->add_option("--rows", rows_, "How many rows it has")->check(positive);
        bench->add_option("--value-bytes", value_bytes_, "How long the value of each is")->check(at_most_1_gib);
        bench->callback(
            [this] { chosen = [this] { return tool::bench(store_.empty() ? "." : store_, rows_, value_bytes_); }; });
    }

    std::string store_{};
    std::string to_{};
    std::string collection_{};
    std::string key_{};
    std::string backups_{};
    std::uint64_t rows_max_ = ~std::uint64_t{0};
    std::uint64_t number_ = 0;
    std::size_t keep_ = 0;
    std::uint64_t rows_ = 1'000'000;
    std::size_t value_bytes_ = 100;
    bool verified_ = false;
    tool::SalvageChoices salvage_{};
};

int run(int count, char** words) {
    CommandLine typed;
    try {
        typed.app.parse(count, words);
    } catch (const CLI::Success& asked) { // --help or --version
        return typed.app.exit(asked);
    } catch (const CLI::ParseError& error) {
        const bool unknown = typed.app.get_subcommands().empty() && count > 1 && words[1][0] != '-';
        std::cerr << "kvilt: " << (unknown ? std::string("there is no command ") + words[1] : error.what())
                  << "; see kvilt --help\n";
        return misused;
    }
    const kvilt::Result<void> done = typed.chosen();
    std::cout.flush();
    if (done && std::cout) return 0;
    std::cerr << "kvilt: "
              << (done ? "the output cannot be written" : tool::FrozenFiles::with_real_paths(done.error().reason()))
              << '\n';
    return failed;
}

} // namespace

int main(int count, char** words) {
    try {
        return run(count, words);
    } catch (const std::exception& error) {
        std::cerr << "kvilt: " << error.what() << '\n';
        return failed;
    }
}
