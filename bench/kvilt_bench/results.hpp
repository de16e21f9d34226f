// The results of all runs, and their output.
#pragma once

#include "engine.hpp"
#include "limits.hpp"
#include "measurements.hpp"
#include "options.hpp"
#include "speedup.hpp"
#include <optional>
#include <string>
#include <vector>

namespace bench {

inline constexpr std::string_view baseline_suffix = "@baseline";

// The result of one workload on one engine.
struct Result {
    const Description* engine = nullptr;
    std::string workload{};
    std::vector<Measurements> rounds{};
    std::string failure{}; // why a round failed; otherwise empty

    bool ran() const { return !rounds.empty() || !failure.empty(); }
    Measurements median() const;
    double rate() const; // median of operations per second
    double rate_least() const;
    double rate_most() const;
    double amplification_written() const; // NaN if the workload writes nothing
    double amplification_space() const;
};

class Results {
public:
    Result& of(const Description& engine, const std::string& workload);

    const std::vector<Result>& all() const { return all_; } // in the order of their creation
    std::vector<std::string> workloads() const;             // all workloads that have run
    // The fastest other store of the same kind, ordered or not; null if there is none.
    const Result* best_peer(const Result& result) const;
    // The result of RocksDB for the same workload; null if there is none.
    const Result* rocksdb(const Result& result) const;
    // The throughput relative to the engine's baseline, round by round; nothing if there is none or a round failed.
    std::optional<Speedup> over_baseline(const Result& result) const;

private:
    std::vector<Result> all_{};
};

// Describes the run, for the headers of output files.
struct RunDescription {
    std::string command{};
    std::string machine{};
    std::string date{};
};
RunDescription describe_run(const std::vector<std::string>& words);

std::string table(const Results& results);
std::string csv(const Results& results, const Options& options, const RunDescription& describe_run,
                const std::optional<Limits>& limits);
std::string json(const Results& results, const Options& options, const RunDescription& describe_run,
                 const std::optional<Limits>& limits);
std::string list(const std::vector<Candidate>& candidates);

} // namespace bench
