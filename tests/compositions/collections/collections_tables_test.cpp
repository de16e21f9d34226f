// Applies random changes and queries to a table, and compares the results with a std::map model.
#include <kvilt/kvilt.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../campaign.hpp"
#include "../history/history_generator.hpp"
#include "../matrix.hpp"
#include <algorithm>
#include <map>
#include <memory>
#include <tuple>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;
using history::RandomNumbers;

namespace {

struct Item {
    std::string owner{};
    std::string name{};
    std::uint16_t number = 0;
    std::optional<std::uint32_t> ticket{};
    std::string note{};
    std::vector<int> marks{};
    bool operator==(const Item&) const = default;
};
using ItemKey = PrimaryKey<&Item::owner, &Item::name, &Item::number>;
using Items = Table<Item, ItemKey>;
using IndexedItems =
    Table<Item, ItemKey, Index<&Item::number, &Item::name>, UniqueIndex<&Item::ticket>, Index<&Item::marks>>;
using Key = std::tuple<std::string, std::string, std::uint16_t>;

Key key_of(const Item& item) { return {item.owner, item.name, item.number}; }

template <class S, class Described>
class TableHistory {
    static constexpr bool ordered = S::template has<Capability::ordered_keys>;
    static constexpr bool indexed = std::same_as<Described, IndexedItems>;

public:
    TableHistory(const typename S::Options& options, std::uint64_t seed) : options_(options), seed_(seed) { open(); }

    void play(std::size_t operations) {
        for (std::size_t n = 0; n < operations; ++n) {
            RandomNumbers draw(mix(seed_, n));
            const std::size_t kind = draw.below(100);
            if (kind < 70)
                change(draw);
            else if (kind < 98)
                ask(draw);
            else
                reopen(draw);
        }
        compare();
    }

private:
    static std::string text(RandomNumbers& draw) { return std::string(draw.below(4), "\0a\xff"[draw.below(3)]); }
    static Item item(RandomNumbers& draw) {
        std::optional<std::uint32_t> ticket;
        if (!draw.one_in(4)) ticket = static_cast<std::uint32_t>(draw.below(1'000));
        std::vector<int> marks(draw.below(4));
        for (int& mark : marks) mark = static_cast<int>(draw.below(8));
        return {
            text(draw), text(draw), static_cast<std::uint16_t>(draw.below(4) * 255), ticket, history::make_value(draw),
            marks};
    }

    // Whether a unique index refuses the row.
    bool refuses(const Item& row) const {
        return indexed && row.ticket && std::any_of(rows_.begin(), rows_.end(), [&](const auto& other) {
                   return other.second.ticket == row.ticket && other.first != key_of(row);
               });
    }

    void change(RandomNumbers& draw) {
        if constexpr (ordered)
            if (draw.one_in(20)) return erase_many(draw);
        const Item row = item(draw);
        const auto& [owner, name, number, ticket, note, marks] = row;
        const auto found = rows_.find(key_of(row));
        const auto present = found == rows_.end() ? std::nullopt : std::optional(found->second);
        const std::size_t kind = draw.below(8);
        if (refuses(row)) {
            REQUIRE(items_->put(row).error() == Errc::exists);
            REQUIRE(items_->get(owner, name, number).value() == present);
        } else if (kind == 0) {
            REQUIRE(items_->put_if_absent(row).value() == !present);
            rows_.emplace(key_of(row), row);
        } else if (kind == 1) {
            const auto change = [&](Item& old) {
                old.note = note;
                old.ticket = ticket;
                old.marks = marks;
            };
            REQUIRE(items_->update_and_get(owner, name, number, change).value() == (present ? row : present));
            if (present) found->second = row;
        } else if (kind == 2) {
            REQUIRE(items_->take(owner, name, number).value() == present);
            rows_.erase(key_of(row));
        } else if (kind == 3) {
            items_->erase(owner, name, number).value();
            rows_.erase(key_of(row));
        } else if (kind == 4 && !indexed) {
            const Item other = item(draw);
            if constexpr (!indexed) {
                Batch batch;
                batch.in(*items_).put(row);
                batch.in(*items_).erase(other.owner, other.name, other.number);
                store_->apply(batch).value();
            }
            rows_[key_of(row)] = row;
            rows_.erase(key_of(other));
        } else if (kind == 5) {
            REQUIRE(items_->get(owner, name, number).value() == present);
            REQUIRE(items_->contains(owner, name, number).value() == present.has_value());
        } else {
            items_->put(row).value();
            rows_[key_of(row)] = row;
        }
    }

    void erase_many(RandomNumbers& draw) {
        const Item a = item(draw);
        const Item b = item(draw);
        const auto erase = [&](const auto& query, const std::vector<Item>& expected) {
            items_->erase(query, {.sync = detail::collections::on_disk<S> && draw.one_in(4)}).value();
            for (const Item& row : expected) rows_.erase(key_of(row));
        };
        const std::vector<Item> own = rows_where([&](const Item& row) { return row.owner == a.owner; });
        switch (draw.below(indexed ? 8 : 5)) {
        case 0:
            items_->clear().value();
            rows_.clear();
            break;
        case 1:
            erase(items_->query(a.owner).reverse().limit(2),
                  {own.end() - std::min<long>(2, std::ssize(own)), own.end()});
            break;
        case 2:
            if constexpr (detail::collections::ordered<S>)
                erase(items_->query().at_least(a.owner).less_than(b.owner),
                      rows_where([&](const Item& row) { return row.owner >= a.owner && row.owner < b.owner; }));
            break;
        case 5:
            if constexpr (indexed)
                erase(items_->template by<&Item::number>(a.number).at_least(b.name),
                      rows_where([&](const Item& row) { return row.number == a.number && row.name >= b.name; }));
            break;
        case 6:
            if constexpr (indexed)
                erase(items_->template by<&Item::ticket>(a.ticket),
                      rows_where([&](const Item& row) { return row.ticket == a.ticket; }));
            break;
        case 7:
            if constexpr (indexed && detail::collections::ordered<S>) {
                auto rows = rows_marked(2, 5, false);
                rows.resize(std::min<std::size_t>(rows.size(), 3));
                erase(items_->template by<&Item::marks>().between(2, 5).limit(3), rows);
            }
            break;
        default:
            erase(items_->query(a.owner).between(a.name, b.name), rows_where([&](const Item& row) {
                      return row.owner == a.owner && row.name >= a.name && row.name <= b.name;
                  }));
        }
        REQUIRE(items_->verify().value() == rows_.size());
    }

    template <class Wanted>
    std::vector<Item> rows_where(Wanted wanted) const {
        std::vector<Item> rows;
        for (const auto& [key, row] : rows_)
            if (wanted(row)) rows.push_back(row);
        return rows;
    }

    // The rows with a mark in [first, last], in the order of their first match.
    std::vector<Item> rows_marked(int first, int last, bool reverse) const {
        std::vector<Item> matches;
        for (int mark = first; mark <= last; ++mark)
            for (const auto& [key, row] : rows_)
                if (std::ranges::count(row.marks, mark) != 0) matches.push_back(row);
        if (reverse) std::reverse(matches.begin(), matches.end());
        std::vector<Item> rows;
        for (const Item& row : matches)
            if (std::ranges::count(rows, row) == 0) rows.push_back(row);
        return rows;
    }

    // Asks in one go, and in pages of random size.
    template <class Query>
    void check(Query query, std::vector<Item> expected, RandomNumbers& draw) {
        const bool reverse = draw.one_in(2);
        if (reverse) std::reverse(expected.begin(), expected.end());
        if (reverse) query = query.reverse();
        check_in_order(query, expected, draw);
    }
    template <class Query>
    void check_in_order(const Query& query, const std::vector<Item>& expected, RandomNumbers& draw) {
        std::vector<Item> rows;
        for (const Item& row : query) rows.push_back(row);
        REQUIRE(rows == expected);
        REQUIRE(query.count().value() == expected.size());
        rows.clear();
        PageToken token;
        do {
            auto page = query.limit(draw.from_to(1, 5)).after(token).page().value();
            std::move(page.rows.begin(), page.rows.end(), std::back_inserter(rows));
            token = page.next;
        } while (!token.empty());
        REQUIRE(rows == expected);
    }

    void ask(RandomNumbers& draw) {
        if constexpr (ordered) {
            const Item a = item(draw);
            const Item b = item(draw);
            if constexpr (indexed)
                if (draw.one_in(2)) return ask_indexes(a, b, draw);
            switch (draw.below(5)) {
            case 0:
                return check(items_->query(a.owner), rows_where([&](const Item& row) { return row.owner == a.owner; }),
                             draw);
            case 1:
                return check(items_->query(a.owner).between(a.name, b.name), rows_where([&](const Item& row) {
                                 return row.owner == a.owner && row.name >= a.name && row.name <= b.name;
                             }),
                             draw);
            case 2:
                return check(items_->query(a.owner).prefix(a.name), rows_where([&](const Item& row) {
                                 return row.owner == a.owner && row.name.starts_with(a.name);
                             }),
                             draw);
            case 3: {
                const int below = static_cast<int>(draw.below(5)) * 20'000 - 1;
                return check(items_->query(a.owner, a.name).at_least(b.number).less_than(below),
                             rows_where([&](const Item& row) {
                                 return row.owner == a.owner && row.name == a.name && row.number >= b.number &&
                                        row.number < below;
                             }),
                             draw);
            }
            default:
                return check(items_->query(a.owner).less_than(a.name),
                             rows_where([&](const Item& row) { return row.owner == a.owner && row.name < a.name; }),
                             draw);
            }
        }
    }

    void ask_indexes(const Item& a, const Item& b, RandomNumbers& draw) {
        const auto ticket = rows_where([&](const Item& row) { return row.ticket == a.ticket; });
        check(items_->template by<&Item::ticket>(a.ticket), ticket, draw);
        auto rows = rows_where([&](const Item& row) { return row.number == a.number && row.name >= b.name; });
        std::sort(rows.begin(), rows.end(),
                  [](const Item& x, const Item& y) { return std::tie(x.name, x.owner) < std::tie(y.name, y.owner); });
        check(items_->template by<&Item::number>(a.number).at_least(b.name), rows, draw);
        const int mark = static_cast<int>(draw.below(8));
        check(items_->template by<&Item::marks>(mark), rows_marked(mark, mark, false), draw);
        if constexpr (detail::collections::ordered<S>) ask_everywhere(a, b, draw);
    }

    // Queries that name no member.
    void ask_everywhere(const Item& a, const Item& b, RandomNumbers& draw) {
        check(items_->query().at_least(a.owner).less_than(b.owner),
              rows_where([&](const Item& row) { return row.owner >= a.owner && row.owner < b.owner; }), draw);
        auto rows = rows_where([&](const Item& row) { return a.ticket && row.ticket >= a.ticket; });
        std::sort(rows.begin(), rows.end(), [](const Item& x, const Item& y) {
            return std::tuple(x.ticket, key_of(x)) < std::tuple(y.ticket, key_of(y));
        });
        check(items_->template by<&Item::ticket>().at_least(a.ticket), rows, draw);
        rows = rows_where([&](const Item& row) { return row.number <= b.number; });
        std::sort(rows.begin(), rows.end(), [](const Item& x, const Item& y) {
            return std::tie(x.number, x.name, x.owner) < std::tie(y.number, y.name, y.owner);
        });
        check(items_->template by<&Item::number>().between(0, b.number), rows, draw);
        const int mark = static_cast<int>(draw.below(8));
        auto marked = items_->template by<&Item::marks>().between(mark, mark + 3);
        const bool reverse = draw.one_in(2);
        if (reverse) marked = marked.reverse();
        check_in_order(marked, rows_marked(mark, mark + 3, reverse), draw);
    }

    void compare() {
        for (const auto& [key, row] : rows_)
            REQUIRE(std::apply([&](const auto&... members) { return items_->get(members...); }, key).value() == row);
        if constexpr (ordered) REQUIRE(items_->verify().value() == rows_.size());
        if constexpr (detail::collections::ordered<S>) {
            auto expected = rows_.begin();
            for (const Item& row : items_->scan()) {
                REQUIRE(expected != rows_.end());
                REQUIRE(row == (expected++)->second);
            }
            REQUIRE(expected == rows_.end());
        }
    }

    void open() {
        if constexpr (detail::collections::on_disk<S>)
            store_ = std::make_unique<S>(S::open("store", options_, world_->environment()).value());
        else
            store_ = std::make_unique<S>(S::open(options_).value());
        items_.emplace(Described::open(*store_, "items").value());
    }

    // Closes the store, or lets the process die, or power be lost after a sync.
    void reopen(RandomNumbers& draw) {
        if constexpr (detail::collections::on_disk<S>) {
            const std::size_t way = draw.below(3);
            if (way == 0) store_->close().value();
            if (way == 2) store_->sync().value();
            auto next = way == 2 ? world_->crash(CrashChoice::seeded(draw.next(), 50)) : world_->kill();
            store_.reset();
            world_ = std::move(next);
            open();
            compare();
        }
    }

    typename S::Options options_;
    std::uint64_t seed_;
    std::unique_ptr<MemoryWorld> world_ = std::make_unique<MemoryWorld>(MemoryWorld::Options{.file_bytes_max = 64_MiB});
    std::unique_ptr<S> store_{};
    std::optional<typename decltype(Described::open(std::declval<S&>(), ""))::value_type> items_{};
    std::map<Key, Item> rows_{};
};

template <class S, class Described = IndexedItems>
void check(const typename S::Options& options) {
    campaign::for_each_seed([&](std::uint64_t seed) {
        CAPTURE(seed);
        TableHistory<S, Described>(options, seed).play(2'000);
    });
}

} // namespace

TEST_CASE("a table in a hash-indexed log matches std::map across crashes") { check<presets::Bitcask, Items>({}); }

TEST_CASE("a table in an LSM tree matches std::map across crashes") {
    check<Tree>({.memtable = {.bytes_max = 64_KiB},
                 .log = {.segment_bytes_min = 4_KiB},
                 .table = {.file_bytes_max = 64_KiB, .level_bytes_base = 128_KiB}});
}

TEST_CASE("a table without indexes matches std::map") { check<ArtInMemory, Items>({}); }

TEST_CASE("a table over hash shards matches std::map across crashes") {
    check<HashedLogs>({.log = {.segment_bytes_min = 4_KiB}, .partition = {.shards = 3}});
}

TEST_CASE("a table over range shards matches std::map across crashes") {
    const std::string first = detail::collections::row_prefix(
        detail::collections::derive_number({.name = "items"}, "rows"), detail::table_marker);
    check<RangeShards<Tree>>({.memtable = {.bytes_max = 64_KiB},
                              .log = {.segment_bytes_min = 4_KiB},
                              .partition = {.splits = {first + "a", first + std::string("a\0\1a", 4), first + "aa"}}});
}
