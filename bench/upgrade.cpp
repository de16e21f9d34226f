// Compares the time and peak disk use of bulk changes to a table with SQLite's, if SQLite is installed.
//
//     bench_upgrade [rows] [directory]
//
// CPU time includes background threads, and closing and reopening the store. Both stores start compacted and use
// default options.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include "measuring.hpp"
#include <cstdio>
#include <ctime>
#include <functional>
#include <sys/stat.h>
#ifdef KVILT_BENCH_SQLITE
#include <sqlite3.h>
#endif

namespace {

struct User {
    int id = 0, city = 0, age = 0, score = 0;
    std::string note;
};
template <class... More>
using Users =
    kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<&User::city>, kvilt::Index<&User::age>, More...>;
using ScoredUsers = Users<kvilt::Index<&User::score>>;

double megabytes_in(const std::string& directory) {
    double bytes = 0;
    for (const auto& file : std::filesystem::recursive_directory_iterator(directory))
        if (struct stat status{}; ::stat(file.path().c_str(), &status) == 0)
            bytes += 512 * static_cast<double>(status.st_blocks);
    return bytes / 1e6;
}

void measure(const char* name, const std::string& directory, const std::function<void()>& work) {
    const double before = megabytes_in(directory);
    double peak = before;
    const std::clock_t began = std::clock();
    const auto began_at = std::chrono::steady_clock::now();
    {
        const std::jthread watcher([&](const std::stop_token& stop) {
            for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::milliseconds(25)))
                peak = std::max(peak, megabytes_in(directory));
        });
        work();
    }
    std::printf("%-28s %6.2f s, %6.2f s CPU, %5.0f MB before, %5.0f MB at the peak\n", name,
                std::chrono::duration<double>(std::chrono::steady_clock::now() - began_at).count(),
                static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC, before, peak);
}

void run_kvilt(const std::string& directory, int rows) {
    const auto step = [&](const char* name, const std::function<void(kvilt::Database&)>& work) {
        kvilt::Database::open(directory).value().compact().value();
        measure(name, directory, [&] {
            {
                auto db = kvilt::Database::open(directory).value();
                work(db);
            }
            kvilt::Database::open(directory).value(); // runs any compaction that the work has made overdue
        });
    };
    const auto change = kvilt::migration<1>([](User user) { return user.note += '!', user; });
    step("kvilt: fill", [&](kvilt::Database& db) {
        auto users = Users<>::open(db, "users").value();
        for (int id = 0; id < rows; ++id)
            users.put({id, id % 100, id % 80, static_cast<int>(id * 7'919L % rows), std::string(100, 'x')}).value();
    });
    step("kvilt: add an index", [&](kvilt::Database& db) { ScoredUsers::open(db, "users").value(); });
    step("kvilt: migrate", [&](kvilt::Database& db) { ScoredUsers::open(db, "users", change).value(); });
    step("kvilt: erase half", [&](kvilt::Database& db) {
        auto users = ScoredUsers::open(db, "users", change).value();
        users.erase(users.query().less_than(rows / 2)).value();
    });
    step("kvilt: drop", [&](kvilt::Database& db) { kvilt::drop_table(db, "users").value(); });
}

#ifdef KVILT_BENCH_SQLITE
void run_sqlite(const std::string& directory, int rows) {
    const auto execute = [&](const std::string& sql) {
        sqlite3* db = nullptr;
        sqlite3_open((directory + "/db").c_str(), &db);
        if (sqlite3_exec(db, sql.c_str(), nullptr, nullptr, nullptr) != SQLITE_OK)
            throw std::runtime_error(sqlite3_errmsg(db));
        sqlite3_close(db);
    };
    const auto step = [&](const char* name, const std::string& sql) {
        execute("vacuum");
        measure(name, directory, [&] { execute("begin;" + sql + ";commit"); });
    };
    const std::string count = std::to_string(rows);
    const std::string columns = "(id integer primary key, city int, age int, score int, note text);";
    const std::string two_indexes = "create index c on users(city); create index a on users(age);";
    const std::string third_index = "create index s on users(score)";
    step("SQLite: fill", "create table users" + columns + two_indexes +
                             "with recursive n(i) as (select 0 union all select i + 1 from n limit " + count +
                             ") insert into users select i, i % 100, i % 80, i * 7919 % " + count + ", '" +
                             std::string(100, 'x') + "' from n");
    step("SQLite: add an index", third_index);
    step("SQLite: migrate in place", "update users set note = note || '!'");
    step("SQLite: migrate by copying", "create table next" + columns +
                                           "insert into next select id, city, age, score, note || '!' from users;"
                                           "drop table users; alter table next rename to users;" +
                                           two_indexes + third_index);
    step("SQLite: erase half", "delete from users where id < " + count + " / 2");
    step("SQLite: drop", "drop table users");
}
#endif

} // namespace

int main(int argc, char** argv) {
    const int rows = argc > 1 ? std::stoi(argv[1]) : 1'000'000;
    const std::string parent = argc > 2 ? argv[2] : "";
    std::printf("%d rows on %s\n", rows, bench::machine().c_str());
    run_kvilt(bench::TemporaryDirectory(parent).path(), rows);
#ifdef KVILT_BENCH_SQLITE
    run_sqlite(bench::TemporaryDirectory(parent).path(), rows);
#endif
}
