// Applies random changes to two maps and to the store's own keys, and compares them with std::map models.
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../campaign.hpp"
#include "../history/history_generator.hpp"
#include "../matrix.hpp"
#include <map>
#include <memory>
#include <tuple>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;
using history::RandomNumbers;

namespace {

struct Item {
    std::int64_t count = 0;
    std::string note;
    bool operator==(const Item&) const = default;
};
using ItemKey = std::tuple<std::uint16_t, std::string>;

// Keys of the store around those of maps. The first four are refused.
std::vector<std::string> keys_near_the_rows() {
    const std::string marker(detail::row_marker);
    std::vector<std::string> keys{marker, std::string(detail::map_catalogue_key), marker + "\1a", marker + "\xff"};
    for (std::size_t bytes = 0; bytes < marker.size(); ++bytes) keys.push_back(marker.substr(0, bytes));
    for (const char* end : {"l", "l\xff\xff", "n", "n\1"}) keys.push_back(marker.substr(0, marker.size() - 1) + end);
    for (const char* key : {"a", "kvilt:m", "\xfe", "\xfe\xff", "\xff\xff", "\xff\xff\xff\xff"}) keys.emplace_back(key);
    return keys;
}

template <class S>
class MapHistory {
    static constexpr bool ordered = detail::collections::ordered<S>;
    static constexpr bool on_disk = detail::collections::on_disk<S>;
    using Texts = Map<std::string, std::string, S>;
    using Items = Map<ItemKey, Item, S>;

public:
    MapHistory(const typename S::Options& options, std::uint64_t seed)
        : options_(options), seed_(seed), text_keys_(history::make_keys(seed)) {
        open();
    }

    void play(std::size_t operations) {
        for (std::size_t n = 0; n < operations; ++n) {
            RandomNumbers draw(mix(seed_, n));
            const std::size_t kind = draw.below(100);
            if (kind < 45) {
                const std::string& key = text_keys_[draw.below(text_keys_.size())];
                const std::string value = history::make_value(draw);
                change(*texts_, text_pairs_, key, value, draw);
            } else if (kind < 85) {
                const ItemKey key = item_key(draw);
                const Item value{static_cast<std::int64_t>(draw.below(9)), "new"};
                change(*items_, item_pairs_, key, value, draw);
            } else if (kind < 98) {
                change_raw(draw);
            } else {
                reopen(draw);
            }
            if (n % 100 == 0) compare();
        }
        compare();
    }

private:
    static ItemKey item_key(RandomNumbers& draw) {
        const auto number = static_cast<std::uint16_t>(draw.below(3) * 255);
        const char letter = "\0a\xff"[draw.below(3)];
        return {number, std::string(draw.below(4), letter)};
    }

    template <class M, class Pairs, class Key, class Value>
    void change(M& map, Pairs& pairs, const Key& key, const Value& value, RandomNumbers& draw) {
        const auto present = pairs.find(key);
        const auto expected = present == pairs.end() ? std::nullopt : std::optional(present->second);
        if constexpr (ordered)
            if (draw.one_in(25)) return erase_many(map, pairs, key, draw);
        switch (draw.below(ordered ? 9 : 8)) {
        case 0:
            REQUIRE(map.put_if_absent(key, value).value() == !expected);
            pairs.emplace(key, value);
            return;
        case 1:
            REQUIRE(map.update(key, [&](Value& old) { old = value; }).value() == expected.has_value());
            if (expected) present->second = value;
            return;
        case 2:
            REQUIRE(map.take(key).value() == expected);
            pairs.erase(key);
            return;
        case 3:
            map.erase(key).value();
            pairs.erase(key);
            return;
        case 4:
            REQUIRE(map.get(key).value() == expected);
            REQUIRE(map.contains(key).value() == expected.has_value());
            return;
        case 8:
            if constexpr (ordered) {
                const auto first = pairs.empty() ? std::nullopt : std::optional<std::pair<Key, Value>>(*pairs.begin());
                REQUIRE(map.pop_first().value() == first);
                if (first) pairs.erase(pairs.begin());
            }
            return;
        default:
            map.put(key, value).value();
            pairs[key] = value;
        }
    }

    template <class M, class Pairs, class Key>
    void erase_many(M& map, Pairs& pairs, const Key& key, RandomNumbers& draw) {
        const auto first = pairs.lower_bound(key);
        auto last = first;
        for (std::size_t n = draw.below(20); n != 0 && last != pairs.end(); --n) ++last;
        const std::size_t kind = draw.below(10);
        if (kind == 0) {
            map.clear().value();
            pairs.clear();
        } else if (kind < 4) {
            if constexpr (std::same_as<Key, std::string>) {
                map.erase(map.query().prefix(key)).value();
                std::erase_if(pairs, [&](const auto& pair) { return pair.first.starts_with(key); });
            } else {
                map.erase(map.query(std::get<0>(key))).value();
                std::erase_if(pairs, [&](const auto& pair) { return std::get<0>(pair.first) == std::get<0>(key); });
            }
        } else {
            if (last == pairs.end())
                map.erase(map.query().at_least(key), {.sync = kind == 4}).value();
            else
                map.erase(map.query().at_least(key).less_than(last->first)).value();
            pairs.erase(first, last);
        }
        expect_equal(map.scan(), pairs.begin(), pairs.end());
    }

    void change_raw(RandomNumbers& draw) {
        const std::size_t which = draw.below(raw_keys_.size());
        const std::string& key = raw_keys_[which];
        const std::string value = std::to_string(draw.below(1'000));
        const bool refused = which < 4;
        if (refused) {
            Batch batch;
            batch.put(key, value);
            REQUIRE(store_->put(key, value).error() == Errc::invalid_argument);
            REQUIRE(store_->erase(key).error() == Errc::invalid_argument);
            REQUIRE(store_->apply(batch).error() == Errc::invalid_argument);
            REQUIRE(store_->put_if_absent(key, value).error() == Errc::invalid_argument);
            REQUIRE(store_->get(key).error() == Errc::invalid_argument);
            REQUIRE(store_->get_many({std::string("a"), key}).error() == Errc::invalid_argument);
            REQUIRE(store_->snapshot().get(key).error() == Errc::invalid_argument);
        } else if (draw.one_in(3)) {
            store_->erase(key).value();
            raw_pairs_.erase(key);
        } else {
            store_->put(key, value).value();
            raw_pairs_[key] = value;
        }
    }

    template <class Scan, class Iterator>
    static void expect_equal(Scan scan, Iterator first, Iterator last) {
        for (const auto& [key, value] : scan) {
            REQUIRE(first != last);
            REQUIRE(key == first->first);
            REQUIRE(value == first->second);
            ++first;
        }
        REQUIRE(first == last);
    }
    template <class Pairs>
    static auto reverse_of(const Pairs& pairs, const Range& range) {
        return std::pair(
            std::make_reverse_iterator(range.to ? pairs.lower_bound(std::max(*range.to, range.from)) : pairs.end()),
            std::make_reverse_iterator(pairs.lower_bound(range.from)));
    }

    void compare() {
        for (const auto& [key, value] : text_pairs_) REQUIRE(texts_->get(key).value() == value);
        for (const auto& [key, value] : item_pairs_) REQUIRE(items_->get(key).value() == value);
        for (const auto& [key, value] : raw_pairs_) REQUIRE(store_->get(key).value() == value);
        if constexpr (ordered) {
            expect_equal(texts_->scan(), text_pairs_.begin(), text_pairs_.end());
            expect_equal(texts_->scan().reverse(), text_pairs_.rbegin(), text_pairs_.rend());
            expect_equal(items_->scan(), item_pairs_.begin(), item_pairs_.end());
            const ItemKey from(255, "");
            expect_equal(items_->query().at_least(from), item_pairs_.lower_bound(from), item_pairs_.end());
            expect_equal(items_->query(255), item_pairs_.lower_bound(from), item_pairs_.lower_bound({256, ""}));
            expect_equal(items_->query().at_least({0, "a"}).less_than(from), item_pairs_.lower_bound({0, "a"}),
                         item_pairs_.lower_bound(from));
            compare_raw_scans(*store_);
            compare_raw_scans(store_->snapshot());
        }
    }
    template <class Source>
    void compare_raw_scans(const Source& source) {
        RandomNumbers draw(mix(seed_, ++raw_scans_));
        Range range{raw_keys_[draw.below(raw_keys_.size())], raw_keys_[draw.below(raw_keys_.size())]};
        if (draw.one_in(3)) range.to.reset();
        if (draw.one_in(3)) range = all();
        const auto [last, first] = reverse_of(raw_pairs_, range);
        if (!range.empty()) expect_equal(source.scan(range), first.base(), last.base());
        if (!range.empty()) expect_equal(source.scan(range).reverse(), last, first);
    }

    void open() {
        if constexpr (on_disk)
            store_ = std::make_unique<S>(S::open("store", options_, world_->environment()).value());
        else
            store_ = std::make_unique<S>(S::open(options_).value());
        texts_.emplace(Map<std::string, std::string>::open(*store_, "texts").value());
        items_.emplace(Map<ItemKey, Item>::open(*store_, "items").value());
        REQUIRE(map_names(*store_).value() == std::vector<std::string>{"items", "texts"});
    }

    // Closes the store, or lets the process die, or power be lost after a sync.
    void reopen(RandomNumbers& draw) {
        if constexpr (on_disk) {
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
    std::optional<Texts> texts_{};
    std::optional<Items> items_{};
    std::vector<std::string> text_keys_;
    std::vector<std::string> raw_keys_ = keys_near_the_rows();
    std::map<std::string, std::string> text_pairs_{};
    std::map<ItemKey, Item> item_pairs_{};
    std::map<std::string, std::string> raw_pairs_{};
    std::uint64_t raw_scans_ = 0;
};

template <class S>
void check(const typename S::Options& options) {
    campaign::for_each_seed([&](std::uint64_t seed) {
        CAPTURE(seed);
        MapHistory<S>(options, seed).play(3'000);
    });
}

} // namespace

TEST_CASE("maps in a hash-indexed log match std::map across crashes") { check<presets::Bitcask>({}); }

TEST_CASE("maps in an LSM tree match std::map across crashes") {
    check<Tree>({.memtable = {.bytes_max = 64_KiB},
                 .log = {.segment_bytes_min = 4_KiB},
                 .table = {.file_bytes_max = 64_KiB, .level_bytes_base = 128_KiB}});
}

TEST_CASE("maps over hash shards with merged scans match std::map across crashes") {
    check<RingOfTrees>(
        {.memtable = {.bytes_max = 64_KiB}, .log = {.segment_bytes_min = 4_KiB}, .partition = {.nodes = 3}});
}

TEST_CASE("maps over range shards match std::map across crashes") {
    check<RangeShards<Tree>>({.memtable = {.bytes_max = 64_KiB},
                              .log = {.segment_bytes_min = 4_KiB},
                              .partition = {.splits = {"b", std::string("\xffkvilt:m\x01g"), "\xffkvilt:m\x02"}}});
}
