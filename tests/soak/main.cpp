// kvilt_soak checks what an old, large, busy store costs. See docs/design/soak.md.
#include "child.hpp"
#include "plot.hpp"
#include "server.hpp"
#include "table.hpp"
#include <chrono>
#include <fnmatch.h>

namespace soak {
namespace {

constexpr const char* usage = "usage: kvilt_soak [--long] [--size N] [--age N] [--plot DIRECTORY] [--list] [CELL...]\n"
                              "CELL is a pattern such as 'mirrored*', or any store[+variant]/workload[/event].";

struct Arguments {
    int size = 1, age = 1;
    bool lists = false;
    std::string plots;
    std::vector<std::string> cells;

    // Returns the number of words that it has used.
    int parse(const std::string& word, const std::string& value) {
        if (word == "--size" || word == "--age") {
            int& factor = word == "--size" ? size : age;
            factor = std::atoi(value.c_str());
            if (factor < 1) throw std::runtime_error(word + " needs a positive number");
            return 2;
        }
        if (word == "--plot") {
            if (value.empty()) throw std::runtime_error("--plot needs a directory");
            plots = value;
            return 2;
        }
        if (word == "--long")
            size = 4, age = 2;
        else if (word == "--list")
            lists = true;
        else
            select(word);
        return 1;
    }

    void select(const std::string& pattern) {
        if (is_valid_cell(pattern)) return cells.push_back(pattern);
        const std::size_t before = cells.size();
        for (const std::string_view name : cell_names)
            if (::fnmatch(pattern.c_str(), name.data(), 0) == 0) cells.emplace_back(name);
        if (cells.size() == before) throw std::runtime_error("there is no cell or option " + pattern + "\n" + usage);
    }
};

bool is_available(const Cell& cell) {
#ifndef KVILT_WITH_LZ4
    if (cell.has("lz4")) return false;
#endif
    return !cell.has("postgres") || !empty_database().empty();
}

// Prefers a file system in memory, which is faster.
std::string make_directory(const Cell& cell) {
    std::error_code error;
    const auto room = static_cast<double>(std::filesystem::space("/dev/shm", error).available);
    const bool in_memory = std::getenv("TMPDIR") == nullptr && !error && room > 1024 * mib * cell.size;
    std::string path = (in_memory ? "/dev/shm" : std::filesystem::temp_directory_path()) / "kvilt_soak.XXXXXX";
    if (::mkdtemp(path.data()) == nullptr) throw std::runtime_error("cannot create " + path);
    std::filesystem::create_directory(path + "/store");
    return path;
}

Trace trace_of(const Cell& cell, int factor) {
    const std::string place = cell.has("postgres") ? empty_database() : make_directory(cell);
    const auto patience_seconds = static_cast<unsigned>(90 + 30 * cell.size * cell.age);
    Trace trace = trace_in_child(patience_seconds, [&](const Recorder& record) { live(cell, factor, place, record); });
    if (!cell.has("postgres")) std::filesystem::remove_all(place);
    return trace;
}

int run(const Arguments& arguments) {
    const KnownFailures known(std::ifstream(KVILT_SOAK_KNOWN_FAILURES),
                              arguments.size * arguments.age == 1 ? "short" : "long");
    std::map<Verdict, int> totals;
    print_heading();
    for (const std::string& cell_name : arguments.cells) {
        const Cell cell{cell_name, arguments.size, arguments.age};
        if (!is_available(cell)) {
            std::printf("%-32s skipped: its library or server is missing\n", cell.name.c_str());
            continue;
        }
        const auto start = std::chrono::steady_clock::now();
        const Trace small = trace_of(cell, 1), large = trace_of(cell, size_factor);
        Checks checks = Laws::judge(cell, small, large);
        print_row(cell, large, checks, std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count());
        for (const auto& [name, verdict] : known.compare(cell.name, checks)) {
            print_verdict(name, checks[name], verdict);
            ++totals[verdict];
            if (verdict == Verdict::new_failure && name.starts_with("service"))
                std::printf("%s%s", small.messages.c_str(), large.messages.c_str());
        }
        if (!arguments.plots.empty()) write_plot(arguments.plots, cell, small, large);
    }
    std::printf("%d new failures, %d known failures, %d to remove from known_failures.txt\n",
                totals[Verdict::new_failure], totals[Verdict::known], totals[Verdict::fixed]);
    return totals[Verdict::new_failure] == 0 ? 0 : 1;
}

} // namespace
} // namespace soak

int main(int argc, char** argv) try {
    soak::Arguments arguments;
    for (int at = 1; at < argc;) at += arguments.parse(argv[at], at + 1 < argc ? argv[at + 1] : "");
    if (arguments.cells.empty()) arguments.select("*");
    if (!arguments.lists) return soak::run(arguments);
    for (const std::string& name : arguments.cells) std::puts(name.c_str());
    return 0;
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 2;
}
