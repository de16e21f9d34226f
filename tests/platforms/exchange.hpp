// A store that one platform after another checks and extends. It uses every built-in codec, indexes and TTLs.
#pragma once

#include <kvilt/codec/byte_span.hpp>
#include <kvilt/codec/calendar.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/codec/path.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <array>
#include <chrono>
#include <deque>
#include <list>
#include <map>
#include <set>
#include <stdexcept>
#include <unordered_map>
#include <variant>

namespace platforms::exchange {

using namespace kvilt;
using namespace kvilt::ext;
using namespace std::chrono;

enum class Colour : std::uint8_t { red, green = 7, blue = 200 };
enum class Wide : long { below = -3, above = 1 << 20 };

struct Numbers {
    bool flag{};
    char letter{};
    signed char tiny{};
    std::byte byte{};
    char16_t unit{};
    short small_one{};
    unsigned plain{};
    long native{};
    unsigned long unsigned_native{};
    long long large{};
    std::size_t size{};
    float single{};
    double precise{};
    Colour colour{};
    Wide wide{};
    bool operator==(const Numbers&) const = default;
};

struct Times {
    system_clock::time_point now{};
    sys_time<nanoseconds> exact{};
    sys_days date{};
    milliseconds pause{};
    minutes delay{};
    hours shift{};
    years age{};
    year_month_day birthday{};
    month_day anniversary{};
    weekday day_off{};
    local_seconds alarm{};
    bool operator==(const Times&) const = default;
};

struct Tree {
    std::string name{};
    std::vector<Tree> children{};
    bool operator==(const Tree&) const = default;
};

struct Deposit {
    int cents{};
    bool operator==(const Deposit&) const = default;
};
template <class Unit>
struct Amount {
    Unit count{};
    bool operator==(const Amount&) const = default;
};

struct Containers {
    std::optional<int> maybe{};
    std::vector<long> longs{};
    std::vector<bool> flags{};
    std::array<std::uint16_t, 3> triple{};
    std::deque<std::string> queue{};
    std::list<double> chain{};
    std::set<Colour> colours{};
    std::map<std::string, int> counts{};
    std::unordered_map<int, std::string> names{};
    std::pair<int, std::string> pair{};
    std::tuple<char, long, std::string> tuple{};
    std::variant<std::monostate, Deposit, Amount<Deposit>, std::string> event{};
    Tree tree{};
    std::filesystem::path file{};
    bool operator==(const Containers&) const = default;
};

struct Row {
    std::uint32_t visit{};
    long number{};
    CaseInsensitive author{};
    Descending<std::int64_t> rank{};
    std::vector<std::string> tags{};
    Numbers numbers{};
    Times times{};
    Containers containers{};
};
using Rows = Table<Row, PrimaryKey<&Row::visit, &Row::number>, UniqueIndex<&Row::rank>, Index<&Row::author>>;

using Key = std::tuple<std::uint32_t, char, long, unsigned long, double, Colour, std::optional<std::string>,
                       sys_time<nanoseconds>, year_month_day, std::filesystem::path>;

inline constexpr long rows_per_visit = 200;

inline Row row_of(std::uint32_t visit, long n) {
    const int i = static_cast<int>(n);
    const std::string text = "größe 𝄞 " + std::to_string(n);
    Row row{visit, n - 100, n % 2 == 0 ? "Ann" : "BOB", std::int64_t{visit} * 1000 + n, {text, ""}};
    row.numbers = {n % 2 == 0,    '\xf0',    -5,       std::byte{200}, u'ß', -300,         4'000'000'000, -n - 1,
                   4'000'000'000, INT64_MIN, SIZE_MAX, 1.5f,           -0.1, Colour::blue, Wide::below};
    row.times = {system_clock::time_point(seconds(1'700'000'000 + n) + microseconds(7)),
                 sys_time<nanoseconds>(nanoseconds(123'456'789 + n)),
                 sys_days(days(-i)),
                 -1ms,
                 5min,
                 100h,
                 years(40),
                 2026y / December / 30,
                 February / 29,
                 Sunday,
                 local_seconds(seconds(n))};
    row.containers = {i,
                      {-1, n},
                      {true, false},
                      {1, 2, 65535},
                      {text},
                      {0.25},
                      {Colour::red, Colour::green},
                      {{text, i}},
                      {{i, text}, {-1, ""}},
                      {i, text},
                      {'\x80', -n, text},
                      Amount<Deposit>{{i}},
                      {"root", {{text, {}}}},
                      u8"données/файл.txt"};
    return row;
}

inline Key key_of(std::uint32_t visit, long n) {
    return {visit,
            n < 100 ? 'a' : '\xf0',
            n - 150,
            4'000'000'000,
            -0.5,
            Colour::green,
            "text",
            sys_time<nanoseconds>(nanoseconds(n)),
            1999y / March / 1,
            u8"/дом/a b/"};
}

inline void need(bool holds, const char* what) {
    if (!holds) throw std::runtime_error(std::string("the exchanged store has wrong ") + what);
}

class Visitor {
public:
    explicit Visitor(const std::string& directory) : db_(Database::open(directory).value()) {}

    // Checks what all earlier visitors have written, and adds to it. Returns the number of earlier visitors.
    std::uint32_t run() {
        const auto earlier = db_.get<std::uint32_t>("visits").value().value_or(0);
        for (std::uint32_t visit = 0; visit < earlier; ++visit) check(visit);
        add(earlier);
        check(earlier);
        need(rows_.by<&Row::author>("ann").count().value() == (earlier + 1) * rows_per_visit / 2, "index entries");
        db_.put("visits", earlier + 1).value();
        db_.verify().value();
        db_.close().value();
        return earlier;
    }

private:
    // Leaves some of the rows in SSTables, and the rest in the WAL.
    void add(std::uint32_t visit) {
        for (long n = 0; n < rows_per_visit; ++n) {
            if (n == rows_per_visit / 2) db_.compact().value();
            rows_.put(row_of(visit, n)).value();
            keys_.put(key_of(visit, n), n).value();
        }
        sessions_.put(2 * visit, "kept", {.expires_in = 24h}).value();
        sessions_.put(2 * visit + 1, "expired", {.expires_in = 1ms}).value();
        const std::byte blob[] = {std::byte{0}, std::byte{255}, static_cast<std::byte>(visit)};
        db_.put(std::span(blob), std::span(blob)).value();
        Environment::system().clock->sleep_for(20ms);
    }

    void check(std::uint32_t visit) {
        for (long n = 0; n < rows_per_visit; ++n) {
            const Row wanted = row_of(visit, n);
            const Row row = rows_.by<&Row::rank>(wanted.rank.value).first().value().value();
            need(row.visit == visit && row.number == wanted.number && row.tags == wanted.tags, "rows");
            need(row.numbers == wanted.numbers, "numbers");
            need(row.times == wanted.times, "times");
            need(row.containers == wanted.containers, "containers");
        }
        long next = 0;
        for (const auto& [key, n] : keys_.scan())
            if (std::get<0>(key) == visit) need(n == next++ && key == key_of(visit, n), "keys");
        need(next == rows_per_visit, "keys");
        const auto left = sessions_.ttl(2 * visit).value();
        need(left > 12h && left <= 24h && !sessions_.get(2 * visit + 1).value(), "TTLs");
        const std::string blob{'\0', '\xff', static_cast<char>(visit)};
        need(db_.get(blob).value() == blob, "bytes");
    }

    Database db_;
    Rows rows_ = Rows::open(db_, "rows").value();
    Map<Key, long> keys_ = Map<Key, long>::open(db_, "keys").value();
    Map<std::uint32_t, std::string> sessions_ = Map<std::uint32_t, std::string>::open(db_, "sessions").value();
};

} // namespace platforms::exchange
