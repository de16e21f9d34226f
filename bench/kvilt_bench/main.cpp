// Compares kvilt with other embedded stores on the usual workloads.
#include "../measuring.hpp"
#include "limits.hpp"
#include "results.hpp"
#include "run.hpp"
#include "workload.hpp"
#include <algorithm>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <unistd.h>

namespace {

using namespace bench;

// The workloads that run in one process, in order, for the engines that support them.
struct Sequence {
    std::vector<const Workload*> asked{};
    const Workload* fill = nullptr; // fills the store before them

    std::vector<std::string> for_engine(const Description& engine) const {
        std::vector<std::string> names;
        for (const Workload* workload : asked)
            if (workload->suits(engine)) names.push_back(workload->name);
        if (!names.empty() && names.front() != fill->name) names.insert(names.begin(), fill->name);
        return names;
    }
    bool shows(const Measurements& row) const {
        return std::ranges::any_of(asked, [&](const Workload* workload) {
            return row.workload == workload->name || row.workload == workload->name + std::string(writer_suffix);
        });
    }
};

std::vector<Sequence> sequences(const Options& options) {
    std::vector<Sequence> all;
    const Workload* fill = nullptr;
    bool begun = false;
    for (const Workload& workload : workloads()) {
        if (fill == nullptr || workload.sequence != fill->sequence) {
            fill = &workload;
            begun = false;
        }
        const bool named = std::ranges::find(options.workloads, workload.name) != options.workloads.end();
        if (!named && (workload.is(Trait::by_name) || !options.workloads.empty())) continue;
        if (!begun) all.push_back({.fill = fill});
        begun = true;
        all.back().asked.push_back(&workload);
    }
    return all;
}

const Candidate* named(const std::vector<Candidate>& candidates, const std::string& name) {
    const auto found = std::ranges::find_if(
        candidates, [&](const Candidate& candidate) { return candidate.description.name == name; });
    return found == candidates.end() ? nullptr : &*found;
}

const Candidate& named_in(const char* option, const std::vector<Candidate>& candidates, const std::string& name) {
    if (const Candidate* const engine = named(candidates, name)) return *engine;
    throw Usage(option + (": unknown engine \"" + name) + "\"; --list shows the engines that CMake has found");
}

// Adds a copy of each of kvilt's compositions that runs in the program named by --baseline.
void add_baselines(std::vector<Candidate>& candidates, const std::string& program) {
    if (::access(program.c_str(), X_OK) != 0) throw Usage("--baseline: \"" + program + "\" is not a program");
    for (Candidate copy : std::vector(candidates)) {
        if (!copy.description.ours) continue;
        copy.description.name += baseline_suffix;
        copy.description.version = "kvilt (baseline)";
        copy.description.by_name = true;
        candidates.push_back(std::move(copy));
    }
}

// Returns each of kvilt's compositions in `engines`, followed by its baseline. Other engines are left out.
std::vector<const Candidate*> paired_with_baselines(const std::vector<const Candidate*>& engines,
                                                    const std::vector<Candidate>& candidates) {
    std::vector<const Candidate*> pairs;
    for (const Candidate* engine : engines)
        if (const Candidate* baseline = named(candidates, engine->description.name + std::string(baseline_suffix)))
            pairs.insert(pairs.end(), {engine, baseline});
    if (pairs.empty()) throw Usage("--time-slice-ms needs at least one of kvilt's compositions in --engines");
    return pairs;
}

std::vector<const Candidate*> chosen(const std::vector<Candidate>& candidates, const Options& options) {
    std::vector<const Candidate*> engines;
    for (const Candidate& candidate : candidates)
        if (options.engines.empty() && !candidate.description.by_name) engines.push_back(&candidate);
    for (const std::string& name : options.engines) engines.push_back(&named_in("--engines", candidates, name));
    for (const std::string& name : options.once) static_cast<void>(named_in("--once", candidates, name));
    return options.time_slice_ms == 0 ? engines : paired_with_baselines(engines, candidates);
}

// Shows the progress on a terminal; otherwise prints a line for each run.
class Progress {
public:
    explicit Progress(std::size_t runs) : runs_(runs) {}
    ~Progress() {
        if (terminal_) std::fputs("\r\033[K", stderr);
    }

    void run_begins(std::size_t round, const std::string& engine) {
        what_ = "round " + std::to_string(round + 1) + ", " + engine;
        ++begun_;
        if (!terminal_) std::fprintf(stderr, "%zu of %zu: %s\n", begun_, runs_, what_.c_str());
    }
    void workload_begins(const std::string& name) const {
        if (!terminal_) return;
        constexpr std::size_t width = 30;
        const std::size_t full = (begun_ - 1) * width / runs_;
        std::fprintf(stderr, "\r\033[K[%s%s] %zu/%zu %s: %s", std::string(full, '#').c_str(),
                     std::string(width - full, '.').c_str(), begun_, runs_, what_.c_str(), name.c_str());
    }

private:
    const bool terminal_ = ::isatty(STDERR_FILENO) == 1;
    std::size_t runs_;
    std::size_t begun_ = 0;
    std::string what_{};
};

// Returns the options of the child process that runs `sequence` on `engine`.
Options options_of_run(const Description& engine, const Sequence& sequence, Options options) {
    options.run_engine = engine.name;
    if (engine.name.ends_with(baseline_suffix)) {
        options.run_engine.resize(engine.name.size() - baseline_suffix.size());
        options.run_program = options.baseline;
    }
    options.run_workloads = sequence.for_engine(engine);
    return options;
}

void record(const RunOutcome& outcome, const Description& engine, const Sequence& sequence, Results& results) {
    for (const Measurements& row : outcome.rows)
        if (sequence.shows(row)) results.of(engine, row.workload).rounds.push_back(row);
    if (outcome.failure.empty()) return;
    for (const std::string& name : sequence.for_engine(engine)) {
        const bool there = std::ranges::find(outcome.rows, name, &Measurements::workload) != outcome.rows.end();
        if (!there && sequence.shows({.workload = name})) results.of(engine, name).failure = outcome.failure;
    }
}

// Runs one sequence of workloads on one engine, and records the results.
void run(const Description& engine, const Sequence& sequence, const Options& options, Results& results,
         const Progress& progress) {
    const auto begins = [&](const std::string& name) { progress.workload_begins(name); };
    record(run_in_child_process(options_of_run(engine, sequence, options), begins), engine, sequence, results);
}

// Like run(), for two engines that alternate in time slices.
void run_together(const Description& first, const Description& second, const Sequence& sequence, const Options& options,
                  Results& results) {
    std::vector runs{options_of_run(first, sequence, options), options_of_run(second, sequence, options)};
    runs[0].run_directory += "1";
    runs[1].run_directory += "2";
    const std::vector<RunOutcome> outcomes = run_in_time_slices(runs);
    record(outcomes[0], first, sequence, results);
    record(outcomes[1], second, sequence, results);
}

Results run_all(const std::vector<const Candidate*>& engines, const Options& options) {
    const std::vector<Sequence> all = sequences(options);
    const TemporaryDirectory directory(options.directory);
    Options each = options;
    each.csv = each.json = {};
    each.run_directory = directory.path() + "/run";
    Results results;
    for (const Sequence& sequence : all) // so that the rows of a table have the order of the engines
        for (const Candidate* engine : engines)
            for (const std::string& name : sequence.for_engine(engine->description))
                for (const std::string& row : {name, name + writer_suffix})
                    if (sequence.shows({.workload = row})) results.of(engine->description, row);
    const auto rounds_of = [&](const Candidate* engine) -> std::size_t {
        if (std::ranges::find(options.once, engine->description.name) != options.once.end()) return 1;
        return std::max(options.rounds, engine->description.ours ? options.kvilt_rounds : 0);
    };
    std::size_t turns = 0;
    for (const Candidate* engine : engines) turns += rounds_of(engine);
    Progress progress(all.size() * turns);
    for (std::size_t round = 0; round < std::max(options.rounds, options.kvilt_rounds); ++round)
        for (const Sequence& sequence : all)
            for (std::size_t turn = 0; turn < engines.size(); ++turn) {
                // A run is affected by the memory and files that the previous run has freed. Every second round
                // therefore runs backwards, and every pair of rounds begins with another engine.
                const std::size_t place = round % 2 == 0 ? turn : engines.size() - 1 - turn;
                const std::size_t index = (round / 2 + place) % engines.size();
                const Description& engine = engines[index]->description;
                if (round >= rounds_of(engines[index])) continue;
                progress.run_begins(round, engine.name);
                if (sequence.for_engine(engine).empty()) continue;
                if (options.time_slice_ms == 0)
                    run(engine, sequence, each, results, progress);
                else if (index % 2 == round % 2) // each of a pair gets the first slice in every second round
                    run_together(engine, engines[index ^ 1]->description, sequence, each, results);
            }
    return results;
}

void write(const std::string& path, const std::string& text) {
    if (path.empty()) return;
    std::ofstream file(path);
    file << text << std::flush;
    if (!file) throw std::runtime_error(path + " cannot be written");
}

int compare(const std::vector<Candidate>& candidates, const Options& options, const std::vector<std::string>& words) {
    const std::vector<const Candidate*> engines = chosen(candidates, options);
    for (const std::string& path : {options.csv, options.json})
        write(path, ""); // report a path that cannot be written now, and not after hours
    if (!options.memory_group.empty()) limit_memory_group(options.memory_group, options.memory_bytes_max);
    const RunDescription around = describe_run(words);
    std::printf("%zu entries of %zu-byte keys and %zu-byte values%s, medians of %zu rounds, %s\n%s\n", options.entries,
                key_bytes, options.value_bytes, options.compressed ? ", half compressible" : "", options.rounds,
                around.date.c_str(), around.machine.c_str());
    std::fflush(stdout);
    std::optional<Limits> limits;
    if (!options.without_limits) {
        limits = measure_limits(TemporaryDirectory(options.directory).path());
        std::printf("\n%s", to_text(*limits).c_str());
        std::fflush(stdout);
    }
    const Results results = run_all(engines, options);
    std::fputs(table(results).c_str(), stdout);
    write(options.csv, csv(results, options, around, limits));
    write(options.json, json(results, options, around, limits));
    const bool failed = std::ranges::any_of(results.all(), [](const Result& each) { return !each.failure.empty(); });
    return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}

void interrupt(int) {}

} // namespace

int main(int count, char** arguments) {
    try {
        const std::vector<std::string> words(arguments + 1, arguments + count);
        const Options options = parse(words);
        if (options.help) return std::fputs(help().c_str(), stdout) < 0;
        std::vector<Candidate> all = candidates();
        if (!options.baseline.empty()) add_baselines(all, options.baseline);
        if (options.list) return std::fputs(list(all).c_str(), stdout) < 0;
        if (!options.run_engine.empty()) {
            execute_run(*named(all, options.run_engine), options);
            return EXIT_SUCCESS;
        }
        struct sigaction action{};
        action.sa_handler = interrupt; // also interrupts poll() in the thread that waits for a run
        ::sigaction(SIGINT, &action, nullptr);
        ::sigaction(SIGTERM, &action, nullptr);
        return compare(all, options, words);
    } catch (const bench::Usage& error) {
        std::fprintf(stderr, "%s\n", error.what());
        return 2;
    } catch (const bench::Interrupted&) {
        std::fprintf(stderr, "interrupted\n");
        return 130;
    } catch (const std::exception& error) {
        std::fprintf(stderr, "%s\n", error.what());
        return EXIT_FAILURE;
    }
}
