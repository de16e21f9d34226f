// Another program fills and frees the disk, and syncs fail for space, while a store serves a subscriber and a
// secondary, and makes backups, checkpoints and bulk loads. Any call may fail, but none may give a wrong answer.
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/secondary.hpp>

#include "../../databases/every_store.hpp"
#include "../../from_environment.hpp"
#include <algorithm>
#include <cerrno>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

using Value = std::optional<std::string>;
using Writes = std::map<std::string, Value>;
using Content = std::map<std::string, std::string>;

constexpr std::uint64_t ample_bytes = 1 << 28;
constexpr unsigned keys = 24;

std::string why(const auto& result) { return result.ok() ? "" : result.error().message(); }

Content content_of(const Database& db) {
    Content content;
    for (const auto& [key, value] : db.scan()) content.emplace(key, value);
    return content;
}

Value value_in(const Content& content, const std::string& key) {
    return content.contains(key) ? Value(content.at(key)) : Value();
}

Content after(Content content, const Writes& writes) {
    for (const auto& [key, value] : writes) {
        content.erase(key);
        if (value) content.emplace(key, *value);
    }
    return content;
}

// Counts the outcomes of all runs. The test fails if any of them never occurred.
struct Tally {
    int refused = 0, resumed = 0, copies = 0, loads = 0, delivered = 0;
};

class Run {
public:
    Run(databases::Site& site, std::uint64_t seed, Tally& tally)
        : site_(site), seed_(seed), tally_(tally), world_({.seed = seed, .capacity_bytes = ample_bytes}) {
        db_ = site.open_in(world_, "store", {.change_feed = true});
        feed_.emplace(subscribe(*db_, "").value());
        if (site.kind() == databases::disk) // a secondary of shards would have to name their type
            secondary_ = open_secondary("store", {.environment = &environment_}).value();
    }

    void step() {
        const bool was_writable = db_->stats().writable;
        const auto action = below(20);
        CAPTURE(action);
        switch (action) {
        case 0:
        case 1:
            world_.set_capacity(world_.used_bytes() + (below(3) == 0 ? 0 : below(450_KiB)));
            break;
        case 2:
            world_.set_capacity(ample_bytes);
            break;
        case 3:
        case 4:
            fail_sync();
            break;
        case 5:
            copy(below(2) == 0);
            break;
        case 6:
            load();
            break;
        case 7:
            follow();
            break;
        case 8:
            refresh();
            break;
        case 9:
            crash();
            break;
        case 10:
            may_fail(below(2) == 0 ? db_->flush() : db_->compact());
            break;
        case 11:
            world_.run_pending();
            break;
        default:
            write();
        }
        if (db_->stats().writable) undecided_.clear();
        tally_.resumed += !was_writable && db_->stats().writable;
        REQUIRE(bool(content_of(*db_) == content_));
    }

    // With room again, everything must work without a reopen.
    void finish() {
        world_.clear_faults();
        world_.set_capacity(ample_bytes);
        has_room_ = true;
        write();
        REQUIRE(may_fail(db_->sync()));
        all_durable();
        follow();
        refresh();
        copy(false);
        crash();
        REQUIRE(why(db_->verify()) == "");
        REQUIRE(why(db_->close()) == "");
    }

private:
    std::uint64_t below(std::uint64_t end) { return mix(seed_, ++draws_) % end; }

    bool may_fail(const auto& result) {
        if (result.ok()) return true;
        ++tally_.refused;
        REQUIRE_MESSAGE(!has_room_, why(result));
        const Error& error = result.error();
        REQUIRE_MESSAGE((error == Errc::full || error == Errc::read_only), why(result));
        return false;
    }

    Writes draw_writes(bool with_erases) {
        Writes writes;
        const bool erases = with_erases && below(4) == 0;
        for (auto n = 1 + below(4); n > 0; --n) {
            std::string value = std::to_string(draws_); // unique, so that a value identifies its write
            value.append(below(below(4) == 0 ? 60'000 : 900), '.');
            writes["k" + std::to_string(below(keys))] = erases ? Value() : value;
        }
        return writes;
    }

    void write() {
        const Writes writes = draw_writes(true);
        Batch batch;
        for (const auto& [key, value] : writes) value ? void(batch.put(key, *value)) : void(batch.erase(key));
        const bool sync = below(3) == 0;
        const bool done = may_fail(db_->apply(batch, {.sync = sync}));
        for (const auto& [key, value] : writes) unsynced_[key].insert(value);
        // A write whose sync has failed may be applied, but only as a whole.
        if (done || (sync && content_of(*db_) != content_)) content_ = after(content_, writes);
        if (done && sync) made_durable(writes);
    }

    void load() {
        const Writes writes = draw_writes(false);
        BulkLoad load(*db_);
        for (const auto& [key, value] : writes) load.put(key, *value);
        if (!may_fail(load.commit())) {
            const Content found = content_of(site_.open_in(*with_room(world_.kill())));
            const auto present = std::ranges::count_if(
                writes, [&](const auto& write) { return value_in(found, write.first) == write.second; });
            if (present == 0) return;
            REQUIRE(present == std::ssize(writes));
            REQUIRE(!db_->stats().writable);
            undecided_ = writes;
            return;
        }
        content_ = after(content_, writes);
        all_durable();
        ++tally_.loads;
    }

    void all_durable() {
        durable_ = content_;
        unsynced_.clear();
        undecided_.clear();
    }

    void made_durable(const Writes& writes) {
        durable_ = after(durable_, writes);
        for (const auto& [key, value] : writes) unsynced_.erase(key);
    }

    // The fault may strike this sync or a later call.
    void fail_sync() {
        world_.clear_faults();
        const char* const paths[] = {"log-", "log-", "manifest-", "store"};
        world_.inject({.kind = CallKind::sync, .call = 1 + below(2), .os_code = ENOSPC, .path = paths[below(4)]});
        if (below(2) == 0 && may_fail(db_->sync())) all_durable();
    }

    void copy(bool is_checkpoint) {
        const std::string name = "copy" + std::to_string(draws_);
        if (is_checkpoint ? !may_fail(db_->checkpoint(name)) : !may_fail(Backups("backups", environment_).add(*db_)))
            return;
        const auto image = power_loss();
        if (!is_checkpoint) REQUIRE(why(Backups("backups", image->environment()).restore(name)) == "");
        REQUIRE(bool(content_of(site_.open_in(*image, name)) == content_));
        ++tally_.copies;
    }

    void follow() {
        const auto receive = [&](const Commit& commit) -> Result<void> {
            for (const Change& change : commit)
                replica_ = after(replica_, {{std::string(change.key), change.value ? Value(*change.value) : Value()}});
            return {};
        };
        for (;;) {
            if (!feed_) {
                replica_.clear();
                auto feed = copy_and_subscribe(*db_, receive);
                if (!may_fail(feed)) return;
                feed_.emplace(std::move(*feed));
            }
            const auto commit = feed_->next();
            if (!commit.ok() && commit.error() == Errc::history_unavailable) {
                feed_.reset();
                continue;
            }
            if (!may_fail(commit)) return;
            if (!commit.value()) break;
            receive(*commit.value()).value();
            ++tally_.delivered;
        }
        REQUIRE(bool(replica_ == content_));
    }

    // Until the writer resumes, a secondary may show a failed write or load.
    void refresh() {
        if (!secondary_) return;
        REQUIRE(why(secondary_->refresh()) == "");
        const Content seen = content_of(*secondary_);
        if (db_->stats().writable)
            REQUIRE(bool(seen == content_));
        else
            require_recoverable(seen);
    }

    static std::unique_ptr<MemoryWorld> with_room(std::unique_ptr<MemoryWorld> image) {
        image->set_capacity(ample_bytes);
        return image;
    }

    std::unique_ptr<MemoryWorld> power_loss() {
        const bool keeps_some = below(2) == 0;
        return with_room(world_.crash(CrashChoice::seeded(draws_, keeps_some ? 50 : 0)));
    }

    void crash() {
        const auto image = below(2) == 0 ? power_loss() : with_room(world_.kill());
        require_recoverable(content_of(site_.open_in(*image)));
    }

    void require_recoverable(const Content& found) {
        for (unsigned n = 0; n < keys; ++n) {
            const std::string key = "k" + std::to_string(n);
            const Value value = value_in(found, key);
            if (undecided_.contains(key) && undecided_.at(key) == value) continue;
            REQUIRE_MESSAGE((value == value_in(durable_, key) || unsynced_[key].contains(value)), key);
        }
    }

    databases::Site& site_;
    std::uint64_t seed_;
    std::uint64_t draws_ = 0;
    Tally& tally_;
    bool has_room_ = false;
    MemoryWorld world_;
    Environment environment_ = world_.environment();
    std::optional<Database> db_, secondary_;
    std::optional<decltype(subscribe(std::declval<Database&>(), ""))::value_type> feed_;
    Content content_, durable_, replica_;
    Writes undecided_; // a failed load that the manifest may list until the store resumes
    std::map<std::string, std::set<Value>> unsynced_; // what a key was given since `durable_`, also by failed writes
};

TEST_CASE_ON(unreplicated, "feeds, secondaries, copies and loads stay correct while a disk fills and syncs fail") {
    const std::uint64_t seeds = from_environment("KVILT_CAMPAIGN", sampled_seeds(144));
    Tally tally;
    for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
        CAPTURE(seed);
        Run run(site, seed, tally);
        for (int step = 0; step < 150; ++step) {
            CAPTURE(step);
            run.step();
        }
        run.finish();
    }
    for (const int count : {tally.refused, tally.resumed, tally.copies, tally.loads, tally.delivered}) CHECK(count > 0);
}

} // namespace
