// Compares merges of sorted sources with a sorted vector.
#include <kvilt/detail/core/merge.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include <algorithm>
#include <random>
#include <string>
#include <tuple>

namespace {

using namespace kvilt;
using namespace kvilt::ext;

struct Item {
    std::string key;
    Sequence sequence;
    std::size_t source;
    auto order() const { return std::tuple(Bytes(key), sequence_max - sequence, source); }
    friend bool operator<(const Item& a, const Item& b) { return a.order() < b.order(); }
};

// A cursor over a sorted vector, like that of a table. It fails at position `broken_at`.
class VectorSource {
    static constexpr std::size_t never = ~std::size_t{1};

public:
    explicit VectorSource(const std::vector<Item>& items, std::size_t broken_at = never)
        : items_(&items), broken_at_(broken_at) {}

    void seek(Bytes key) { at_ = count_below(key); }
    void seek_first() { at_ = 0; }
    void next() { ++at_; }
    void seek_before(Bytes key) { at_ = count_below(key) - 1; }
    void seek_last() { at_ = items_->size() - 1; }
    void previous() { --at_; }
    bool valid() const { return at_ < items_->size() && at_ != broken_at_; }
    Record record() const {
        const Item& item = (*items_)[at_];
        return {item.key, item.sequence, {.kind = RecordKind::put, .value = item.key}};
    }
    Result<void> status() const {
        if (at_ == broken_at_) return failure(Errc::corruption, "read", "a source");
        return {};
    }

    std::size_t place() const { return at_; }

private:
    std::size_t count_below(Bytes key) const {
        const auto first =
            std::partition_point(items_->begin(), items_->end(), [key](const Item& item) { return item.key < key; });
        return static_cast<std::size_t>(first - items_->begin());
    }
    const std::vector<Item>* items_;
    std::size_t broken_at_;
    std::size_t at_ = 0;
};

// The same, but like a table's cursor it can tell in advance where the next step leads, except at every third position.
class LookAheadSource : public VectorSource {
public:
    using VectorSource::VectorSource;

    const Record* peek_next(bool forwards) {
        VectorSource there = *this;
        forwards ? there.next() : there.previous();
        if (!there.valid() || there.place() % 3 == 0) return nullptr;
        ahead_ = there.record();
        return &ahead_;
    }

private:
    Record ahead_{};
};

struct Sources {
    std::vector<std::vector<Item>> each;
    std::vector<Item> all;

    Sources(std::mt19937_64& random, std::size_t count) : each(count) {
        for (std::size_t source = 0; source < count; ++source) {
            const std::size_t items = random() % 4 == 0 ? 0 : random() % 60;
            for (std::size_t item = 0; item < items; ++item)
                each[source].push_back({key(random), random() % 8, source});
            auto& items_of = each[source];
            std::sort(items_of.begin(), items_of.end());
            const auto same = [](const Item& a, const Item& b) { return a.order() == b.order(); };
            items_of.erase(std::unique(items_of.begin(), items_of.end(), same), items_of.end());
            all.insert(all.end(), items_of.begin(), items_of.end());
        }
        std::sort(all.begin(), all.end());
    }

    // Short keys, long common prefixes, zero bytes, and lengths around 8 and 16, where key heads end.
    static std::string key(std::mt19937_64& random) {
        constexpr std::size_t lengths[] = {0, 1, 7, 8, 9, 15, 16, 17, 20};
        std::string text(lengths[random() % 9], random() % 2 == 0 ? '\0' : 'a');
        if (!text.empty()) text.back() = static_cast<char>(random() % 3 == 0 ? 0xff : random() % 3);
        return text;
    }

    template <class Source>
    kvilt::detail::Merge<Source> merge() const {
        kvilt::detail::LeanVector<Source> sources;
        for (const auto& items : each) sources.emplace_back(items);
        return kvilt::detail::Merge<Source>(std::move(sources));
    }
};

template <class Source>
bool at(const kvilt::detail::Merge<Source>& merge, const Item& item) {
    const Record record = merge.record();
    return record.key == item.key && record.sequence == item.sequence && merge.source() == item.source;
}

} // namespace

TEST_CASE_TEMPLATE("a merge returns all records in order in both directions", Source, VectorSource, LookAheadSource) {
    const std::uint64_t first = test_seed();
    for (std::uint64_t round = 0; round < 400; ++round) {
        std::mt19937_64 random(first + round);
        CAPTURE(first + round);
        const Sources sources(random, random() % 10);
        auto merge = sources.template merge<Source>();
        std::size_t count = 0;
        for (merge.seek_first(); merge.valid(); merge.next()) {
            REQUIRE(count < sources.all.size());
            REQUIRE(at(merge, sources.all[count]));
            ++count;
        }
        REQUIRE(count == sources.all.size());
        for (merge.seek_last(); merge.valid(); merge.previous()) {
            REQUIRE(count > 0);
            REQUIRE(at(merge, sources.all[--count]));
        }
        REQUIRE(count == 0);
    }
}

TEST_CASE_TEMPLATE("a merge with random seeks in both directions agrees with a sorted vector", Source, VectorSource,
                   LookAheadSource) {
    const std::uint64_t first = test_seed();
    for (std::uint64_t round = 0; round < 300; ++round) {
        std::mt19937_64 random(first + round);
        CAPTURE(first + round);
        const Sources sources(random, 1 + random() % 7);
        const auto& all = sources.all;
        auto merge = sources.template merge<Source>();
        for (int walk = 0; walk < 20; ++walk) {
            const std::string key = Sources::key(random);
            auto place =
                std::partition_point(all.begin(), all.end(), [&](const Item& item) { return item.key < key; }) -
                all.begin();
            const bool forwards = random() % 2 == 0;
            if (forwards) {
                merge.seek(key);
            } else {
                merge.seek_before(key);
                --place;
            }
            const auto size = static_cast<std::ptrdiff_t>(all.size());
            while (place >= 0 && place < size) {
                REQUIRE(merge.valid());
                REQUIRE(at(merge, all[static_cast<std::size_t>(place)]));
                if (random() % 10 == 0) break;
                forwards ? merge.next() : merge.previous();
                place += forwards ? 1 : -1;
            }
            if (place < 0 || place >= size) REQUIRE(!merge.valid());
        }
    }
}

TEST_CASE("an error in one source ends the merge and a new seek restarts it") {
    std::mt19937_64 random(7);
    Sources sources(random, 3);
    for (auto& items : sources.each) items = {{"a", 1, 0}, {"b", 1, 0}, {"c", 1, 0}};
    kvilt::detail::LeanVector<VectorSource> broken;
    broken.emplace_back(sources.each[0]);
    broken.emplace_back(sources.each[1], 1u); // fails to read its "b"
    broken.emplace_back(sources.each[2]);
    kvilt::detail::Merge<VectorSource> merge(std::move(broken));
    std::size_t seen = 0;
    for (merge.seek_first(); merge.valid(); merge.next()) ++seen;
    CHECK(seen == 2); // "a" of the first two sources; the merge cannot trust anything after the error
    CHECK(merge.status().error() == Errc::corruption);
    merge.seek("c");
    CHECK(merge.valid());
    CHECK(merge.status().has_value());
}

TEST_CASE("a source that has won many steps in a row yields to an equal key and reports its error") {
    std::vector<Item> many;
    for (int n = 100; n < 200; ++n) many.push_back({std::to_string(n), 1, 0});
    const std::vector<Item> few{{"130", 2, 1}, {"160", 0, 1}};
    std::vector<Item> all(many.begin(), many.begin() + 90);
    all.insert(all.end(), few.begin(), few.end());
    std::sort(all.begin(), all.end());
    kvilt::detail::LeanVector<LookAheadSource> sources;
    sources.emplace_back(many, std::size_t{90});
    sources.emplace_back(few);
    kvilt::detail::Merge<LookAheadSource> merge(std::move(sources));
    merge.seek_first();
    for (const Item& item : all) {
        REQUIRE((merge.valid() && at(merge, item)));
        merge.next();
    }
    CHECK((!merge.valid() && !merge.status()));
}

TEST_CASE("a merge without sources is empty") {
    kvilt::detail::Merge<VectorSource> merge({});
    merge.seek_first();
    CHECK(!merge.valid());
    merge.seek_before("x");
    CHECK(!merge.valid());
    CHECK(merge.status().has_value());
}
