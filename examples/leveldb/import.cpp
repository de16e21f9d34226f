// Copies a LevelDB database to a new kvilt store, without changing the original: kvilt_leveldb_import FROM TO
//
// The program is linked against the library built from db.cpp, so leveldb::DB::Open() opens a kvilt store.
// docs/guides/leveldb.md
#include "original.hpp"
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <iostream>
#include <leveldb/env.h>
#include <leveldb/write_batch.h>
#include <memory>
#include <stdexcept>
#include <system_error>
#include <unistd.h>

namespace fs = std::filesystem;

namespace {

void check(const leveldb::Status& status) {
    if (!status.ok()) throw std::runtime_error(status.ToString());
}

void check(bool succeeded, const fs::path& path) {
    if (!succeeded) throw std::system_error(errno, std::generic_category(), path);
}

// A directory next to `target` that is deleted with this object.
struct Scratch {
    explicit Scratch(const fs::path& target) {
        std::string name = target.string() + ".import-XXXXXX";
        check(::mkdtemp(name.data()) != nullptr, name);
        path = name;
    }
    Scratch(const Scratch&) = delete;
    ~Scratch() {
        std::error_code ignored;
        fs::remove_all(path, ignored);
    }

    fs::path path;
};

// LevelDB writes to every database that it opens, so it gets a copy. SSTables never change, and need only a link.
void copy_files(const fs::path& from, const fs::path& to) {
    fs::create_directory(to);
    for (const fs::directory_entry& file : fs::directory_iterator(from)) {
        const fs::path name = file.path().filename();
        if (name.extension() == ".ldb" || name.extension() == ".sst")
            fs::create_symlink(file, to / name);
        else if (name == "CURRENT" || name.extension() == ".log" || name.string().starts_with("MANIFEST-"))
            fs::copy_file(file, to / name);
    }
}

// A crash can leave an SSTable whose number LevelDB assigns again. Writing through its link would change the original.
struct ReplacesLinks : leveldb::EnvWrapper {
    ReplacesLinks() : EnvWrapper(Default()) {}

    leveldb::Status NewWritableFile(const std::string& path, leveldb::WritableFile** file) override {
        if (::unlink(path.c_str()) != 0 && errno != ENOENT) return leveldb::Status::IOError(path, std::strerror(errno));
        return EnvWrapper::NewWritableFile(path, file);
    }
};

std::uint64_t copy_entries(const fs::path& from, const fs::path& to) {
    ReplacesLinks env;
    leveldb::Options options;
    options.env = &env;
    options.paranoid_checks = true;
    leveldb::DB* opened = nullptr;
    check(kvilt_leveldb::open_original(options, from, &opened)); // fails if the database has a custom comparator
    const std::unique_ptr<leveldb::DB> source(opened);
    options.env = leveldb::Env::Default();
    options.create_if_missing = true;
    options.write_buffer_size = 64 << 20;
    check(leveldb::DB::Open(options, to, &opened));
    const std::unique_ptr<leveldb::DB> target(opened);

    leveldb::ReadOptions reading;
    reading.verify_checksums = true;
    const std::unique_ptr<leveldb::Iterator> entry(source->NewIterator(reading));
    std::uint64_t count = 0;
    for (entry->SeekToFirst(); entry->Valid(); entry->Next(), ++count)
        check(target->Put(leveldb::WriteOptions(), entry->key(), entry->value()));
    check(entry->status());
    leveldb::WriteOptions synced;
    synced.sync = true;
    leveldb::WriteBatch nothing;
    check(target->Write(synced, &nothing));
    return count;
}

std::uint64_t import_database(const fs::path& from, const fs::path& to) {
    if (!fs::exists(from / "CURRENT")) throw std::runtime_error(from.string() + " is not a LevelDB database");
    if (fs::exists(from / "IDENTITY")) throw std::runtime_error(from.string() + " is a RocksDB database");
    if (fs::exists(to)) throw std::runtime_error(to.string() + " already exists: choose a new directory");
    leveldb::FileLock* lock = nullptr; // fails while a program has the database open; held until the process exits
    if (::access((from / "LOCK").c_str(), W_OK) == 0) check(leveldb::Env::Default()->LockFile(from / "LOCK", &lock));

    const Scratch scratch(to);
    copy_files(from, scratch.path / "from");
    const std::uint64_t count = copy_entries(scratch.path / "from", scratch.path / "to");
    fs::rename(scratch.path / "to", to); // the store appears only when it is complete
    const int parent = ::open(to.parent_path().c_str(), O_RDONLY | O_DIRECTORY);
    check(parent != -1 && ::fsync(parent) == 0 && ::close(parent) == 0, to.parent_path());
    return count;
}

} // namespace

int main(int argc, char** argv) try {
    if (argc != 3) throw std::runtime_error("usage: kvilt_leveldb_import LEVELDB_DIRECTORY NEW_DIRECTORY");
    fs::path to = fs::absolute(argv[2]);
    if (!to.has_filename()) to = to.parent_path();
    const std::uint64_t count = import_database(fs::absolute(argv[1]), to);
    std::cout << "imported " << count << " entries\n";
} catch (const std::exception& error) {
    std::cerr << "kvilt_leveldb_import: " << error.what() << '\n';
    return EXIT_FAILURE;
}
