#include "options.hpp"

#include "workload.hpp"
#include <charconv>
#include <map>
#include <sstream>

namespace bench {

namespace {

constexpr const char* usage = R"(usage: kvilt_bench [OPTION]...

Runs the workloads of db_bench and YCSB on kvilt and on the embedded stores that CMake has found. Each run is a process
of its own with a new directory. The engines run one after the other, each round begins with another one, and the
figures are medians over the rounds.

  --engines A,B           (all, except those that --list marks with "by name")
  --workloads X,Y         (all, except those that are marked below)
  --entries N             number of entries to put (100000); k and M after a number mean thousand and million
  --value-bytes N         at least 8 (100); keys have 16 bytes, all digits
  --operations N          of reads, transactions and YCSB (as many as entries, at most a million); scans do a tenth
  --synced N              number of puts of fillsync (1000)
  --seconds N             duration of sustained workloads, and time limit of those that read or change an existing
                          table, reopen it, refresh a secondary or pop after other writes (60)
  --puts-per-second N     limit the rate of sustained workloads (0: no limit)
  --rounds N              (3)
  --baseline PROGRAM      a build of this program with another version of kvilt; "kvilt-lsm@baseline" in --engines
                          then runs that version, and likewise for the other compositions
  --kvilt-rounds N        more rounds for kvilt's compositions and their baselines, which narrows the confidence
                          interval of their ratio (as many as --rounds)
  --time-slice-ms N       run each composition together with its baseline, and switch between the two every N ms. This
                          cancels most of the noise of a shared machine. Latencies, device reads and other stores are
                          then not measured.
  --once A,B              run these engines only one round, because they would take most of the time
  --directory DIRECTORY   where stores are created and removed (the directory for temporary files)
  --compressed            use half-compressible values; engines compress with lz4, or with what they have
  --zstd                  kvilt-lsm and RocksDB compress with Zstandard
  --memory-bytes-max N    limit for an engine's caches and buffers; with --memory-group also for the kernel's cache
  --cache-bytes-max N     size of an engine's block cache (more than the data); RocksDB then partitions its filters
  --memory-group PATH     a control group in which the engines run, limited to that many bytes: for data beyond memory
  --fill-in-memory        lift the limit of --memory-group while a store is filled, which can take hours otherwise;
                          the store is then reopened under the limit
  --traces FILE,FILE      traces for cachetraces, with one key per line (three generated ones of --operations requests)
  --latency-every N       time every Nth operation alone (8): see below
  --timeout-seconds N     end a run after this time and report it as failed (3600)
  --without-limits        do not measure the limits of the machine first, which takes some seconds and 512 MiB
  --csv FILE, --json FILE
  --list                  show the engines: versions, settings, and what survives a kill and a power cut
  --help

Workloads, in the order in which they run. The workloads of one group share a store, which the first of them fills. If
you name only later ones, the first also runs, but is not shown; other stores than kvilt then get the same entries in
batches, to save time. After each workload that is marked with *, the store finishes its flushes and its background
work. That time is not counted, but the bytes that it writes are.

)";

constexpr const char* reading = R"(
How to read the figures:
- Every answer is checked: values by size, first and last 8 bytes; scans by the number of entries and bytes and the sum
  of all last bytes. A wrong answer ends the run.
- Making a key and a value and checking an answer takes 10 to 30 ns of each operation, in rates and in latencies. The
  keys of YCSB are drawn before the run.
- Every Nth operation (--latency-every) is timed alone, which reads the processor's counter twice and costs about 20 ns.
  The operations between are timed together, and "max" covers both. Batches, scans, multi-gets and synced puts are all
  timed one by one.
- "reads" is the number of device reads per operation. It counts the reads of all processes, so keep the device idle.
- "written" is the number of bytes that the process made dirty in the page cache, until its background work was
  finished, divided by the bytes of keys and values put. It comes from /proc/self/io: a mapped page that becomes dirty
  again before the kernel has written it counts once, and nothing is counted on tmpfs. Pages that were dirty before are
  written first.
- "space" is the size of the blocks on disk, divided by the bytes of the entries in the store.
- "memory" is the peak of the process (VmHWM). It includes mapped files, whose memory the kernel can take back.
- "CPU" is the processor time of all threads per operation. It includes the background work after a workload with *.
- Idle periods have their stated length from a million entries on, and are shorter in proportion below that.
- "misses" is the geometric mean of the miss ratios of all traces at all cache sizes.
)";

std::vector<std::string> split(const std::string& text) {
    std::vector<std::string> parts;
    std::istringstream stream(text);
    for (std::string part; std::getline(stream, part, ',');)
        if (!part.empty()) parts.push_back(part);
    return parts;
}

std::string joined(const std::vector<std::string>& parts) {
    std::string text;
    for (const std::string& part : parts) text += (text.empty() ? "" : ",") + part;
    return text;
}

std::size_t number(const std::string& option, std::string text, std::size_t least, std::size_t most) {
    const std::string given = text;
    std::size_t scale = 1;
    if (text.ends_with('k')) scale = 1000;
    if (text.ends_with('M')) scale = 1'000'000;
    if (scale != 1) text.pop_back();
    std::size_t value = 0;
    const auto [stopped, wrong] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (wrong != std::errc() || stopped != text.data() + text.size() || value > most / scale || value * scale < least)
        throw Usage(option + " needs a number from " + std::to_string(least) + " to " + std::to_string(most) +
                    ", not \"" + given + "\"");
    return value * scale;
}

constexpr std::size_t billion = 1'000'000'000;

struct Number {
    std::size_t Options::* place;
    std::size_t least;
    std::size_t most;
};
const std::map<std::string, Number> numbers{
    {"--entries", {&Options::entries, 1000, billion}},
    {"--value-bytes", {&Options::value_bytes, 8, 1 << 20}},
    {"--operations", {&Options::operations, 1, billion}},
    {"--synced", {&Options::synced, 1, billion}},
    {"--seconds", {&Options::seconds, 1, 1'000'000}},
    {"--puts-per-second", {&Options::puts_per_second, 0, 1'000'000'000}},
    {"--rounds", {&Options::rounds, 1, 1000}},
    {"--kvilt-rounds", {&Options::kvilt_rounds, 0, 1000}},
    {"--time-slice-ms", {&Options::time_slice_ms, 0, 500}},
    {"--latency-every", {&Options::latency_every, 1, 1'000'000}},
    {"--memory-bytes-max", {&Options::memory_bytes_max, 16 << 20, std::size_t{1} << 50}},
    {"--cache-bytes-max", {&Options::cache_bytes_max, 64 << 10, std::size_t{1} << 50}},
    {"--timeout-seconds", {&Options::timeout_seconds, 1, 1'000'000}},
};
const std::map<std::string, std::string Options::*> texts{
    {"--memory-group", &Options::memory_group},
    {"--baseline", &Options::baseline},
    {"--directory", &Options::directory},
    {"--csv", &Options::csv},
    {"--json", &Options::json},
    {"--run-engine", &Options::run_engine},
    {"--run-directory", &Options::run_directory},
};
const std::map<std::string, std::vector<std::string> Options::*> lists{
    {"--engines", &Options::engines}, {"--workloads", &Options::workloads},         {"--once", &Options::once},
    {"--traces", &Options::traces},   {"--run-workloads", &Options::run_workloads},
};
const std::map<std::string, bool Options::*> flags{{"--compressed", &Options::compressed},
                                                   {"--zstd", &Options::zstd},
                                                   {"--fill-in-memory", &Options::fill_in_memory},
                                                   {"--without-limits", &Options::without_limits},
                                                   {"--list", &Options::list},
                                                   {"--help", &Options::help}};

void check(const Options& options) {
    for (const std::string& name : options.workloads)
        if (workload_named(name) == nullptr)
            throw Usage("--workloads: unknown workload \"" + name + "\"; --help lists them");
    if (!options.memory_group.empty() && options.memory_bytes_max == 0)
        throw Usage("--memory-group needs --memory-bytes-max, the limit of the group");
    if (options.time_slice_ms != 0 && options.baseline.empty()) throw Usage("--time-slice-ms needs --baseline");
    if (options.time_slice_ms != 0 && !options.memory_group.empty())
        throw Usage("--time-slice-ms cannot be combined with --memory-group, whose limit the two runs would share");
}

} // namespace

Options parse(const std::vector<std::string>& words) {
    Options options;
    for (std::size_t at = 0; at < words.size(); ++at) {
        std::string name = words[at];
        if (const auto flag = flags.find(name); flag != flags.end()) {
            options.*flag->second = true;
            continue;
        }
        std::string value;
        if (const std::size_t equals = name.find('='); equals != std::string::npos) {
            value = name.substr(equals + 1);
            name.resize(equals);
        } else if (at + 1 < words.size()) {
            value = words[++at];
        }
        const auto numeric = numbers.find(name);
        const auto text = texts.find(name);
        const auto list = lists.find(name);
        if (numeric == numbers.end() && text == texts.end() && list == lists.end())
            throw Usage("\"" + name + "\" is not an option; --help lists them");
        if (value.empty()) throw Usage(name + " needs a value");
        if (numeric != numbers.end())
            options.*numeric->second.place = number(name, value, numeric->second.least, numeric->second.most);
        if (text != texts.end()) options.*text->second = value;
        if (list != lists.end()) options.*list->second = split(value);
    }
    check(options);
    return options;
}

std::vector<std::string> words_of(const Options& options) {
    const Options usual;
    std::vector<std::string> words;
    const auto add = [&](const std::string& name, const std::string& value) {
        words.push_back(name);
        words.push_back(value);
    };
    for (const auto& [name, which] : numbers)
        if (options.*which.place != usual.*which.place) add(name, std::to_string(options.*which.place));
    for (const auto& [name, place] : texts)
        if (!(options.*place).empty()) add(name, options.*place);
    for (const auto& [name, place] : lists)
        if (!(options.*place).empty()) add(name, joined(options.*place));
    for (const auto& [name, place] : flags)
        if (options.*place) words.push_back(name);
    return words;
}

std::string help() {
    std::string text = usage;
    int sequence = -1;
    for (const Workload& workload : workloads()) {
        if (workload.sequence != sequence && sequence >= 0) text += "\n";
        sequence = workload.sequence;
        std::string name = std::string("  ") + workload.name + (workload.is(Trait::writes) ? "*" : "");
        name.resize(std::max<std::size_t>(name.size() + 1, 21), ' ');
        text += name + workload.does + (workload.is(Trait::by_name) ? " (only if you name it)" : "") + "\n";
    }
    return text + reading;
}

} // namespace bench
