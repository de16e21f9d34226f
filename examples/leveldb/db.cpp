// LevelDB's DB interface on kvilt. Preload this library, and an unchanged program keeps its data in a kvilt store:
//
//     LD_PRELOAD=libkvilt_leveldb.so program
//
// It replaces DB::Open(), DestroyDB() and RepairDB(). Status, WriteBatch and the rest still come from LevelDB.
// docs/guides/leveldb.md
#include <kvilt/destroy.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>

#include "original.hpp"
#include <algorithm>
#include <cstdio>
#include <dlfcn.h>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <leveldb/comparator.h>
#include <leveldb/env.h>
#include <leveldb/write_batch.h>
#include <sstream>

namespace {

using kvilt::Bytes;
using kvilt::Errc;
using leveldb::Slice;
using leveldb::Status;

using Store = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::table::Lsm<>>;

Bytes bytes_of(const Slice& slice) { return {slice.data(), slice.size()}; }
Slice slice_of(Bytes bytes) { return {bytes.data(), bytes.size()}; }

// No error becomes NotFound, which LevelDB's callers take to mean that a key is absent.
Status status_of(const kvilt::Error& error) {
    switch (error.code) {
    case Errc::corruption:
        return Status::Corruption("kvilt", error.message());
    case Errc::incompatible:
        return Status::NotSupported("kvilt", error.message());
    case Errc::invalid_argument:
    case Errc::invalid_option:
        return Status::InvalidArgument("kvilt", error.message());
    default:
        return Status::IOError("kvilt", error.message());
    }
}
Status status_of(const kvilt::Result<void>& result) { return result ? Status::OK() : status_of(result.error()); }

class Iterator final : public leveldb::Iterator {
public:
    using Cursor = decltype(std::declval<Store>().cursor());

    explicit Iterator(Cursor cursor) : cursor_(std::move(cursor)) {}

    bool Valid() const override { return cursor_.valid(); }
    void SeekToFirst() override { keep_error(cursor_.first()); }
    void SeekToLast() override { keep_error(cursor_.last()); }
    void Seek(const Slice& target) override { keep_error(cursor_.seek(bytes_of(target))); }
    void Next() override { keep_error(cursor_.next()); }
    void Prev() override { keep_error(cursor_.prev()); }
    Slice key() const override { return slice_of(cursor_.key()); }
    Slice value() const override { return slice_of(cursor_.value()); }
    Status status() const override { return status_; }

private:
    void keep_error(const kvilt::Result<bool>& moved) {
        if (!moved.ok()) status_ = status_of(moved.error());
    }

    Cursor cursor_;
    Status status_;
};

struct Snapshot final : leveldb::Snapshot {
    explicit Snapshot(const Store& store) : view(store.snapshot()) {}

    decltype(std::declval<Store>().snapshot()) view;
};

struct BatchCopier final : leveldb::WriteBatch::Handler {
    void Put(const Slice& key, const Slice& value) override { batch.put(bytes_of(key), bytes_of(value)); }
    void Delete(const Slice& key) override { batch.erase(bytes_of(key)); }

    kvilt::Batch batch;
};

class Database final : public leveldb::DB {
public:
    explicit Database(Store store) : store_(std::move(store)) {}
    ~Database() override { (void)store_.close(); } // after an error, the next open recovers from the WAL

    Status Put(const leveldb::WriteOptions& options, const Slice& key, const Slice& value) override {
        return status_of(store_.put(bytes_of(key), bytes_of(value), {.sync = options.sync}));
    }

    Status Delete(const leveldb::WriteOptions& options, const Slice& key) override {
        return status_of(store_.erase(bytes_of(key), {.sync = options.sync}));
    }

    Status Write(const leveldb::WriteOptions& options, leveldb::WriteBatch* updates) override {
        BatchCopier copy;
        if (updates != nullptr)
            if (Status copied = updates->Iterate(&copy); !copied.ok()) return copied;
        return status_of(store_.apply(copy.batch, {.sync = options.sync}));
    }

    Status Get(const leveldb::ReadOptions& options, const Slice& key, std::string* value) override {
        const auto copy = [value](Bytes bytes) { value->assign(bytes); };
        const auto found = options.snapshot != nullptr ? snapshot_of(options).view.view(bytes_of(key), copy)
                                                       : store_.view(bytes_of(key), copy);
        if (!found.ok()) return status_of(found.error());
        return *found ? Status::OK() : Status::NotFound(Slice());
    }

    leveldb::Iterator* NewIterator(const leveldb::ReadOptions& options) override {
        return new Iterator(options.snapshot != nullptr ? snapshot_of(options).view.cursor() : store_.cursor());
    }

    const leveldb::Snapshot* GetSnapshot() override { return new Snapshot(store_); }
    void ReleaseSnapshot(const leveldb::Snapshot* snapshot) override { delete static_cast<const Snapshot*>(snapshot); }

    bool GetProperty(const Slice& property, std::string* value) override {
        const kvilt::Stats stats = store_.stats();
        std::ostringstream text;
        if (property == "leveldb.stats" || property == "leveldb.sstables")
            text << stats;
        else if (property == "leveldb.approximate-memory-usage")
            text << stats.memory_bytes();
        else if (property.starts_with("leveldb.num-files-at-level")) // counts every file as part of the last level
            text << (property == "leveldb.num-files-at-level6" ? stats.sstables : 0);
        else
            return false;
        *value = text.str();
        return true;
    }

    void GetApproximateSizes(const leveldb::Range* ranges, int count, std::uint64_t* sizes) override {
        for (int n = 0; n < count; ++n)
            sizes[n] =
                store_.approximate_size(kvilt::range(bytes_of(ranges[n].start), bytes_of(ranges[n].limit))).value_or(0);
    }

    // LevelDB's range includes `end`. The call cannot report errors, but one that stops writes is returned by the next
    // write.
    void CompactRange(const Slice* begin, const Slice* end) override {
        if (!store_.flush()) return; // LevelDB has no Flush(), so programs compact an arbitrary range instead
        const Bytes first = begin != nullptr ? bytes_of(*begin) : Bytes();
        (void)store_.compact(end != nullptr ? kvilt::between(first, bytes_of(*end)) : kvilt::from(first));
    }

private:
    static const Snapshot& snapshot_of(const leveldb::ReadOptions& options) {
        return *static_cast<const Snapshot*>(options.snapshot);
    }

    Store store_;
};

// Refuses the options that change what is stored, or where. The other options only tune LevelDB.
Status check_supported(const leveldb::Options& options) {
    if (Bytes(options.comparator->Name()) != leveldb::BytewiseComparator()->Name())
        return Status::NotSupported("kvilt orders keys bytewise and cannot use a custom comparator",
                                    options.comparator->Name());
    if (options.env != leveldb::Env::Default())
        return Status::NotSupported("kvilt accesses files directly and cannot use a custom Env");
    return Status::OK();
}

bool is_in_leveldb_format(const std::string& name) {
    std::string current;
    std::ifstream(name + "/CURRENT") >> current;
    return current.starts_with("MANIFEST-");
}

Status must_be_imported(const std::string& name) {
    return Status::NotSupported(name + " is in LevelDB's own format", "convert it with kvilt_leveldb_import");
}

// Calls the function of LevelDB that has this mangled name.
template <class... Arguments>
Status call_original(const char* symbol, Arguments... arguments) {
    void* const function = ::dlsym(RTLD_NEXT, symbol);
    if (function == nullptr) return Status::NotSupported("LevelDB's shared library lacks a function", symbol);
    return reinterpret_cast<Status (*)(Arguments...)>(function)(arguments...);
}

// Salvages the store into a new directory, and then swaps the two directories in one atomic step. The damaged files
// are never changed or deleted.
kvilt::Result<void> replace_with_salvaged(const std::string& name) {
    const auto failed = [&](int code) { return kvilt::failure(Errc::io, "repair", name, code); };
    kvilt::FileSystem& files = *kvilt::Environment::system().files;
    KVILT_TRY_ASSIGN(lock, files.lock(name, kvilt::LockMode::shared)); // keeps writers out until the swap
    std::error_code error;
    const std::filesystem::path store = std::filesystem::canonical(name, error);
    if (error) return failed(error.value());
    std::string other = store.string() + ".damaged-XXXXXX";
    if (::mkdtemp(other.data()) == nullptr) return failed(errno);
    std::filesystem::permissions(other, std::filesystem::status(store, error).permissions(), error);
    auto report = kvilt::salvage<Store>(store, other);
    if (report && ::renameat2(AT_FDCWD, store.c_str(), AT_FDCWD, other.c_str(), RENAME_EXCHANGE) != 0)
        report = failed(errno);
    if (!report) {
        (void)kvilt::ext::remove_tree(files, other);
        return std::unexpected(report.error());
    }
    std::ofstream(other + "/salvage-report.txt") << report->to_string();
    return files.sync_directory(store.parent_path());
}

} // namespace

Status leveldb::DB::Open(const Options& options, const std::string& name, DB** db) {
    *db = nullptr;
    if (Status supported = check_supported(options); !supported.ok()) return supported;
    const std::size_t memtable_bytes = std::clamp<std::size_t>(options.write_buffer_size, 64 << 10, 1 << 30);
    auto store = Store::open(name, {.memtable = {.bytes_max = memtable_bytes},
                                    .create = options.create_if_missing,
                                    .error_if_exists = options.error_if_exists});
    if (store) {
        *db = new Database(std::move(*store));
        return Status::OK();
    }
    if (store.error() == Errc::not_found && !options.create_if_missing)
        return Status::InvalidArgument(name, "does not exist (create_if_missing is false)");
    if (store.error() == Errc::exists) return Status::InvalidArgument(name, "exists (error_if_exists is true)");
    return is_in_leveldb_format(name) ? must_be_imported(name) : status_of(store.error());
}

Status leveldb::DestroyDB(const std::string& name, const Options& options) {
    if (options.env != Env::Default() || is_in_leveldb_format(name))
        return call_original<const std::string&, const Options&>(
            "_ZN7leveldb9DestroyDBERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEERKNS_7OptionsE", name,
            options);
    return status_of(kvilt::destroy(name));
}

Status leveldb::RepairDB(const std::string& name, const Options& options) {
    if (Status supported = check_supported(options); !supported.ok()) return supported;
    if (is_in_leveldb_format(name)) return must_be_imported(name);
    const auto checked = [&]() -> kvilt::Result<void> {
        KVILT_TRY_ASSIGN(store, Store::open(name, {.read_only = true}));
        KVILT_TRY(store.verify());
        return {};
    }();
    if (checked || (checked.error() != Errc::corruption && checked.error() != Errc::io)) return status_of(checked);
    return status_of(replace_with_salvaged(name));
}

Status kvilt_leveldb::open_original(const leveldb::Options& options, const std::string& name, leveldb::DB** db) {
    return call_original<const leveldb::Options&, const std::string&, leveldb::DB**>(
        "_ZN7leveldb2DB4OpenERKNS_7OptionsERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEEPPS0_", options, name,
        db);
}
