// A node's disk in a MemoryWorld, which a story inspects and mistreats behind the ring's back.
#pragma once

#include <kvilt/detail/salvage/shard_reader.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <map>

namespace ring_stories {

using namespace kvilt;
using kvilt::testing::MemoryWorld;

using Files = std::map<std::string, std::string>;
using Versions = std::map<int, int>; // by the number of the key

inline std::string key_of(int key) { return "key" + std::to_string(key); }
// A value names its key and version, so that it is recognized in any cell and any file. It fills an SSTable
// block, so that a node can start although the value is damaged.
inline std::string value_of(int key, int version) {
    return "<value " + std::to_string(key) + " " + std::to_string(version) + ">" + std::string(512, '.');
}
inline void find_values(const std::string& text, Versions& newest) {
    for (std::size_t at = 0; (at = text.find("<value ", at)) != text.npos; ++at) {
        std::size_t digits = 0;
        int& version = newest[std::stoi(text.substr(at + 7), &digits)];
        version = std::max(version, std::stoi(text.substr(at + 7 + digits)));
    }
}

inline Files read_files(MemoryWorld& world, const std::string& directory) {
    Files files;
    for (const std::string& name : world.files().list(directory).value_or(std::vector<std::string>()))
        if (auto contents = world.contents(directory + "/" + name)) files[name] = *contents;
    return files;
}

inline void write_files(MemoryWorld& world, const std::string& directory, const Files& files) {
    world.files().create_directory(directory).value();
    for (const auto& [name, contents] : files) world.replace(directory + "/" + name, contents).value();
}

inline void remove_tree(MemoryWorld& world, const std::string& path) {
    for (const std::string& name : world.files().list(path).value_or(std::vector<std::string>()))
        remove_tree(world, path + "/" + name);
    (void)world.files().remove(path);
}

// What salvage() would find in a node's directory. No code of the ring is involved.
struct Contents {
    Versions replica{};
    Versions anywhere{}; // includes hints and undo records
    Files metadata{};
    bool is_damaged = false;

    static Contents read(MemoryWorld& world, const std::string& directory) {
        namespace salvage = kvilt::detail::salvage;
        Contents found;
        auto inventory = salvage::Inventory::take({.files = &world.files()}, directory);
        if (!inventory) return found;
        salvage::ShardReader reader(world.files(), *inventory, {}, inventory->tables.empty());
        const auto done = reader.run([&](const auto& record) {
            const std::string cell = std::string(record.cell.stamp) + std::string(record.cell.value);
            if (record.key[0] == '\0') found.metadata[std::string(record.key.substr(1))] = record.cell.value;
            if (record.key[0] == '\1') find_values(cell, found.replica);
            find_values(cell, found.anywhere);
            return Result<void>();
        });
        found.is_damaged = !done || !reader.losses.empty();
        return found;
    }
};

struct Disk {
    Contents contents{};
    std::set<int> erased{};              // the keys whose erasure this disk has seen
    std::map<std::size_t, int> met_at{}; // for each bay, the last step at which its node and this one both ran
    int old_since = 0;                   // for an old copy: the step at which its node ran without it
};

// A mount point. While its disk is unplugged it is an empty directory, into which the ring can be told to rebuild.
struct Bay {
    std::string path;
    NodeId node = no_node; // none before a join and after a replacement
    bool is_up = false;
    bool is_failing = false;
    bool is_foreign = false;
    bool has_changed = true; // since `mounted.contents` was read
    Disk mounted{};
    std::optional<Disk> unplugged{};
    std::optional<Disk> copy{};
    Files copied_files{};

    std::string directory() const { return path + "/node"; }
    std::string shelf() const { return "/unplugged-" + path.substr(1); }
};

} // namespace ring_stories
