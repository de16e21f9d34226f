#include "stores.hpp"

#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/testing/memory_world.hpp>
#if __has_include(<lz4.h>)
#include <kvilt/table/compression_lz4.hpp>
#endif

#include <map>
#include <memory>
#include <vector>

namespace fuzz {
namespace {

using namespace kvilt;
using namespace kvilt::testing;

#if __has_include(<lz4.h>)
using Compression = compression::Lz4;
#else
using Compression = compression::None;
#endif

// Together these have every kind of frame, record, filter and block.
using Sharded = assemble<log::WithHistory<log::Written>, table::Lsm<>, partition::Range, conflict::Expiring>;
using Cached = assemble<log::Written, table::Lsm<filter::Bloom<10>, Compression, reads::Cached>>;
using Bitcask = assemble<log::Mapped>;

constexpr int keys = 24;
constexpr std::size_t steps_max = 100'000; // far more entries or commits than any input can produce

// The keys from "m" on share a long prefix, so that SSTables have both whole and prefix-compressed keys.
std::string key(int number) {
    const char letter = static_cast<char>('a' + number % keys);
    return (letter < 'm' ? "" : "m/with/a/long/common/prefix/") + (letter + std::string(" key"));
}

template <class S>
typename S::Options options_of() {
    typename S::Options options;
    options.log.segment_bytes_min = options.log.segment_bytes_max = 4_KiB;
    options.log.spare_bytes_max = 0;
    if constexpr (S::template has<Capability::sstables>) options.table.block_bytes = 512;
    if constexpr (S::template has<Capability::sharded>) options.partition.splits = {"m"};
    return options;
}

template <class S>
Result<S> open(MemoryWorld& world, const std::string& directory = "store") {
    return S::open(directory, options_of<S>(), world.environment());
}

// The contents of all files below a directory, by path.
class Files {
public:
    Files(MemoryWorld& world, const std::string& path) { add(world, path); }

    std::vector<std::string*> named(std::initializer_list<std::string_view> prefixes) {
        std::vector<std::string*> found;
        for (auto& [path, bytes] : contents_)
            for (const std::string_view prefix : prefixes)
                if (path.compare(path.rfind('/') + 1, prefix.size(), prefix) == 0) found.push_back(&bytes);
        return found;
    }

    void write_to(MemoryWorld& world) const {
        for (const auto& [path, bytes] : contents_) {
            world.files().create_directory(path.substr(0, path.rfind('/'))).value();
            world.replace(path, bytes).value();
        }
    }

    bool are_in(MemoryWorld& world) const {
        return std::ranges::all_of(contents_,
                                   [&](const auto& file) { return world.contents(file.first) == file.second; });
    }

private:
    void add(MemoryWorld& world, const std::string& path) {
        if (const auto bytes = world.contents(path)) {
            if (!path.ends_with("/LOCK")) contents_[path] = *bytes;
            return;
        }
        const auto names = world.files().list(path).value();
        for (const std::string& name : names) add(world, path + "/" + name);
    }

    std::map<std::string, std::string> contents_{};
};

const MemoryWorld::Options small_world{.capacity_bytes = 64_MiB, .file_bytes_max = 4_MiB};

// Writes every kind of commit.
template <class S>
void write_round(S& store, int round) {
    for (int i = round; i < keys; i += 1 + round) store.put(key(i), std::string(std::size_t(2 * i), 'v')).value();
    store.erase(key(round + 3)).value();
    Batch batch;
    for (const int i : {1, 2, 20}) batch.put(key(round + i), "batch");
    store.apply(batch).value();
    store.erase_range({key(round + 10), key(round + 14)}).value();
    if constexpr (S::template has<Capability::expires>)
        store.put(key(round), "expires", {.expires_in = std::chrono::hours(1)}).value();
}

// Leaves two sorted runs (or a cleaned log) and a WAL that was not closed.
template <class S>
void fill(S& store) {
    for (int round = 0; round < 3; ++round) {
        const auto keeps_old_versions = store.snapshot();
        write_round(store, round);
        if constexpr (S::template has<Capability::sstables>) {
            if (round < 2) store.flush().value();
        }
    }
    if constexpr (!S::template has<Capability::sstables>) store.compact().value();
    write_round(store, 3);
    store.sync().value();
}

template <class S>
const Files& valid_files() {
    static const Files valid = [] {
        MemoryWorld world(small_world);
        S store = open<S>(world).value();
        fill(store);
        return Files(world, "store");
    }();
    return valid;
}

// Returns whether every read succeeded.
template <class S>
bool read_everything(S& store) {
    bool ok = true;
    for (int i = 0; i < keys; ++i) ok &= store.get(key(i)).ok();
    for (const Range& range : {all(), Range{key(5), key(17)}}) {
        std::size_t steps = 0;
        ok &= store.scan(range, [&](Bytes, Bytes) { require(++steps < steps_max); }).has_value();
        try {
            for ([[maybe_unused]] const auto& entry : store.scan(range).reverse()) require(++steps < steps_max);
        } catch (const Exception&) {
            ok = false;
        }
    }
    return ok & store.verify().ok();
}

// Whatever salvage() has found, its result must be a sound store.
template <class S>
bool salvage_and_read(MemoryWorld& world) {
    if (!salvage<S>("store", "salvaged", options_of<S>(), {.environment = world.environment()})) return false;
    // The user must acknowledge a bulk load whose outcome the damage hides.
    static_cast<void>(world.files().remove("salvaged/KVILT-LOADING"));
    S store = open<S>(world, "salvaged").value();
    require(read_everything(store));
    return true;
}

// Edits the files, and keeps the manifest's mark valid. It is checked with mix(), which no_checksums.hpp cannot
// replace.
void edit_and_sign(Input& input, const std::vector<std::string*>& files) {
    using detail::engine::Manifest;
    constexpr std::size_t mark_bytes = Manifest::mark_bytes;
    const auto word = [](const std::string& file, std::size_t at) {
        return detail::coding::load<std::uint64_t>(file.data() + at);
    };
    const auto check = [&](const std::string& file, std::uint64_t identity, std::size_t at) {
        return Manifest::mark_check(identity, word(file, at), static_cast<std::uint32_t>(word(file, at + 8)));
    };
    struct Mark {
        std::string* file;
        std::uint64_t identity;
        std::size_t at;
    };
    std::vector<Mark> marks;
    for (std::string* const file : files)
        if (const auto header = ext::FileHeader::read(*file, "man")) {
            const std::size_t at = file->find_last_not_of('\0') / 8 * 8 + 8 - mark_bytes;
            if (word(*file, at + 8) == check(*file, header->identity, at))
                marks.push_back({file, header->identity, at});
        }
    input.edit(files);
    for (const auto& [file, identity, at] : marks)
        if (at + mark_bytes <= file->size()) detail::coding::store(file->data() + at + 8, check(*file, identity, at));
}

template <class S>
void fuzz_files_of(Input& input, std::initializer_list<std::string_view> prefixes, bool salvages,
                   Files files = valid_files<S>()) {
    const auto targets = files.named(prefixes);
    if (targets.empty()) return;
    const bool intact = input.empty();
    edit_and_sign(input, targets);
    MemoryWorld world(small_world);
    files.write_to(world);
    if (salvages) return require((salvage_and_read<S>(world) || !intact) && files.are_in(world));
    for (int session = 0; session < 2; ++session) {
        auto store = open<S>(world);
        bool ok = store.has_value();
        if (store) {
            ok &= read_everything(*store);
            ok &= store->put(key(session), "new").has_value();
            if (session == 0) ok &= store->compact().has_value();
            ok &= store->close().has_value();
        }
        require(ok || !intact);
        if (!store) return;
    }
}

} // namespace

void store_files(Input input, std::initializer_list<std::string_view> prefixes) {
    const std::size_t choice = input.number(1);
    const bool salvages = choice / 3 % 3 == 2;
    switch (choice % 3) {
    case 0:
        return fuzz_files_of<Sharded>(input, prefixes, salvages);
    case 1:
        return fuzz_files_of<Cached>(input, prefixes, salvages);
    default:
        return fuzz_files_of<Bitcask>(input, prefixes, salvages);
    }
}

void load_marker(Input input) {
    static const Files valid = [] {
        MemoryWorld world(small_world);
        Sharded store = open<Sharded>(world).value();
        fill(store);
        BulkLoad load(store);
        for (int i = 0; i < keys; ++i) load.put(key(i), "loaded");
        // The first rename creates the marker, and the second would remove it.
        world.inject({.kind = CallKind::rename, .call = 2, .for_ever = true, .path = "KVILT-LOADING"});
        load.commit().value();
        require(world.files().exists("store/KVILT-LOADING").value());
        return Files(world, "store");
    }();
    const bool salvages = input.number(1) % 3 == 2;
    fuzz_files_of<Sharded>(input, {"KVILT-LOADING"}, salvages, valid);
}

void history(Input input) {
    static std::string start;
    static const Files valid = [] {
        MemoryWorld world(small_world);
        Sharded store = open<Sharded>(world).value();
        start = subscribe(store).value().position();
        fill(store);
        store.flush().value();
        store.close().value();
        return Files(world, "store");
    }();
    Files files = valid;
    std::string position = start;
    auto targets = files.named({"history-", "HISTORY"});
    targets.push_back(&position);
    const bool intact = input.empty();
    input.edit(targets);
    MemoryWorld world(small_world);
    files.write_to(world);
    auto opened = open<Sharded>(world);
    // Damaged history stops the store only if HISTORY could be the user's file, which must not be replaced.
    if (!intact && !opened && opened.error() == Errc::exists) return;
    Sharded store = std::move(opened).value();
    auto feed = subscribe(store, position);
    std::size_t commits = 0;
    while (feed) {
        const auto commit = feed->next();
        require(commit.ok() || !intact);
        if (!commit.ok() || !*commit) break;
        require(++commits < steps_max);
        for (const Change& change : **commit) require(change.key.size() <= 64_KiB);
    }
    require(commits > keys || !intact);
}

void backup_lists(Input input) {
    static const Files bystander = [] {
        MemoryWorld world(small_world);
        world.files().create_directory("other").value();
        world.replace("other/file", "must not change").value();
        return Files(world, "other");
    }();
    static const std::pair<Files, Files> valid = [] {
        MemoryWorld world(small_world);
        Sharded store = open<Sharded>(world).value();
        Backups backups("backups", world.environment());
        fill(store);
        backups.add(store).value();
        write_round(store, 4);
        backups.add(store).value();
        store.close().value();
        return std::pair(Files(world, "store"), Files(world, "backups"));
    }();
    Files files = valid.second;
    const bool intact = input.empty();
    input.edit(files.named({"FILES"}));
    MemoryWorld world(small_world);
    for (const Files* one : {&valid.first, &bystander, &std::as_const(files)}) one->write_to(world);
    Backups backups("backups", world.environment());
    bool ok = backups.list().has_value();
    ok &= backups.restore("restored").has_value();
    ok &= backups.verify().ok();
    require(valid.first.are_in(world));
    Sharded store = open<Sharded>(world).value();
    ok &= backups.add(store).has_value();
    ok &= backups.keep_last(1).has_value();
    require(ok || !intact);
    require(bystander.are_in(world) && read_everything(store));
}

} // namespace fuzz
