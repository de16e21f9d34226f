// Workloads of a table with three indexes.
#include "collections.hpp"
#include "workload.hpp"
#include <sys/resource.h>

namespace bench::work {

namespace {

constexpr std::uint64_t cities = 100;
constexpr std::uint64_t rows_per_team = 50;
constexpr std::uint64_t rows_per_range = 10;
constexpr std::uint64_t rows_per_bulk_insert = 50'000;
constexpr std::size_t large_note_bytes = 20'000;
constexpr std::size_t email_digits = 16;
constexpr Bytes email_domain = "@customers.example.com";

// Computes the rows of a table, and the answers to its queries. The rows of a city or a team are spread evenly over the
// table. Emails and teams are hashes, so that their indexes are written in random order.
class Users {
public:
    Users(const MeasuredStore& store, std::uint64_t rows) : Users(store.values, rows) {}
    Users(const Values& notes, std::uint64_t rows)
        : values_(notes), rows_(rows), teams_(std::max<std::uint64_t>(rows / rows_per_team, 1)) {}

    // The row stays valid until the next call.
    const User& operator()(std::uint64_t id) {
        row_.id = id;
        row_.email.assign(email_digits, '0').append(email_domain);
        const std::uint64_t hash = kvilt::ext::mix(31, id);
        for (std::size_t at = 0; at < email_digits; ++at) row_.email[at] = "0123456789abcdef"[hash >> 4 * at & 15];
        row_.city = id % cities;
        row_.team = team_of(id);
        row_.visits = id % 1000;
        row_.note.assign(values_.of(id, 0));
        return row_;
    }

    std::uint64_t team_of(std::uint64_t id) const {
        return kvilt::ext::mix(35, id % teams_) >> 1; // SQLite has no integers above 2^63
    }
    RowTotals team_totals(std::uint64_t id) const { return totals(id % teams_, rows_, teams_); }
    RowTotals totals(std::uint64_t begin, std::uint64_t end, std::uint64_t step = 1) const {
        RowTotals sum;
        for (std::uint64_t id = begin; id < end; id += step) sum.add(id, text_bytes());
        return sum;
    }
    double bytes_of(double rows) const { return rows * static_cast<double>(4 * sizeof(std::uint64_t) + text_bytes()); }

private:
    std::size_t text_bytes() const { return email_digits + email_domain.size() + values_.bytes(); }

    const Values& values_;
    std::uint64_t rows_;
    std::uint64_t teams_;
    User row_{};
};

void expect_row(const MeasuredStore& store, RowSession& session, const User& expected) {
    User found;
    store.expect(session.get(expected.id, found) && found == expected, "a row that was written", expected.id);
}

// Adds the rows that `figures` counts to the expected content of the store.
Measurements with_inserted_bytes(MeasuredStore& store, const Users& users, Measurements figures) {
    store.keys += static_cast<std::uint64_t>(figures.operations);
    figures.user_bytes = users.bytes_of(figures.operations);
    figures.live_bytes = users.bytes_of(static_cast<double>(store.keys));
    return figures;
}

// Fills an empty table in transactions of `at_once` rows, or without transactions if that is 1.
Measurements fill(MeasuredStore& store, std::uint64_t count, std::uint64_t at_once) {
    const auto session = store.engine().rows();
    Users users(store, count);
    Measurements figures =
        measured((count + at_once - 1) / at_once, at_once == 1 ? store.options.latency_every : 1, [&](std::uint64_t n) {
            if (at_once == 1) return session->insert(users(n));
            const std::uint64_t first = n * at_once;
            session->insert_many(std::min(at_once, count - first),
                                 [&](std::uint64_t at) -> const User& { return users(first + at); });
        });
    figures.operations = static_cast<double>(count);
    for (std::uint64_t id = 0; id < count; id += 1 + count / 100) expect_row(store, *session, users(id));
    return with_inserted_bytes(store, users, figures);
}

// Calls read(expected row, row to read into), which returns whether there was one, for rows at random.
template <class Read>
Measurements look_up(MeasuredStore& store, std::uint64_t seed, Read read) {
    Random random(seed);
    Users users(store, store.keys);
    User found;
    return measured_within_seconds(store.options, store.options.reads(), [&](std::uint64_t) {
        const User& expected = users(random.below(store.keys));
        store.expect(read(expected, found) && found == expected, "a row", expected.id);
    });
}

std::uint64_t queries(const MeasuredStore& store, std::uint64_t reads_per_query) {
    return std::max<std::uint64_t>(store.options.reads() / reads_per_query, 100);
}

Measurements read_teams(MeasuredStore& store, RowSession& session, std::uint64_t count) {
    Random random(36);
    const Users users(store, store.keys);
    return measured_within_seconds(store.options, count, [&](std::uint64_t) {
        const std::uint64_t id = random.below(store.keys);
        store.expect(session.read_team(users.team_of(id)) == users.team_totals(id), "the rows of a team", id);
    });
}

// The keys sort after all rows and index entries, where a cursor that leaves the queried range finds them.
void put_unrelated(MeasuredStore& store, std::uint64_t count) {
    constexpr std::size_t batch = 100;
    const auto session = store.engine().session();
    std::vector<std::string> keys(batch);
    std::vector<Entry> entries(batch);
    for (std::uint64_t first = 0; first < count; first += batch) {
        for (std::size_t at = 0; at < batch; ++at)
            entries[at] = {keys[at].assign("\xff\xff").append(Key(first + at).bytes()), store.values.of(first + at, 0)};
        session->put_batch(entries);
    }
}

// Fills an empty table for a later measurement. See rows_fill_unmeasured() for the other stores.
void prepare(MeasuredStore& store, std::uint64_t count) {
    fill(store, count, store.description.ours ? 1 : rows_per_bulk_insert);
}

// Scans a table whose rows before `first` were erased. More scans would hide a first one that walks the erased keys.
Measurements scan_table(MeasuredStore& store, RowSession& session, std::uint64_t first) {
    const RowTotals expected = Users(store, store.keys).totals(first, store.keys);
    return measured_within_seconds(store.options, 10, [&](std::uint64_t n) {
        store.expect(session.read_range(0, store.keys) == expected, "a scan of the table", n);
    });
}

// SQLite's WAL may grow to 64 MiB in these benchmarks, which would slow down its recovery. A checkpoint before the last
// rows leaves it about as long as it is with the default settings.
Measurements open_after_crash(MeasuredStore& store, double idle_seconds) {
    const std::uint64_t count = store.options.entries / 10;
    Users users(store, count);
    std::unique_ptr<RowSession> session;
    crash_after([&] {
        store.open(Purpose::rows);
        prepare(store, count - count / 1000);
        if (!store.description.ours) store.engine().wait_until_idle();
        session = store.engine().rows();
        for (std::uint64_t id = store.keys; id < count; ++id) session->insert(users(id));
        if (idle_seconds != 0) leave_idle(store, idle_seconds);
    });
    const Measurements figures = measured_once(1, [&] {
        store.open(Purpose::rows);
        session = store.engine().rows();
        expect_row(store, *session, users(count - 1));
    });
    store.expect(session->read_range(0, count) == users.totals(0, count), "the rows written before the kill", count);
    return figures;
}

void raise_descriptor_limit() {
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
}

} // namespace

std::vector<Measurements> rows_insert(MeasuredStore& store) { return {fill(store, store.options.entries, 1)}; }

std::vector<Measurements> rows_insert_100(MeasuredStore& store) { return {fill(store, store.options.entries, 100)}; }

// A B-tree rewrites most pages of a randomly written index in each transaction, so only large ones save time.
std::vector<Measurements> rows_fill_unmeasured(MeasuredStore& store) {
    return {fill(store, store.options.entries, rows_per_bulk_insert)};
}

std::vector<Measurements> rows_insert_at_once(MeasuredStore& store) {
    return {fill(store, store.options.entries / 2, store.options.entries / 2)};
}

std::vector<Measurements> rows_insert_more(MeasuredStore& store) {
    const auto session = store.engine().rows();
    Users users(store, store.keys);
    const Measurements inserts = measured_within_seconds(
        store.options, store.keys, [&](std::uint64_t n) { session->insert(users(store.keys + n)); });
    const Measurements figures = with_inserted_bytes(store, users, inserts);
    expect_row(store, *session, users(store.keys - 1));
    return {figures};
}

std::vector<Measurements> rows_at_rest(MeasuredStore& store) {
    Measurements figures = measured_once(1, [&] { wait_until_at_rest(store); });
    figures.live_bytes = Users(store, store.keys).bytes_of(static_cast<double>(store.keys));
    return {figures};
}

std::vector<Measurements> rows_get(MeasuredStore& store) {
    const auto session = store.engine().rows();
    return {look_up(store, 32, [&](const User& expected, User& found) { return session->get(expected.id, found); })};
}

std::vector<Measurements> rows_find(MeasuredStore& store) {
    const auto session = store.engine().rows();
    return {
        look_up(store, 33, [&](const User& expected, User& found) { return session->find(expected.email, found); })};
}

std::vector<Measurements> rows_range(MeasuredStore& store) {
    const auto session = store.engine().rows();
    const Users users(store, store.keys);
    Random random(34);
    return {measured_within_seconds(store.options, queries(store, 10), [&](std::uint64_t) {
        const std::uint64_t first = random.below(store.keys - rows_per_range);
        const std::uint64_t end = first + rows_per_range;
        store.expect(session->read_range(first, end - 1) == users.totals(first, end), "a range of rows", first);
    })};
}

std::vector<Measurements> rows_of_team(MeasuredStore& store) {
    return {read_teams(store, *store.engine().rows(), queries(store, 10))};
}

std::vector<Measurements> rows_count(MeasuredStore& store) {
    const auto session = store.engine().rows();
    Random random(37);
    return {measured_within_seconds(store.options, queries(store, 100), [&](std::uint64_t) {
        const std::uint64_t city = random.below(cities);
        store.expect(session->count_city(city) == (store.keys - city + cities - 1) / cities, "a count by index", city);
    })};
}

std::vector<Measurements> rows_count_all(MeasuredStore& store) {
    const auto session = store.engine().rows();
    return {measured_within_seconds(store.options, queries(store, 1000), [&](std::uint64_t n) {
        store.expect(session->count_all() == store.keys, "the count of all rows", n);
    })};
}

std::vector<Measurements> rows_sum(MeasuredStore& store) {
    const auto session = store.engine().rows();
    Users users(store, store.keys);
    std::uint64_t expected = 0;
    for (std::uint64_t id = 0; id < store.keys; ++id) expected += users(id).visits;
    const auto sum = [&](std::uint64_t n) { store.expect(session->sum_visits() == expected, "the sum of a field", n); };
    sum(0); // maps the pages, which would otherwise dominate the few scans that follow
    Measurements figures = measured_within_seconds(store.options, queries(store, 1000), sum);
    figures.operations *= static_cast<double>(store.keys);
    return {figures};
}

// Each row is updated at most once, and moves to a city that was empty before.
std::vector<Measurements> rows_update(MeasuredStore& store) {
    const auto session = store.engine().rows();
    const Permutation order(store.keys, 5);
    const auto new_city = [&](std::uint64_t n) { return cities + n % cities; };
    Measurements figures = measured_within_seconds(store.options, std::min(store.options.reads(), store.keys),
                                                   [&](std::uint64_t n) { session->update(order(n), new_city(n)); });
    const auto done = static_cast<std::uint64_t>(figures.operations);
    Users users(store, store.keys);
    for (std::uint64_t n = 0; n < done; n += 1 + done / 100) {
        User expected = users(order(n));
        expected.city = new_city(n);
        ++expected.visits;
        expect_row(store, *session, expected);
    }
    store.expect(session->count_city(new_city(0)) == (done + cities - 1) / cities, "the index after updates", done);
    figures.user_bytes = users.bytes_of(figures.operations);
    figures.live_bytes = users.bytes_of(static_cast<double>(store.keys));
    return {figures};
}

std::vector<Measurements> rows_migrate(MeasuredStore& store) {
    const auto session = store.engine().rows();
    leave_idle(store, 5); // so that no work for earlier writes is counted
    std::vector<User> samples;
    for (std::uint64_t id = 0; id < store.keys; id += 1 + store.keys / 100)
        store.expect(session->get(id, samples.emplace_back()), "a row before the migration", id);
    Measurements figures =
        with_delayed_work(store, measured_once(static_cast<double>(store.keys), [&] { session->migrate(); }));
    User found;
    for (User& row : samples) {
        row.note += '!';
        store.expect(session->find(row.email, found) && found == row, "a migrated row", row.id);
    }
    const Users users(store, store.keys);
    RowTotals expected = users.totals(0, store.keys);
    expected.bytes += expected.rows;
    store.expect(session->read_range(0, store.keys) == expected, "the migrated rows", store.keys);
    figures.user_bytes = figures.live_bytes = users.bytes_of(figures.operations);
    return {figures};
}

std::vector<Measurements> rows_scan_after_erase(MeasuredStore& store) {
    prepare(store, store.options.entries / 5);
    store.engine().wait_until_idle();
    const auto session = store.engine().rows();
    const std::uint64_t first = store.keys - store.keys / 100;
    session->erase_below(first);
    leave_idle(store, 10);
    Measurements figures = scan_table(store, *session, first);
    figures.disk_bytes = bytes_on_disk(store.directory());
    return {figures};
}

std::vector<Measurements> rows_scan_few(MeasuredStore& store) {
    prepare(store, store.options.entries / 500);
    store.engine().wait_until_idle();
    return {scan_table(store, *store.engine().rows(), 0)};
}

std::vector<Measurements> rows_open_after_crash(MeasuredStore& store) { return {open_after_crash(store, 0)}; }

std::vector<Measurements> rows_open_after_idle_crash(MeasuredStore& store) { return {open_after_crash(store, 60)}; }

std::vector<Measurements> large_rows_insert(MeasuredStore& store) {
    const auto session = store.engine().rows();
    const std::uint64_t count = store.options.entries / 100;
    const Values notes(large_note_bytes, store.options.compressed);
    Users users(notes, count);
    return {
        with_inserted_bytes(store, users, measured(count, 1, [&](std::uint64_t id) { session->insert(users(id)); }))};
}

std::vector<Measurements> large_rows_update(MeasuredStore& store) {
    constexpr std::uint64_t passes = 3;
    const auto session = store.engine().rows();
    const auto update_all = [&] {
        for (std::uint64_t pass = 1; pass <= passes; ++pass) {
            const Permutation order(store.keys, pass);
            for (std::uint64_t n = 0; n < store.keys; ++n) session->update(order(n), order(n) % cities + pass);
        }
    };
    Measurements figures =
        with_delayed_work(store, measured_once(static_cast<double>(passes * store.keys), update_all));
    const Values notes(large_note_bytes, store.options.compressed);
    Users users(notes, store.keys);
    for (std::uint64_t id = 0; id < store.keys; ++id) {
        User expected = users(id);
        expected.city += passes;
        expected.visits += passes;
        expect_row(store, *session, expected);
    }
    figures.user_bytes = users.bytes_of(figures.operations);
    figures.live_bytes = users.bytes_of(static_cast<double>(store.keys));
    return {figures};
}

std::vector<Measurements> rows_in_transaction(MeasuredStore& store) {
    fill(store, store.options.entries / 100, 100);
    store.engine().wait_until_idle();
    const auto session = store.engine().rows();
    session->begin_reading();
    return {read_teams(store, *session, queries(store, 100))};
}

std::vector<Measurements> rows_in_old_transaction(MeasuredStore& store) {
    const auto session = store.engine().rows();
    session->begin_reading();
    read_teams(store, *session, 1); // takes the snapshot
    put_unrelated(store, store.options.entries * 3 / 10);
    return {read_teams(store, *session, queries(store, 100))};
}

// Nothing is flushed before the first close, as in a program that simply exits.
std::vector<Measurements> rows_open_get_close(MeasuredStore& store) {
    fill(store, store.options.entries / 10, 100);
    store.close();
    Users users(store, store.keys);
    Random random(38);
    return {measured_after(
        store.options, 200, [](std::uint64_t) {},
        [&](std::uint64_t) {
            store.open(Purpose::rows);
            expect_row(store, *store.engine().rows(), users(random.below(store.keys)));
            store.close();
        })};
}

std::vector<Measurements> open_many_stores(MeasuredStore& store) {
    constexpr std::uint64_t rows = 1000;
    raise_descriptor_limit();
    const auto anonymous_bytes = [] { return number_in("/proc/self/status", "RssAnon:") * 1024; };
    const double anonymous_before = anonymous_bytes();
    Users users(store, rows);
    std::vector<std::unique_ptr<Engine>> engines;
    std::vector<std::unique_ptr<RowSession>> sessions;
    Measurements figures = measured(std::max<std::uint64_t>(store.options.entries / 5000, 2), 1, [&](std::uint64_t n) {
        const std::string directory = store.directory() + "/" + std::to_string(n);
        std::filesystem::create_directory(directory);
        engines.push_back(store.open_another(directory, Purpose::rows, rows));
        sessions.push_back(engines.back()->rows());
        for (std::uint64_t id = 0; id < rows; ++id) sessions.back()->insert(users(id));
    });
    for (const auto& session : sessions) expect_row(store, *session, users(rows - 1));
    figures.threads = number_in("/proc/self/status", "Threads:");
    figures.resident_bytes = number_in("/proc/self/status", "VmRSS:") * 1024;
    figures.heap_bytes = anonymous_bytes() - anonymous_before;
    // The iterator has a descriptor of its own.
    figures.descriptors =
        static_cast<double>(std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}) - 1);
    return {figures};
}

} // namespace bench::work
