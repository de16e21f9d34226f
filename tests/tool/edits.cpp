// The application for edits.py. With an argument, it creates the store `db`, whose collections use every built-in
// codec. It always verifies all tables, and prints some of their contents.
#include <kvilt/codec/calendar.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/codec/path.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <iostream>
#include <map>
#include <set>
#include <variant>

using namespace std::chrono;
using namespace std::string_literals;
using kvilt::CaseInsensitive;
using kvilt::Descending;
using kvilt::Index;
using kvilt::PrimaryKey;
using kvilt::UniqueIndex;
using std::filesystem::path;

enum class Role : std::int8_t { guest = -1, admin = 1 };
struct Tree {
    std::vector<Tree> children{};
};
struct Event {
    CaseInsensitive name{};
    Descending<sys_time<nanoseconds>> at{};
    std::optional<Descending<CaseInsensitive>> alias{};
    path file{};
    std::set<CaseInsensitive> tags{};
    year_month_day date{};
    weekday on = Sunday;
    Descending<double> score{};
    milliseconds took{};
    std::tuple<year, month, day, year_month, month_day, local_seconds, sys_days, duration<float>> calendar{};
    Descending<std::tuple<Role, char, bool, std::vector<std::byte>, std::array<Descending<path>, 1>>> mixed{};
    std::map<std::int64_t, std::variant<std::monostate, std::uint64_t>> extra{};
    Tree tree{};
};
using Events =
    kvilt::Table<Event, PrimaryKey<&Event::name, &Event::at>, UniqueIndex<&Event::alias>,
                 Index<&Event::file, &Event::tags>, Index<&Event::date, &Event::on, &Event::score, &Event::took>,
                 Index<&Event::calendar, &Event::mixed>>;

// Its key differs from its value, so the tool cannot derive one from the other.
struct Code {
    std::string text{};
};
template <char mark>
struct CodeCodec {
    static constexpr std::string_view schema = "code";
    static void append(std::string& to, const Code& code) { to += mark + code.text; }
    static kvilt::Result<Code> decode(kvilt::Bytes bytes) { return Code{std::string(bytes.substr(1))}; }
};
template <>
struct kvilt::KeyCodec<Code> : CodeCodec<'k'> {};
template <>
struct kvilt::ValueCodec<Code> : CodeCodec<'v'> {};
struct Part {
    Code code{};
    Code maker{};
    int stock = 0;
};
using Parts = kvilt::Table<Part, PrimaryKey<&Part::code>, Index<&Part::maker>, Index<&Part::stock>>;

struct Note {
    int id = 0;
    std::string text{};
    std::size_t length() const { return text.size(); }
};
using Notes = kvilt::Table<Note, PrimaryKey<&Note::id>, kvilt::AutoIncrement,
                           UniqueIndex<kvilt::computed<"length", 1, &Note::length>>>;

struct OldUser {
    struct Home {
        std::string city{};
    };
    int id = 0;
    std::int16_t age = 0;
    Home home{};
};
struct User {
    struct Home {
        std::string city{};
        int zip = 99;
    };
    int id = 0;
    Home home{};
    std::optional<std::int64_t> age{};
    std::set<CaseInsensitive> teams{"All"};
    Role role = Role::guest;
};
using OldUsers = kvilt::Table<OldUser, PrimaryKey<&OldUser::id>>;
using Users = kvilt::Table<User, PrimaryKey<&User::id>, Index<&User::teams, &User::age>, Index<&User::home>>;

struct Wide {
    int id = 0;
    int more = 5;
};
struct Narrow {
    std::int64_t id = 0;
};
using Queue = kvilt::Map<Descending<sys_seconds>, seconds>;

namespace {

void create_events(kvilt::Database& db) {
    using Time = sys_time<nanoseconds>;
    auto events = Events::open(db, "events").value();
    events
        .put({"Launch",
              Time(sys_days(2027y / 1 / 31) + 9h + 5ms),
              "Go",
              "/a//b/",
              {"X", "y"},
              2024y / 2 / 29,
              Monday,
              1.5,
              90min},
             {.expires_in = 24h})
        .value();
    Event low{"\0\xff"s, Time::min(), {}, "", {""}, year::min() / 0 / 0, Sunday, -0.0, milliseconds::min()};
    low.calendar = {year::min(),           January, 1d, 0y / 1, February / 29, local_seconds(-1s), sys_days::min(),
                    duration<float>(1e-7F)};
    Tree* leaf = &low.tree;
    for (int level = 1; level < 128; ++level) leaf = &leaf->children.emplace_back();
    events.put(low).value();
    Event high{"",
               Time::max(),
               {},
               "../\xc3\x84",
               {"z"},
               2023y / 2 / 30,
               weekday(255),
               std::bit_cast<double>(~std::uint64_t{7}),
               milliseconds::max()};
    high.calendar = {year::max(),
                     month(255),
                     day(255),
                     9999y / 12,
                     month(13) / 1,
                     local_seconds::max(),
                     sys_days(9999y / 12 / 31),
                     duration<float>::max()};
    high.mixed.value = {Role::guest, '\xff', true, {std::byte{0}, std::byte{255}}, {path("/")}};
    high.extra = {{INT64_MIN, {}}, {INT64_MAX, UINT64_MAX}};
    events.put(high).value();
}

void create(kvilt::Database& db) {
    create_events(db);
    for (const int id : {1, 2, 3}) {
        OldUsers::open(db, "users").value().put({id, 30, {"Oslo"}}).value();
        Parts::open(db, "parts").value().put({{std::to_string(id)}, {"acme"}, id}).value();
        Notes::open(db, "notes").value().put({id, std::string(static_cast<std::size_t>(id), 'n')}).value();
        Queue::open(db, "queue").value().put(sys_seconds(days(id)), seconds(id)).value();
    }
    Notes::open(db, "notes", kvilt::migration<1>([](const Note& note) { return note; })).value();
    kvilt::Map<path, CaseInsensitive>::open(db, "files").value().put("/etc/hosts", "Text").value();
    kvilt::Map<Descending<Role>, Role>::open(db, "deputies").value().put(Role::admin, Role::guest).value();

    // Neither type can hold all values of the other, so the last write merges their schemas.
    for (const char* key : {"Wide", "Merged"})
        kvilt::Map<CaseInsensitive, Wide>::open(db, "forks").value().put(key, {2, 7}).value();
    kvilt::Map<CaseInsensitive, Narrow>::open_existing(db, "forks").value().put("Merged", {3}).value();
}

void check(kvilt::Database& db) {
    auto events = Events::open(db, "events").value();
    auto users = Users::open(db, "users").value();
    auto notes = Notes::open(db, "notes", kvilt::migration<1>()).value();
    events.verify().value();
    users.verify().value();
    notes.verify().value();
    Parts::open(db, "parts").value().verify().value();
    for (const Event& event : events.scan()) std::cout << "took=" << event.took.count() << ' ';
    for (const User& user : users.scan()) std::cout << user.home.city << '=' << user.home.zip << ' ';
    auto queue = Queue::open(db, "queue").value();
    for (const auto& [due, wait] : queue.scan()) std::cout << "wait=" << wait.count() << ' ';
    if (db.get("insert").value()) std::cout << "id=" << notes.insert({}).value();
}

} // namespace

int main(int count, char**) {
    try {
        auto db = kvilt::Database::open("db").value();
        if (count > 1) create(db);
        check(db);
    } catch (const std::exception& error) {
        std::cerr << error.what() << '\n';
        return 1;
    }
}
