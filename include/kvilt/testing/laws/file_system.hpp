// Conformance tests for FileSystem implementations.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/env/file_system.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::testing::laws {

/// @cond

namespace detail::file_system {

struct Violation {
    std::string law;
};

inline void require(bool holds, const char* law) {
    if (!holds) throw Violation{law};
}

template <class T>
void require_error(const Result<T>& outcome, Errc code, const char* law) {
    if (outcome || outcome.error() != code) throw Violation{law};
}

// For the calls that Windows refuses while a file is open. Returns whether the call succeeded.
inline bool unless_in_use(const Result<void>& outcome) {
    if (!outcome && outcome.error().os_code == os::in_use) return false;
    outcome.value();
    return true;
}

inline std::string read(const File& file, std::uint64_t offset, std::size_t count) {
    std::string bytes(count, '?');
    bytes.resize(file.read_at(offset, bytes.data(), count).value());
    return bytes;
}

inline std::unique_ptr<File> make(FileSystem& files, const std::string& path, Bytes bytes) {
    auto file = files.open(path, OpenMode::create).value();
    file->write_at(0, bytes).value();
    return file;
}

inline void names(FileSystem& files, const std::string& at) {
    require_error(files.open(at + "/a", OpenMode::read), Errc::not_found,
                  "opening a missing file must fail with not_found");
    require_error(files.open(at + "/a", OpenMode::write), Errc::not_found, "OpenMode::write must not create a file");
    require_error(files.open(at + "/x/a", OpenMode::create), Errc::not_found,
                  "creating a file in a missing directory must fail with not_found");
    require(!files.exists(at + "/a").value(), "exists() must return false for a missing file");
    make(files, at + "/a", "one")->close().value();
    require(files.exists(at + "/a").value(), "exists() must return true for a newly created file");
    require(!files.exists(at + "/a/b").value(), "exists() must return false for a path that runs through a file");
    require_error(files.open(at + "/a", OpenMode::create), Errc::exists,
                  "OpenMode::create must fail with exists if the name is taken");
    require(!files.open(at, OpenMode::read), "open() must fail on a directory");

    make(files, at + "/b", "two");
    auto old = files.open(at + "/b", OpenMode::read).value();
    const bool replaced = unless_in_use(files.rename(at + "/a", at + "/b"));
    require(read(*old, 0, 9) == "two", "an open file must stay readable after it is replaced");
    old.reset();
    if (!replaced) files.rename(at + "/a", at + "/b").value();
    require(read(*files.open(at + "/b", OpenMode::read).value(), 0, 9) == "one", "rename() must replace its target");
    require(files.list(at).value() == std::vector<std::string>{"b"}, "rename() must remove the old name");
    require_error(files.rename(at + "/a", at + "/c"), Errc::not_found,
                  "renaming a missing file must fail with not_found");

    files.link(at + "/b", at + "/a").value();
    files.open(at + "/a", OpenMode::write).value()->write_at(0, "1").value();
    require(read(*files.open(at + "/b", OpenMode::read).value(), 0, 9) == "1ne",
            "a hard link must share the original file's contents");
    require_error(files.link(at + "/b", at + "/a"), Errc::exists, "link() must fail with exists if the name is taken");
    require_error(files.link(at + "/z", at + "/y"), Errc::not_found, "linking a missing file must fail with not_found");

    make(files, at + "/a.10", "");
    make(files, at + "/C", "");
    require(files.list(at).value() == std::vector<std::string>{"C", "a", "a.10", "b"},
            "list() must sort names bytewise");
    require_error(files.list(at + "/none"), Errc::not_found, "listing a missing directory must fail with not_found");
    for (const char* name : {"/a", "/b", "/a.10", "/C"}) files.remove(at + name).value();
    require(files.list(at).value().empty(), "remove() must delete the directory entry");
    require_error(files.remove(at + "/a"), Errc::not_found, "removing a missing file must fail with not_found");
}

inline void directories(FileSystem& files, const std::string& at) {
    files.create_directory(at + "/x/y/z").value();
    files.create_directory(at + "/x/y/z").value();
    require(files.list(at + "/x").value() == std::vector<std::string>{"y"},
            "create_directory() must create missing parents");
    make(files, at + "/x/y/z/f", "kept");
    files.sync_directory(at + "/x/y/z").value();
    require(!files.create_directory(at + "/x/y/z/f"), "create_directory() must fail if the path is a file");
    require(!files.create_directory(at + "/x/y/z/f/g"), "create_directory() must fail if the parent is a file");
    require(!files.remove(at + "/x/y"), "remove() must fail on a non-empty directory");
    require_error(files.sync_directory(at + "/none"), Errc::not_found,
                  "syncing a missing directory must fail with not_found");
    files.rename(at + "/x/y", at + "/x/w").value();
    require(read(*files.open(at + "/x/w/z/f", OpenMode::read).value(), 0, 9) == "kept",
            "rename() must move a directory with its contents");
    files.create_directory(at + "/x/empty").value();
    require(!files.rename(at + "/x/empty", at + "/x/w"), "rename() must not replace a non-empty directory");
    require(!files.rename(at + "/x/w/z/f", at + "/x/empty"), "rename() must not replace a directory with a file");
    auto file = files.open(at + "/x/w/z/f", OpenMode::read).value();
    files.remove(at + "/x/w/z/f").value();
    require(files.list(at + "/x/w/z").value().empty(), "a removed file must not be listed while it is open");
    make(files, at + "/x/w/z/f", "new");
    require(read(*file, 0, 9) == "kept", "an open file must stay readable after it is removed");
    file.reset();
    for (const char* name : {"/x/w/z/f", "/x/w/z", "/x/w", "/x/empty", "/x"}) files.remove(at + name).value();
}

// Tests open_directory() by moving the open directory away and creating another in its place.
inline void open_directories(FileSystem& files, const std::string& at) {
    const std::string path = at + "/dir";
    const std::string moved = at + "/moved";
    files.create_directory(path).value();
    make(files, path + "/a", "a");
    require_error(files.open_directory(at + "/none"), Errc::not_found,
                  "opening a missing directory must fail with not_found");
    auto held = files.open_directory(path).value();
    if (!unless_in_use(files.rename(path, moved))) {
        held->remove(path + "/a").value();
        held.reset();
        return files.remove(path).value();
    }
    files.create_directory(path).value();
    make(files, path + "/other", "other");
    require(held->list(path).value() == std::vector<std::string>{"a"},
            "a directory handle must follow the directory when it is renamed");
    require(!held->exists(path + "/other").value(), "a directory handle must not see a new directory at its old path");
    const auto file = make(*held, path + "/b", "b");
    held->link(path + "/b", path + "/c").value();
    held->rename(path + "/a", path + "/d").value();
    held->remove(path + "/c").value();
    held->create_directory(path + "/inner").value();
    held->sync_directory(path).value();
    require(files.list(moved).value() == std::vector<std::string>{"b", "d", "inner"},
            "changes made through a directory handle must apply to the renamed directory");
    const auto inner = held->open_directory(path + "/inner").value();
    make(*inner, path + "/inner/e", "e");
    require(files.exists(moved + "/inner/e").value(), "open_directory() must work through a directory handle");
    require(held->exists(moved + "/b").value() && !held->exists(path + "ectory").value(),
            "a directory handle must resolve paths outside the directory normally");
    auto lock = held->lock(path, LockMode::exclusive).value();
    require_error(files.lock(moved, LockMode::shared), Errc::locked,
                  "locking through a directory handle must lock the renamed directory");
    files.lock(path, LockMode::shared).value().reset();
    lock.reset();

    file->sync().value();
    for (const char* name : {"/b", "/d", "/LOCK", "/inner/e", "/inner", ""}) files.remove(moved + name).value();
    require_error(held->open(path + "/f", OpenMode::create), Errc::not_found,
                  "creating a file in a removed directory must fail with not_found");
    require_error(file->sync(), Errc::not_found, "syncing a removed file must fail with not_found");
    files.remove(path + "/other").value();
    files.remove(path).value();
}

inline void bytes(FileSystem& files, const std::string& at) {
    const auto file = make(files, at + "/f", "0123456789");
    require(read(*file, 8, 5) == "89", "a read that crosses the end of the file must return the remaining bytes");
    require(read(*file, 10, 5).empty() && read(*file, 99, 5).empty(),
            "a read past the end of the file must return no bytes");
    file->write_at(4, "").value();
    file->write_at(5'000, "x").value();
    require(file->size().value() == 5'001, "a write past the end must extend the file");
    require(read(*file, 9, 4'992) == "9" + std::string(4'990, '\0') + "x", "a hole must read as zeros");
    file->resize(3).value();
    require(file->size().value() == 3 && read(*file, 0, 9) == "012",
            "resize() must truncate the file to a smaller size");
    file->resize(6).value();
    require(read(*file, 0, 9) == std::string("012\0\0\0", 6), "resize() must extend the file with zeros");
    file->reserve(2).value();
    require(file->size().value() == 6, "reserve() must not shrink the file");
    file->reserve(70'000).value();
    require(file->size().value() == 70'000 && read(*file, 0, 70'000) == "012" + std::string(69'997, '\0'),
            "reserve() must keep the existing data and extend the file with zeros");
    require(file->seek_data(1) == 1 && file->seek_data(70'000) >= 70'000,
            "seek_data() must find existing data, and none past the end");
    file->start_writeback(0, 1'000'000);  // only a hint; the range may extend beyond the end
    const std::string pages(12'288, 'd'); // has two whole pages
    const std::size_t skip = (4'096 - reinterpret_cast<std::uintptr_t>(pages.data()) % 4'096) % 4'096;
    file->write_direct(4'096, Bytes(pages).substr(skip, 8'192)).value();
    file->write_direct(12'288, Bytes(pages).substr(skip + 1, 5'000)).value();
    file->write_direct(3, "x").value();
    file->write_at(17'288, "y").value();
    require(read(*file, 0, 17'289) == "012x" + std::string(4'092, '\0') + std::string(13'192, 'd') + "y",
            "write_direct() must have the same effect as write_at()");
    file->sync().value();
    const auto reader = files.open(at + "/f", OpenMode::read).value();
    require(read(*reader, 0, 3) == "012", "two handles to one file must see the same data");
    require(!reader->write_at(0, "x") && !reader->resize(0), "a read-only file must reject writes");
    require(!reader->map(MapMode::write), "a read-only file must reject MapMode::write");
    reader->close().value();
    files.remove(at + "/f").value();
}

inline void mappings(FileSystem& files, const std::string& at) {
    auto file = make(files, at + "/f", "");
    require(file->map(MapMode::read).value()->bytes() == 0, "mapping an empty file must give an empty mapping");
    file->reserve(10'000).value();
    const auto shared = file->map(MapMode::write).value();
    const auto seen = files.open(at + "/f", OpenMode::read).value()->map(MapMode::read).value();
    const auto own = file->map(MapMode::copy).value();
    require(shared->bytes() == 10'000 && seen->bytes() == 10'000 && own->bytes() == 10'000,
            "a mapping must cover the file's current size");
    require(reinterpret_cast<std::uintptr_t>(shared->data()) % 4096 == 0, "a mapping must be page-aligned");
    require(seen->view() == std::string(10'000, '\0'), "reserved space must read as zeros through a mapping");
    for (const auto advice : {Mapping::Advice::will_write, Mapping::Advice::will_need, Mapping::Advice::random,
                              Mapping::Advice::sequential, Mapping::Advice::dont_need})
        for (const std::size_t offset : {std::size_t{0}, std::size_t{4'097}, std::size_t{20'000}})
            shared->advise(advice, offset, 50'000);
    shared->data()[9'999] = 'a';
    file->write_at(5, "b").value();
    require(read(*file, 9'999, 9) == "a" && seen->data()[9'999] == 'a',
            "a write through a shared mapping must be visible to other readers");
    require(shared->data()[5] == 'b' && seen->data()[5] == 'b', "write_at() must be visible through existing mappings");
    own->data()[7] = 'c';
    require(own->data()[7] == 'c' && shared->data()[7] == '\0' && read(*file, 7, 1)[0] == '\0',
            "a write through a MapMode::copy mapping must stay private");
    own->advise(Mapping::Advice::dont_need, 0, own->bytes());
    shared->advise(Mapping::Advice::dont_need, 0, shared->bytes());
    require(own->data()[7] == 'c' && shared->data()[9'999] == 'a' && shared->data()[5] == 'b',
            "Advice::dont_need must not discard modified pages");
    file->reserve(300'000).value();
    file->write_at(299'999, "d").value();
    shared->data()[6] = 'e';
    require(read(*file, 6, 1) == "e" && shared->bytes() == 10'000, "a mapping must stay valid when its file grows");
    shared->flush(5, 50'000).value();
    shared->flush(50'000, 1).value();
    file->sync().value();
    file->close().value();
    file.reset();
    files.remove(at + "/f").value();
    require(shared->data()[5] == 'b' && seen->data()[6] == 'e',
            "a mapping must stay valid after its file is closed and removed");
}

inline void locks(FileSystem& files, const std::string& at) {
    require_error(files.lock(at + "/none", LockMode::shared), Errc::not_found,
                  "locking a missing directory must fail with not_found");
    auto reader = files.lock(at, LockMode::shared).value();
    require(files.list(at).value().empty(), "a shared lock must not create files");
    require_error(files.lock(at, LockMode::exclusive), Errc::locked, "a shared lock must block an exclusive lock");
    auto second = files.lock(at, LockMode::shared).value();
    reader.reset();
    require_error(files.lock(at, LockMode::exclusive), Errc::locked,
                  "a remaining shared lock must still block an exclusive lock");
    second.reset();
    auto writer = files.lock(at, LockMode::exclusive).value();
    require_error(files.lock(at, LockMode::exclusive), Errc::locked,
                  "an exclusive lock must block another exclusive lock");
    require_error(files.lock(at + "/", LockMode::shared), Errc::locked, "an exclusive lock must block a shared lock");
    require(files.list(at).value() == std::vector<std::string>{"LOCK"}, "an exclusive lock must create a LOCK file");
    writer.reset();
    files.lock(at, LockMode::shared).value().reset();
    files.lock(at, LockMode::exclusive).value().reset();
    files.remove(at + "/LOCK").value();
}

// Applies random operations to a file and to a string that models it, and compares the two.
inline void history(FileSystem& files, const std::string& at, std::uint64_t seed) {
    const auto file = make(files, at + "/f", "");
    std::string expected;
    std::uint64_t drawn = 0;
    const auto draw = [&](std::uint64_t below) { return static_cast<std::size_t>(mix(seed, drawn++) % below); };
    for (int step = 0; step < 400; ++step) {
        const std::size_t place = draw(20'000);
        const std::string some(draw(6'000), static_cast<char>('a' + step % 26));
        switch (draw(6)) {
        case 0:
        case 1:
            file->write_at(place, some).value();
            if (!some.empty()) expected.resize(std::max(expected.size(), place + some.size()));
            std::copy(some.begin(), some.end(),
                      expected.begin() + static_cast<std::ptrdiff_t>(some.empty() ? 0 : place));
            break;
        case 2:
            file->resize(place).value();
            expected.resize(place);
            break;
        case 3:
            file->reserve(place).value();
            expected.resize(std::max(expected.size(), place));
            break;
        case 4: {
            const auto mapping = file->map(MapMode::write).value();
            if (place < expected.size()) mapping->data()[place] = expected[place] = 'M';
            require(mapping->view() == expected, "a mapping must reflect all earlier writes");
            break;
        }
        default:
            file->sync().value();
        }
        require(file->size().value() == expected.size(), "size() must reflect all earlier writes and resizes");
        const std::size_t hole = std::min(place, expected.size());
        const auto data = static_cast<std::size_t>(std::min<std::uint64_t>(file->seek_data(hole), expected.size()));
        require(data >= hole && expected.find_first_not_of('\0', hole) >= data, "seek_data() must skip only zeros");
        require(read(*file, place, 3'000) == expected.substr(std::min(place, expected.size()), 3'000),
                "a read must return the most recently written data");
    }
    files.remove(at + "/f").value();
}

} // namespace detail::file_system

/// @endcond

/// Checks that `files` obeys the FileSystem contract: paths, directories, reads and writes, mappings and locks.
/// Behavior on power loss is not covered.
///
/// @param files The implementation to test.
/// @param directory An existing, empty directory. It is left empty if all checks pass.
/// @param seed Seeds the randomized part of the test.
/// @return An empty string on success; otherwise the violated law and the seed.
inline std::string check_file_system(FileSystem& files, const std::string& directory, std::uint64_t seed = 1) {
    const auto violation = [seed](std::string law) { return law + " (seed " + std::to_string(seed) + ")"; };
    try {
        detail::file_system::names(files, directory);
        detail::file_system::directories(files, directory);
        detail::file_system::open_directories(files, directory);
        detail::file_system::bytes(files, directory);
        detail::file_system::mappings(files, directory);
        detail::file_system::locks(files, directory);
        detail::file_system::history(files, directory, seed);
        detail::file_system::require(files.list(directory).value().empty(),
                                     "the directory must be empty after all files are removed");
    } catch (const detail::file_system::Violation& found) {
        return violation(found.law);
    } catch (const Exception& refused) {
        return violation("a call fails unexpectedly: " + refused.error().message());
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
