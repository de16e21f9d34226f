// The context of one life of the store, from open() to a kill or close(): its random options and its oracles.
#pragma once

#include <kvilt/env/system.hpp>
#include <kvilt/monitoring/event.hpp>

#include "../databases/open.hpp"
#include "dataset.hpp"
#include <cstdio>
#include <filesystem>

namespace stress {

[[noreturn]] inline void fail(const char* during, const char* what) {
    std::fprintf(stderr, "%s: %s\n", during, what);
    std::_Exit(1);
}

class Life {
public:
    Life(Shared& state, std::string root) : shared(state), directory(std::move(root)) {
        for (Journal& journal : shared.journals) oracles.emplace_back(journal);
        choose_options();
    }

    bool runs_on(StoreKind kind) const { return shared.store == kind; }

    // Opens the store, or a copy of it, in `path`.
    Database open(const std::string& path) const {
#ifdef KVILT_TEST_POSTGRES
        if (runs_on(StoreKind::postgres)) return databases::open_postgres(postgres_).value();
#endif
        if (runs_on(StoreKind::mirrored)) return databases::open_mirrored(path, options, key_log_bytes_).value();
        return Database::open(path, options).value();
    }

    // Returns a path within the run's directory, after deleting whatever is there.
    std::string fresh_path(const char* name) const {
        std::filesystem::remove_all(directory + "/" + name);
        return directory + "/" + name;
    }

    // Returns an index into Shared::counters.
    unsigned counter(std::string_view name) {
        const std::lock_guard lock(counters_mutex_);
        const unsigned used = shared.counters_used;
        for (unsigned n = 0; n < used; ++n)
            if (name == shared.counters[n].name) return n;
        require(used < std::size(shared.counters), "too many counters");
        char* const text = shared.counters[used].name;
        text[name.copy(text, sizeof(Counter::name) - 1)] = 0;
        return shared.counters_used++;
    }
    void count(std::string_view name) { shared.counters[counter(name)].count.fetch_add(1, relaxed); }

    Shared& shared;
    const std::string directory;
    const std::string store_path = directory + "/store";
    std::deque<Oracle> oracles;
    Random random{shared.seed}; // only for the thread that starts the others
    kvilt::DatabaseOptions options;
    bool bulk_loads = false;
    bool feed_has_gaps = false;

private:
    void choose_options() {
        if (runs_on(StoreKind::postgres)) return choose_postgres_options();
        const unsigned sync_ms = random.pick({0U, 0U, 1U, 20U});
        options.sync_every_write = random.one_in(6);
        options.sync_interval = sync_ms * 1ms;
        options.memtable_bytes_max = random.pick({64U, 64U, 256U, 1024U, 65'536U}) << 10;
        options.memory_bytes_max = random.pick({0U, 0U, 16U, 64U}) << 20;
        options.cache_bytes_max = random.pick({64U, 1024U, 65'536U}) << 10;
        if (runs_on(StoreKind::mirrored)) choose_mirror_options();
        if (runs_on(StoreKind::disk)) choose_disk_options();
        std::snprintf(shared.options, sizeof shared.options,
                      "sync_every_write=%d sync_ms=%u memtable=%zu memory=%zu cache=%zu compression=%d feed=%d "
                      "history=%zu metrics=%d bulk_loads=%d key_log=%zu",
                      options.sync_every_write, sync_ms, options.memtable_bytes_max, options.memory_bytes_max,
                      options.cache_bytes_max, options.compression ? static_cast<int>(*options.compression) : -1,
                      options.change_feed, options.history_bytes_max.value_or(0), options.metrics, bulk_loads,
                      key_log_bytes_);
    }

    void choose_mirror_options() {
        key_log_bytes_ = random.pick({4U, 32U, 1024U}) << 10;
        environment_.files = &removable_files_;
        options.environment = &environment_;
    }

    void choose_disk_options() {
        const auto kind = static_cast<kvilt::compression::Kind>(random.below(kvilt::compression::kinds + 1));
        if (kvilt::compression::Linked::codecs.has(kind)) options.compression = kind;
        const bool short_history = random.one_in(6);
        options.change_feed = !random.one_in(4);
        options.history_bytes_max = short_history ? 4U << 20 : 1U << 30;
        bulk_loads = random.one_in(4);
        feed_has_gaps = !options.change_feed || short_history || bulk_loads;
        if (feed_has_gaps) shared.feed_may_have_gap = true;
        options.metrics = random.one_in(2);
        if (!options.metrics) return;
        options.on_event = [this](const kvilt::Event& event) {
            if (event.kind == kvilt::EventKind::error || event.kind == kvilt::EventKind::read_only)
                fail("event", event.to_string().c_str());
            count("event: " + std::string(name_of(event.kind)));
        };
    }

    // The supervisor sets both variables; see PostgresTable.
    void choose_postgres_options() {
        const unsigned sweep_ms = random.pick({0U, 20U, 1000U});
        postgres_ = {.uri = std::getenv("KVILT_POSTGRES_URI"),
                     .table = std::getenv("PGAPPNAME"),
                     .request_timeout = 120s,
                     .connections_max = workers + 6 + random.below(12), // every worker may hold a snapshot
                     .sweep_interval = sweep_ms * 1ms};
        std::snprintf(shared.options, sizeof shared.options, "table=%s connections=%zu sweep_ms=%u",
                      postgres_.table.c_str(), postgres_.connections_max, sweep_ms);
    }

    kvilt::remote::postgres::Options postgres_;
    kvilt::Environment environment_ = kvilt::Environment::system();
    databases::RemovableFiles removable_files_{shared.disks, "store/disk",
                                               std::make_unique<kvilt::detail::SystemFileSystem>()};
    std::size_t key_log_bytes_ = 0;
    std::mutex counters_mutex_;
};

} // namespace stress
