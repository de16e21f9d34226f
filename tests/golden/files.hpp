// Loads, compares and rewrites the files of golden stores. It instantiates no store type.
#pragma once

#include <kvilt/codec/key_range.hpp>
#include <kvilt/core/storage/frame.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <string>

namespace golden {

using namespace kvilt;
using namespace kvilt::testing;
namespace fs = std::filesystem;

using Pairs = std::map<std::string, std::string>;

inline constexpr kvilt::log::Options small_segments{
    .segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB, .spare_bytes_max = 0};

inline std::string numbered(const char* what, int number) {
    const std::string digits = std::to_string(number);
    return what + std::string(digits.size() < 3 ? 3 - digits.size() : 0, '0') + digits;
}

// Puts and erases in a store and in the pairs that it must then hold.
template <class S>
class Both {
public:
    Both(S& store, Pairs& pairs) : store_(store), pairs_(pairs) {}
    void put(const std::string& key, const std::string& value) {
        store_.put(key, value).value();
        pairs_[key] = value;
    }
    void erase(const std::string& key) {
        store_.erase(key).value();
        pairs_.erase(key);
    }

private:
    S& store_;
    Pairs& pairs_;
};

// A line for each pair: key, tab, value; what is not printable ASCII, or a backslash or space, as \xNN.
inline std::string text_of(const Pairs& pairs) {
    std::string text;
    const auto add = [&text](Bytes bytes) {
        for (const char c : bytes) {
            const auto byte = static_cast<unsigned char>(c);
            if (byte > 0x20 && byte < 0x7f && c != '\\')
                text.push_back(c);
            else
                text.append({'\\', 'x', "0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]});
        }
    };
    for (const auto& [key, value] : pairs) {
        add(key);
        text.push_back('\t');
        add(value);
        text.push_back('\n');
    }
    return text;
}

inline const fs::path golden_directory = KVILT_GOLDEN_DIR;

inline const std::string on_purpose =
    "The bytes that kvilt writes have changed. If that was not meant, mend it. If the format is the same and only what "
    "is written into it has changed, see the other tests of this file pass first, then write the files anew: run this "
    "test with KVILT_GOLDEN=write. If the format has changed, raise its version in the source and in its page, keep "
    "a copy of this folder and its tests, and name the change in CHANGELOG.md.";

using Files = std::map<std::string, std::string>;

inline std::string read_file(const fs::path& path) {
    std::ifstream in(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
}

inline Files files_on_disk(const std::string& writer, const std::string& store) {
    Files files;
    for (const auto& entry : fs::recursive_directory_iterator(golden_directory / writer / store))
        if (entry.is_regular_file() && entry.path().filename() != "LOCK")
            files[fs::relative(entry.path(), golden_directory / writer).generic_string()] = read_file(entry.path());
    return files;
}

// Removes the links of records, which are addresses in the process that wrote them.
inline std::string without_links(std::string log) {
    for (std::size_t at = FileHeader::bytes; at + Frame::header_bytes < log.size();) {
        const std::size_t end =
            at + Frame::header_bytes + kvilt::detail::coding::load<std::uint32_t>(log.data() + at + 4);
        if (kvilt::detail::coding::load<std::uint32_t>(log.data() + at) == 0) break;
        for (at += Frame::header_bytes; at < end;) {
            auto* record = reinterpret_cast<LogRecord*>(log.data() + at);
            record->set_older(nullptr);
            at += record->bytes();
        }
    }
    return log;
}

inline void add_files(MemoryWorld& world, const std::string& path, Files& files) {
    const auto contents = world.contents(path);
    if (contents) {
        const bool log = path.find("/log-") != std::string::npos;
        if (!path.ends_with("/LOCK")) files[path] = log ? without_links(*contents) : *contents;
        return;
    }
    const auto names = world.files().list(path).value();
    for (const std::string& name : names) add_files(world, path + "/" + name, files);
}

inline Files files_in(MemoryWorld& world, const std::string& store) {
    Files files;
    add_files(world, store, files);
    return files;
}

// Returns a world with a copy of a golden store.
inline std::unique_ptr<MemoryWorld> copy_of(const std::string& writer, const std::string& store) {
    auto world = std::make_unique<MemoryWorld>();
    for (const auto& [path, bytes] : files_on_disk(writer, store)) {
        world->files().create_directory(fs::path(path).parent_path().generic_string()).value();
        world->replace(path, bytes).value();
    }
    return world;
}

template <class S>
Pairs pairs_of(const S& store) {
    Pairs pairs;
    for (auto [key, value] : store.scan(all())) pairs.emplace(key, value);
    return pairs;
}

inline bool writing() {
    const char* wish = std::getenv("KVILT_GOLDEN");
    return wish != nullptr && std::string(wish) == "write";
}

// Compares the store that `write` creates with its golden files, after replacing them if KVILT_GOLDEN=write.
inline void check_bytes(const std::string& writer, const std::string& store, Pairs (*write)(MemoryWorld& world)) {
    const fs::path directory = golden_directory / writer;
    MemoryWorld world;
    const std::string text = text_of(write(world));
    const Files files = files_in(world, store);
    const fs::path text_path = directory / (store + ".txt");
    if (writing()) {
        fs::remove_all(directory / store);
        for (const auto& [path, bytes] : files) {
            fs::create_directories((directory / path).parent_path());
            std::ofstream(directory / path, std::ios::binary) << bytes;
        }
        std::ofstream(text_path, std::ios::binary) << text;
    }
    const Files golden_files = files_on_disk(writer, store);
    for (const auto& [path, bytes] : files) {
        const auto found = golden_files.find(path);
        const bool same = found != golden_files.end() && found->second == bytes;
        CHECK_MESSAGE(same, path, " differs. ", on_purpose);
    }
    CHECK_MESSAGE(golden_files.size() == files.size(), "the number of files differs. ", on_purpose);
    CHECK(read_file(text_path) == text);
}

} // namespace golden
