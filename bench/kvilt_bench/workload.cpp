#include "workload.hpp"

#include <algorithm>
#include <iterator>
#include <stdexcept>

namespace bench {

namespace {

constexpr Workload all[] = {
    {"fillseq", "puts all keys in order", 0, work::fillseq, Trait::writes},
    {"fillrandom", "puts all keys, each once, in random order", 1, work::fillrandom, Trait::writes},
    {"compact", "compacts the store completely, which background work does not always do", 1, work::compact,
     Trait::writes | Trait::by_name},
    {"readrandom", "gets keys at random", 1, work::readrandom, {}},
    {"readmissing", "gets missing keys, each between two existing ones", 1, work::readmissing, {}},
    {"multireadrandom", "gets keys at random, 16 per call", 1, work::multireadrandom, {}},
    {"multireadrandom32", "gets keys at random, 32 per call", 1, work::multireadrandom_of_32, Trait::by_name},
    {"readseq", "reads all entries in order, up to ten times in a small store", 1, work::readseq, Trait::ordered},
    {"readreverse", "the same from the last to the first", 1, work::readreverse, Trait::ordered},
    {"seekrandom", "seeks a random key and reads the 50 entries after it", 1, work::seekrandom, Trait::ordered},
    {"readsmallcache", "reopens with --cache-bytes-max or 16 MiB, gets keys at random and measures the heap", 1,
     work::read_with_small_cache, Trait::durable | Trait::by_name},
    {"readwhilewriting", "readrandom, timed, while another thread overwrites at random", 1, work::readwhilewriting,
     Trait::writes | Trait::threads},
    {"overwrite", "puts all keys again, in another random order", 1, work::overwrite, Trait::writes},
    {"overwrite2", "two threads put random keys, as many in total as there are entries", 1, work::overwrite_of_two,
     Trait::writes | Trait::threads | Trait::by_name},
    {"overwritesustained", "puts random keys for --seconds, and samples the disk space", 1, work::overwrite_sustained,
     Trait::writes | Trait::by_name},
    {"readagain", "readrandom with other keys, after the overwrites", 1, work::read_again, Trait::by_name},
    {"deleterandom", "removes all keys in random order", 1, work::deleterandom, Trait::writes},
    {"fillsync", "puts --synced random keys, each with a sync: it survives a power cut", 2, work::fillsync,
     Trait::durable},
    {"fillsync8", "the same with eight threads at once and four times as many puts", 3, work::fillsync_of_eight,
     Trait::threads | Trait::durable},
    {"fillbatch100", "fillrandom in batches of 100", 4, work::fillbatch_of_100, Trait::writes},
    {"fillbatch1000", "fillrandom in batches of 1000", 5, work::fillbatch_of_1000, Trait::writes},
    {"reopen", "closes the store normally and opens it, 20 times; timed until the first get returns", 5, work::reopen,
     Trait::durable | Trait::by_name},
    {"opengetclose", "opens the store, gets one key and closes it, 200 times", 5, work::open_get_close,
     Trait::durable | Trait::by_name},
    {"recovery", "opens a store whose process was killed after puts of at most 24 MiB, until the first get returns", 6,
     work::recovery, Trait::opens | Trait::durable},
    {"ycsb-load", "fillrandom, for the YCSB workloads that follow", 7, work::fillrandom, Trait::writes},
    {"ycsba", "50 % reads, 50 % updates, zipfian", 7, work::ycsb_a, Trait::writes},
    {"ycsbb", "95 % reads, 5 % updates, zipfian", 7, work::ycsb_b, Trait::writes},
    {"ycsbc", "reads, zipfian", 7, work::ycsb_c, {}},
    {"ycsbf", "50 % reads, 50 % read-modify-writes, zipfian", 7, work::ycsb_f, Trait::writes},
    {"ycsbd", "95 % reads, mostly of new keys, 5 % inserts", 7, work::ycsb_d, Trait::writes},
    {"ycsbe", "95 % scans of 1 to 100 entries from a zipfian key, 5 % inserts", 7, work::ycsb_e,
     Trait::writes | Trait::ordered},
    {"transactions-load", "fillrandom, for the transactions that follow", 8, work::fillrandom,
     Trait::writes | Trait::transactions | Trait::by_name},
    {"transactions", "moves an amount between two keys at random: two reads and two writes, atomically", 8,
     work::transactions, Trait::writes | Trait::transactions},
    {"transactions4", "the same by four threads at once", 8, work::transactions_of_four,
     Trait::writes | Trait::transactions | Trait::threads},
    {"queuepush", "adds all items to a queue", 9, work::queue_push, Trait::writes | Trait::transactions},
    {"queuepop", "takes them from it, the oldest first", 9, work::queue_pop, Trait::writes | Trait::transactions},
    {"insertrows", "inserts rows of 70 bytes plus a value, with ascending ids and three indexes, one of them unique",
     10, work::rows_insert, Trait::writes | Trait::rows},
    {"rowsatrest", "waits until the disk space of the table stops changing", 10, work::rows_at_rest,
     Trait::writes | Trait::rows | Trait::by_name},
    {"getrows", "reads rows at random by their keys", 10, work::rows_get, Trait::rows},
    {"findrows", "reads rows at random by the unique index", 10, work::rows_find, Trait::rows},
    {"rangerows", "reads 10 rows whose keys are adjacent, from a random one", 10, work::rows_range, Trait::rows},
    {"listrows", "reads 50 scattered rows by an index", 10, work::rows_of_team, Trait::rows},
    {"countrows", "counts a hundredth of the rows by an index", 10, work::rows_count, Trait::rows},
    {"countallrows", "counts the whole table", 10, work::rows_count_all, Trait::rows},
    {"sumrows", "adds up one field of all rows; an operation is a row", 10, work::rows_sum, Trait::rows},
    {"updaterows", "changes an indexed and another field of random rows", 10, work::rows_update,
     Trait::writes | Trait::rows},
    {"insertmorerows", "continues insertrows until the table has doubled", 10, work::rows_insert_more,
     Trait::writes | Trait::rows},
    {"migraterows", "appends a byte to an unindexed field of every row, as a migration", 10, work::rows_migrate,
     Trait::writes | Trait::rows | Trait::upkeep},
    {"insertrows100", "insertrows in transactions of 100 rows", 11, work::rows_insert_100, Trait::writes | Trait::rows},
    {"fillexpiring", "fillrandom, but every second value expires after an hour", 12, work::fill_expiring,
     Trait::writes | Trait::expiry},
    {"expire", "an hour later, removes what has expired", 12, work::expire, Trait::writes | Trait::expiry},
    {"loadseq", "fillseq by a bulk load: all entries appear at once", 13, work::load_in_order,
     Trait::writes | Trait::loads},
    {"loadrandom", "fillrandom by a bulk load", 14, work::load_at_random, Trait::writes | Trait::loads},
    {"fillrandom8", "fillrandom with eight threads", 15, work::fillrandom_of_eight,
     Trait::writes | Trait::threads | Trait::by_name},
    {"fillurls", "puts generated URLs and compacts the store, to measure its size", 16, work::fill_urls,
     Trait::writes | Trait::durable | Trait::by_name},
    {"readurls", "gets the URLs in random order", 16, work::read_urls, Trait::durable | Trait::by_name},
    {"scanurls", "reads all URLs in order, 20 times", 16, work::scan_urls,
     Trait::ordered | Trait::durable | Trait::by_name},
    {"scanurlsreverse", "the same from the last to the first", 16, work::scan_urls_in_reverse,
     Trait::ordered | Trait::durable | Trait::by_name},
    {"fillpaths", "fillurls with generated file paths", 17, work::fill_paths,
     Trait::writes | Trait::durable | Trait::by_name},
    {"cachetraces", "replays --traces with caches of 0.5 to 8 MiB: a get, and a put if it misses", 18,
     work::cache_traces, Trait::opens | Trait::in_memory | Trait::by_name},
    {"insertrowsatonce", "insertrows with half as many rows, in one transaction", 19, work::rows_insert_at_once,
     Trait::writes | Trait::rows},
    {"listintransaction", "listrows in one transaction, on a table with a hundredth of the rows", 20,
     work::rows_in_transaction, Trait::rows},
    {"listafterputs", "the same after 0.3 unrelated puts per entry, which the transaction must not see", 20,
     work::rows_in_old_transaction, Trait::rows},
    {"opengetrow", "inserts a tenth of the rows; then opens the store, gets one row and closes it, 200 times", 21,
     work::rows_open_get_close, Trait::rows},
    {"openstores", "keeps a store of 1000 rows open per 5000 entries; counts threads, descriptors and memory", 22,
     work::open_many_stores, Trait::rows | Trait::opens},
    {"searchwords", "a prefix query on a multi-valued index that matches 50 rows of one word per 500 entries", 23,
     work::search_words, Trait::relational},
    {"scanwords", "the same query as a full scan", 23, work::scan_words, Trait::relational},
    {"autoincrement", "20 explicit transactions that insert and last 25 ms, next to an insert every 10 ms", 24,
     work::auto_increment, Trait::relational | Trait::threads},
    {"transactionshot", "transactions by eight threads on a store of four keys", 25, work::transactions_on_hot_keys,
     Trait::transactions | Trait::threads},
    {"popafterwrites", "pops a tenth of the entries; then times single pops, each after one put per 50 entries", 26,
     work::queue_pop_after_writes, Trait::transactions},
    {"refresh", "puts a fifth of the entries; then refreshes a secondary after each of 200 more puts", 27,
     work::refresh_secondary, Trait::secondaries},
    {"fillseries", "appends two log lines per entry to the time series of 100 devices", 28, work::series_fill,
     Trait::writes | Trait::rows | Trait::upkeep | Trait::by_name},
    {"trimseries", "appends and trims 1 % of each series, until all is replaced or for ten times --seconds", 28,
     work::series_trim, Trait::writes | Trait::rows | Trait::upkeep},
    {"latestrow", "reads the latest of 100 log lines in a snapshot", 29, work::series_latest,
     Trait::rows | Trait::upkeep},
    {"latestafterputs", "the same after 0.3 appends per entry, which the snapshot must not see", 29,
     work::series_latest_after_appends, Trait::rows | Trait::upkeep},
    {"scanaftererase", "inserts a fifth of the rows, erases 99 % of them, idles for 10 s; then scans the table", 30,
     work::rows_scan_after_erase, Trait::rows | Trait::upkeep},
    {"scanfewrows", "the same scan in a table that never had more rows", 31, work::rows_scan_few, Trait::rows},
    {"crashopen", "opens a store and gets a row; its process was killed after inserting a tenth of the rows", 32,
     work::rows_open_after_crash, Trait::opens | Trait::rows | Trait::upkeep},
    {"crashopenidle", "the same if the process was idle for a minute before it was killed", 33,
     work::rows_open_after_idle_crash, Trait::opens | Trait::rows | Trait::upkeep},
    {"insertlargerows", "inserts a row of 20 KB per 100 entries", 34, work::large_rows_insert,
     Trait::writes | Trait::rows | Trait::by_name},
    {"updatelargerows", "updaterows on these rows, three times each", 34, work::large_rows_update,
     Trait::writes | Trait::rows},
};

} // namespace

std::span<const Workload> workloads() { return all; }

const Workload* workload_named(const std::string& name) {
    const auto found = std::ranges::find(all, name, &Workload::name);
    return found == std::end(all) ? nullptr : &*found;
}

MeasuredStore::MeasuredStore(const Candidate& candidate, const Options& chosen)
    : options(chosen), description(candidate.description), values(chosen.value_bytes, chosen.compressed),
      candidate_(candidate) {}

EngineOptions MeasuredStore::engine_options(Purpose purpose) const {
    return {.directory = directory(),
            .entries = options.entries,
            .value_bytes = options.value_bytes,
            .memory_bytes_max = options.memory_bytes_max,
            .cache_bytes_max = options.cache_bytes_max,
            .compressed = options.compressed,
            .zstd = options.zstd,
            .purpose = purpose};
}

void MeasuredStore::open(Purpose purpose, std::size_t cache_bytes_max) {
    EngineOptions wanted = engine_options(purpose);
    if (cache_bytes_max != 0) wanted.cache_bytes_max = cache_bytes_max;
    engine_ = candidate_.open(wanted);
}

std::unique_ptr<Engine> MeasuredStore::open_another(const std::string& directory, Purpose purpose,
                                                    std::size_t entries) const {
    EngineOptions wanted = engine_options(purpose);
    wanted.directory = directory;
    wanted.entries = entries;
    return candidate_.open(wanted);
}

void MeasuredStore::wrong(const char* asked, std::uint64_t number) const {
    throw std::runtime_error("wrong answer for " + std::string(asked) + ", number " + std::to_string(number));
}

} // namespace bench
