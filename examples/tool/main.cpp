// The kvilt command-line tool, which inspects and maintains a store without the application that wrote it.
// See docs/reference/tool.md for the commands.
#include <kvilt/version.hpp>

#include "commands.hpp"
#include "system.hpp"
#include <CLI/CLI.hpp>
#include <functional>
#include <iostream>

namespace {

constexpr int failed = 1;
constexpr int misused = 2;

std::string positive(const std::string& text) {
    const bool digits = text.find_first_not_of("0123456789") == text.npos && text.find_first_not_of('0') != text.npos;
    return digits ? "" : "expected a positive integer, got " + text;
}

std::string at_most_1_gib(const std::string& text) {
    const bool valid = text == "0" || (positive(text).empty() && text.size() <= 10 && std::stoull(text) <= 1u << 30);
    return valid ? "" : "expected an integer from 0 to 1073741824, got " + text;
}

std::string not_empty(const std::string& text) { return text.empty() ? "must not be empty" : ""; }

// Defines the commands and holds their parsed arguments.
class CommandLine {
public:
    CLI::App app{"Inspect and maintain a kvilt store.", "kvilt"};
    std::function<kvilt::Result<void>()> chosen{};

    CommandLine() {
        app.require_subcommand(1);
        app.allow_windows_style_options(false); // they would swallow keys and paths that start with a slash
        app.set_version_flag("--version", std::to_string(KVILT_VERSION_MAJOR) + "." +
                                              std::to_string(KVILT_VERSION_MINOR) + "." +
                                              std::to_string(KVILT_VERSION_PATCH));
        add_readers();
        add_editors();
        add_export_and_import();
        add("copy", "Copy a store; either side can be a directory, etcd://HOST:PORT/PREFIX or redis://...",
            [this] { return tool::copy(store_, to_); })
            ->add_option("TO", to_, "The destination store, which must be new or empty")
            ->required()
            ->check(not_empty);
        add("compact", "Reclaim the space of erased, overwritten and expired entries",
            [this] { return tool::compact(store_); });
        add_backups();
        add_salvage();
        add_bench();
    }

private:
    CLI::App* add(const char* name, const char* purpose, std::function<kvilt::Result<void>()> act) {
        CLI::App* const added = app.add_subcommand(name, purpose);
        added->add_option("STORE", store_, "The store's directory")->required()->check(not_empty);
        added->callback([this, act = std::move(act)] { chosen = act; });
        return added;
    }

    CLI::App* add_reader(const char* name, const char* purpose, std::function<kvilt::Result<void>()> act) {
        CLI::App* const added = add(name, purpose, std::move(act));
        added->add_option("--node", nodes_, "The directory of a ring's node outside STORE; repeat for each")
            ->allow_extra_args(false)
            ->check(not_empty);
        added->add_flag("--allow-stale", allow_stale_, "Read a ring even if acknowledged writes may be missing");
        return added;
    }
    tool::Source source() const { return {store_, nodes_, allow_stale_}; }

    CLI::App* in_collection(CLI::App* to) {
        to->add_option("COLLECTION", selection_.collection, "The name of a map or table, or - for the store's raw keys")
            ->required();
        return to;
    }

    CLI::App* with_key(CLI::App* to) {
        in_collection(to)
            ->add_option("KEY", selection_.key, "A plain string or time, or JSON such as 7 or '[\"ann\",7]'")
            ->required();
        to->add_option("--by", selection_.by, "Look up KEY in the index that starts with these fields, as in city,age")
            ->check(not_empty);
        to->add_flag("--json", selection_.is_json, "Read strings and times in the arguments as JSON too");
        return to;
    }

    CLI::App* with_write_choices(CLI::App* to) {
        to->add_flag("--rebuild-indexes", write_.rebuild_indexes,
                     "Leave indexes that the tool cannot compute for your program to rebuild");
        to->add_flag("--unchecked", write_.unchecked, "Accept values that only your program can validate");
        return to;
    }

    void add_editors() {
        const auto run_set = [this] { return tool::set_fields(store_, selection_, assignments_, write_); };
        with_write_choices(with_key(add("set", "Change fields of one row, and print the result", run_set)))
            ->add_option("CHANGES", assignments_, "FIELD=VALUE, as in address.city=Oslo, or value.cents=5 for a map")
            ->required();
        with_key(add("erase", "Erase one row, and print it", [this] { return tool::erase_row(store_, selection_); }));
    }

    void add_readers() {
        add_reader("info", "Show the store's size and on-disk formats", [this] { return tool::info(source()); });
        add_reader("ls", "List the maps and tables with their schemas", [this] { return tool::list(source()); });
        with_key(add_reader("get", "Print the rows with a primary key or an indexed value as JSON",
                            [this] { return tool::get(source(), selection_); }));
        in_collection(add_reader("scan", "Print all rows in key order, one line of JSON each", [this] {
            return tool::scan(source(), selection_.collection, rows_max_);
        }))->add_option("--limit", rows_max_, "The maximum number of rows to print");
        add_reader("verify", "Check all files, rows and indexes for corruption",
                   [this] { return tool::verify(source()); });
        add_reader("stats", "Show the row count and size of each map and table",
                   [this] { return tool::stats(source()); });
    }

    void add_export_and_import() {
        add_reader("export", "Write the whole store to standard output",
                   [this] { return tool::export_store(source()); });
        const auto run_import = [this] {
            const bool names_collection = app.get_subcommand("import")->count("COLLECTION") != 0;
            return names_collection ? tool::import_rows(store_, selection_.collection, write_)
                                    : tool::import_store(store_);
        };
        with_write_choices(add("import",
                               "Read standard input: an export to create a store, or the output of scan to add rows",
                               run_import))
            ->add_option("COLLECTION", selection_.collection,
                         "The map or table to add rows to, or - for the store's raw keys");
    }

    void add_backups() {
        const auto in_backups = [this](CLI::App* to) {
            to->add_option("BACKUPS", backups_, "The backup directory")->required()->check(not_empty);
            return to;
        };
        in_backups(
            add("backup", "Create an incremental backup", [this] { return tool::back_up(store_, backups_, keep_); }))
            ->add_option("--keep", keep_, "Keep this many backups and delete the older ones")
            ->check(positive);
        in_backups(add("restore", "Restore a backup to a new directory and verify it",
                       [this] { return tool::restore(store_, backups_, number_); }))
            ->add_option("--number", number_, "The backup to restore (default: the newest)")
            ->check(positive);
        CLI::App* const list = in_backups(app.add_subcommand("backups", "List the backups in a directory"));
        list->add_flag("--verify", verified_, "Also check every backup for corruption");
        list->callback([this] { chosen = [this] { return tool::list_backups(backups_, verified_); }; });
    }

    void add_salvage() {
        CLI::App* const salvage = add("salvage", "Copy the readable data from a corrupt store and report any losses",
                                      [this] { return tool::salvage(store_, to_, salvage_); });
        salvage->add_option("TO", to_, "A new directory for the salvaged store")->required()->check(not_empty);
        salvage->add_option("--older-copy", salvage_.older_copy,
                            "A restored backup to use if the catalogue of maps and tables is lost");
        salvage->add_flag("--abandon-lost-collections", salvage_.abandon_lost_collections,
                          "Let maps and tables whose catalogue entries are lost open as empty ones");
        salvage->add_flag("--no-tables", salvage_.without_tables, "If the manifest is lost, assume table::None")
            ->excludes(
                salvage->add_flag("--no-log", salvage_.without_log, "If the manifest is lost, assume log::None"));
    }

    void add_bench() {
        CLI::App* const bench = app.add_subcommand("bench", "Measure read and write throughput on a disk");
        bench->add_option("DIRECTORY", store_, "Where to create the temporary store (default: the current directory)");
        bench->add_option("--rows", rows_, "The number of rows to write")->check(positive);
        bench->add_option("--value-bytes", value_bytes_, "The size of each value in bytes")->check(at_most_1_gib);
        bench->callback(
            [this] { chosen = [this] { return tool::bench(store_.empty() ? "." : store_, rows_, value_bytes_); }; });
    }

    std::string store_{};
    std::vector<std::string> nodes_{};
    bool allow_stale_ = false;
    std::string to_{};
    tool::Selection selection_{};
    std::vector<std::string> assignments_{};
    tool::WriteChoices write_{};
    std::string backups_{};
    std::uint64_t rows_max_ = ~std::uint64_t{0};
    std::uint64_t number_ = 0;
    std::size_t keep_ = 0;
    std::uint64_t rows_ = 1'000'000;
    std::size_t value_bytes_ = 100;
    bool verified_ = false;
    tool::SalvageChoices salvage_{};
};

int run(const std::vector<std::string>& words) {
    CommandLine typed;
    try {
        typed.app.parse(std::vector<std::string>(words.rbegin(), words.rend() - 1));
    } catch (const CLI::Success& asked) { // --help or --version
        return typed.app.exit(asked);
    } catch (const CLI::ParseError& error) {
        const bool unknown = typed.app.get_subcommands().empty() && words.size() > 1 && !words[1].starts_with('-');
        std::cerr << "kvilt: " << (unknown ? "unknown command: " + words[1] : error.what()) << "; see kvilt --help\n";
        return misused;
    }
    const kvilt::Result<void> done = typed.chosen();
    std::cout.flush();
    if (done && std::cout) return 0;
    std::cerr << "kvilt: " << (done ? "cannot write to standard output" : done.error().reason()) << '\n';
    return failed;
}

} // namespace

int main(int count, char** words) {
    try {
        tool::use_binary_streams();
        return run(tool::arguments_of(count, words));
    } catch (const std::exception& error) {
        std::cerr << "kvilt: " << error.what() << '\n';
        return failed;
    }
}
