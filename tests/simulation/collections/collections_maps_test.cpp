// Simulates power loss and process crashes while maps are created, filled and dropped. After recovery, each map must
// hold only entries written since its creation, all of one type, and no entry may be orphaned.
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "../../compositions/matrix.hpp"
#include "../crash_during.hpp"
#include <map>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;

namespace {

constexpr std::uint64_t creations = 12;
constexpr std::uint64_t pairs_of_each = 5;

// Every other map has keys and values of another type.
template <class S>
using Numbers = Map<std::uint64_t, std::uint64_t, S>;
template <class S>
using Texts = Map<std::string, std::string, S>;

std::string name_of_map(std::uint64_t creation) { return creation % 3 == 0 ? "first" : "second"; }

template <class S>
class Workload {
public:
    explicit Workload(const typename S::Options& options) : options_(options) {}

    std::string run() {
        const auto check_after = [this](const sim::detail::CrashState& crash) { return check(crash); };
        return crash_during<S>(
            options_, check_after, [this](S& store, sim::detail::CrashTester& crashes, MemoryWorld& world) {
                crashes.watch(world);
                for (std::uint64_t creation = 0; creation < creations; ++creation) {
                    const std::string name = name_of_map(creation);
                    whole_.erase(name);
                    drop_map(store, name).value();
                    if (creation % 2 == 0)
                        fill(Map<std::uint64_t, std::uint64_t>::open(store, name).value(), creation, crashes, world);
                    else
                        fill(Map<std::string, std::string>::open(store, name).value(), creation, crashes, world);
                    store.sync().value();
                    whole_[name] = creation;
                }
            });
    }

private:
    template <class M>
    static void fill(M map, std::uint64_t creation, sim::detail::CrashTester& crashes, const MemoryWorld& world) {
        for (std::uint64_t n = 0; n < pairs_of_each; ++n) {
            if constexpr (std::same_as<M, Numbers<S>>)
                map.put(n, creation).value();
            else
                map.put(std::to_string(n), std::to_string(creation)).value();
            crashes.point(world, "after a put");
        }
    }

    std::string check(const sim::detail::CrashState& crash) const {
        const auto world = crash.world();
        auto store = S::open("store", options_, world->environment());
        if (!store) return store.error().message();
        auto names = map_names(*store);
        if (!names) return names.error().message();
        for (const std::string& name : *names) {
            std::string wrong;
            if (auto numbers = Map<std::uint64_t, std::uint64_t>::open(*store, name))
                wrong = check_pairs(name, *numbers, [](std::uint64_t value) { return value; });
            else
                wrong = check_pairs(name, Map<std::string, std::string>::open(*store, name).value(),
                                    [](const std::string& value) { return std::stoull(value); });
            if (!wrong.empty()) return wrong;
        }
        for (const auto& [name, creation] : whole_)
            if (std::find(names->begin(), names->end(), name) == names->end()) return name + " is lost";
        const auto first = Map<std::string, std::string>::open(*store, "new").value().pop_first();
        if (!first.ok() || *first) return "a new map has pairs";
        names->emplace_back("new");
        for (const std::string& name : *names) drop_map(*store, name).value();
        auto rows = detail::BackendAccess::backend(*store).cursor(prefix(detail::row_marker), {}, KeySpace::all);
        while (rows.next())
            if (!detail::collections::is_catalogue_key(rows.key())) return "a pair is left without a map";
        return {};
    }

    template <class M, class Creation>
    std::string check_pairs(const std::string& name, const M& map, Creation creation_of) const {
        std::map<std::uint64_t, std::uint64_t> pairs_of;
        const auto read = map.scan().for_each([&](const auto&, const auto& value) { ++pairs_of[creation_of(value)]; });
        if (!read) return read.error().message();
        if (pairs_of.size() > 1) return name + " has pairs of two creations";
        const auto whole = whole_.find(name);
        if (whole != whole_.end() && pairs_of != std::map{std::pair(whole->second, pairs_of_each)})
            return name + " has lost synced pairs";
        return {};
    }

    typename S::Options options_;
    std::map<std::string, std::uint64_t> whole_{}; // the maps whose pairs are synced, and their creations
};

} // namespace

TEST_CASE("maps in an LSM tree stay intact across crashes and dropped maps leave no entries") {
    CHECK(Workload<Tree>(
              {.memtable = {.entries_max = 12}, .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}})
              .run() == "");
}

TEST_CASE("maps across shards stay intact across crashes and dropped maps leave no entries") {
    CHECK(Workload<RingOfTrees>(
              {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}, .partition = {.nodes = 3}})
              .run() == "");
}
