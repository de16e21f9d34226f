// kvilt_stress: many threads use every feature of a Database, while their process is killed again and again.
// docs/design/stress.md
#include "postgres_table.hpp"
#include "supervisor.hpp"
#include <algorithm>
#include <filesystem>
#include <optional>

namespace stress {
namespace {

constexpr const char* usage = "usage: kvilt_stress [--store disk|mirrored|postgres] [--seed N] [--seconds N]\n"
                              "                    [--patience SECONDS] [--plant torn_batch|lost_update|lost_wal]";
constexpr int skipped = 77;

struct Arguments {
    StoreKind store = StoreKind::disk;
    Bug bug = Bug::none;
    unsigned long long seed = 1;
    std::chrono::seconds duration = 10s, patience = 180s;
};

[[noreturn]] void refuse(std::string_view word) {
    throw std::invalid_argument(std::string("unexpected argument \"").append(word) + "\"\n" + usage);
}

template <class Enum>
Enum parse_choice(std::string_view text, std::initializer_list<std::string_view> names) {
    const auto found = std::ranges::find(names, text);
    if (found == names.end()) refuse(text);
    return static_cast<Enum>(found - names.begin());
}

unsigned long long parse_number(const std::string& text) {
    if (text.empty() || text.find_first_not_of("0123456789") != std::string::npos) refuse(text);
    return std::stoull(text);
}

Arguments parse(int argc, char** argv) {
    Arguments arguments;
    if (const char* const seed = std::getenv("KVILT_SEED")) arguments.seed = parse_number(seed);
    for (int n = 1; n < argc; n += 2) {
        const std::string name = argv[n], value = n + 1 < argc ? argv[n + 1] : "";
        if (name == "--store")
            arguments.store = parse_choice<StoreKind>(value, {"disk", "mirrored", "postgres"});
        else if (name == "--plant")
            arguments.bug = parse_choice<Bug>(value, {"none", "torn_batch", "lost_update", "lost_wal"});
        else if (name == "--seed")
            arguments.seed = parse_number(value);
        else if (name == "--seconds")
            arguments.duration = std::chrono::seconds(parse_number(value));
        else if (name == "--patience")
            arguments.patience = std::chrono::seconds(parse_number(value));
        else
            refuse(name);
    }
    return arguments;
}

int run(const Arguments& arguments) {
    std::optional<PostgresTable> postgres;
    if (arguments.store == StoreKind::postgres) {
        if (!PostgresTable::is_available()) return std::puts("skipped: PostgreSQL is not available"), skipped;
        postgres.emplace();
    }
    std::string directory = std::filesystem::temp_directory_path() / "kvilt-stress-XXXXXX";
    require(::mkdtemp(directory.data()) != nullptr, "cannot create " + directory);
    std::printf("seed %llu, files in %s\n", arguments.seed, directory.c_str());
    std::fflush(stdout);

    Shared& shared = map_shared(directory);
    shared.store = arguments.store;
    shared.bug = arguments.bug;
    Supervisor supervisor(shared, directory, arguments.seed, arguments.patience);
    try {
        const auto end = Clock::now() + arguments.duration;
        for (bool killed = false; !killed || Clock::now() < end;) { // however slow the machine is
            if (supervisor.run_life()) killed = true;
            if (postgres) postgres->end_sessions();
        }
        // A mirror's transient errors are tolerated, but must not be all that a run has seen.
        for (const auto limit = Clock::now() + arguments.patience; supervisor.count_of("put") == 0;) {
            require(Clock::now() < limit, "no put has succeeded");
            supervisor.run_life();
            if (postgres) postgres->end_sessions();
        }
        supervisor.run_last_life();
    } catch (const std::exception& failure) {
        supervisor.print_counts();
        std::printf("FAILED in life %u (%s)\n%s\n", shared.life, shared.options, failure.what());
        if (arguments.bug != Bug::none) std::filesystem::remove_all(directory);
        return 1;
    }
    supervisor.print_counts();
    std::printf("passed %u lives\n", shared.life);
    if (postgres) postgres->drop();
    std::filesystem::remove_all(directory);
    return 0;
}

} // namespace
} // namespace stress

int main(int argc, char** argv) try {
    if (argc != 3 || std::string_view(argv[1]) != "--child") return stress::run(stress::parse(argc, argv));
    stress::run_child(argv[2]);
    return 0;
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 2;
}
