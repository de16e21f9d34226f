// A ring on three disks that a test can unplug, copy and overwrite.
#pragma once

#include "../ring.hpp"
#include <map>
#include <optional>

namespace ring {

using FileContents = std::map<std::string, std::string>;

// Three disks, the first of which also has the store's directory.
template <class S>
struct MovableDisks {
    MovableDisks() { create(); }

    static std::string path(std::uint32_t node) { return "/disk" + std::to_string(node) + "/node"; }

    Result<S> try_open(const std::string& suffix = "", MemoryWorld* copy = nullptr) {
        auto options = ring::small<S>();
        options.partition.nodes = {
            {.directory = path(0) + suffix}, {.directory = path(1) + suffix}, {.directory = path(2) + suffix}};
        return S::open("/disk0/ring" + suffix, options, (copy ? *copy : world).environment());
    }
    void create() {
        open();
        store->put("key", "old").value();
        close();
    }
    void open() { store.emplace(try_open().value()); }
    void close() {
        (void)store->close();
        store.reset();
    }
    void move(const std::string& from, const std::string& to) { world.files().rename(from, to).value(); }
    void unplug(std::uint32_t node) { move(path(node), path(node) + "-away"); }
    void plug(std::uint32_t node) { move(path(node) + "-away", path(node)); }

    FileContents read(const std::string& directory) {
        FileContents files;
        const auto names = world.files().list(directory).value();
        for (const std::string& name : names) files[name] = world.contents(directory + "/" + name).value_or("");
        return files;
    }
    void write(const std::string& directory, const FileContents& files) {
        world.files().create_directory(directory).value();
        ring::lose_disk(world, directory);
        for (const auto& [name, text] : files) world.replace(directory + "/" + name, text).value();
    }
    void maintain() {
        for (int round = 0; round < 3; ++round) {
            world.clock().advance(std::chrono::hours(1));
            store->cluster().maintain({.time_max = never, .bytes_max = 1_GiB});
        }
    }
    std::optional<Errc> down_reason(std::uint32_t node) {
        const NodeStatus status = store->cluster().nodes()[node];
        return status.is_up ? std::nullopt : std::optional(status.down_reason.value().code);
    }
    void check_left_alone(std::uint32_t node, Errc why, const FileContents& files) {
        CHECK(down_reason(node) == why);
        store->put("other", "1").value();
        maintain();
        CHECK(!store->cluster().rebuild(NodeId{node}));
        CHECK(!store->cluster().health().empty());
        CHECK(down_reason(node) == why);
        CHECK(read(path(node)) == files);
    }
    // Nodes `a` and `r` acknowledge a write without `b`. Then `a` is replaced by an old copy, and `r` is unplugged.
    void forget_a_write(std::uint32_t a, std::uint32_t b, std::uint32_t r) {
        const FileContents old = read(path(a));
        unplug(b);
        open();
        store->put("key", "new").value();
        close();
        write(path(a), old);
        unplug(r);
    }
    void reopen_often() {
        for (int run = 0; run < 4; ++run, close()) open();
    }

    MemoryWorld world{};
    std::optional<S> store{};
};

} // namespace ring
