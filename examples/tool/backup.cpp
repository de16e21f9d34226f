// The commands that back up and restore a store.
#include <kvilt/backup.hpp>

#include "commands.hpp"
#include "progress.hpp"
#include "store.hpp"
#include "system.hpp"
#include <ctime>
#include <iomanip>
#include <iostream>

namespace tool {

namespace {

using kvilt::Backup;
using kvilt::Errc;
using kvilt::Result;

std::string time_of(const Backup& backup) {
    const auto seconds = static_cast<std::time_t>(backup.time.time_since_epoch() / std::chrono::seconds(1));
    char text[32];
    std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", std::gmtime(&seconds));
    return text;
}

} // namespace

Result<void> back_up(const std::string& directory, const std::string& backups, std::size_t keep) {
    KVILT_TRY_ASSIGN(store, Store::open(real_path(directory)));
    KVILT_TRY(store->verify());
    kvilt::Backups all(real_path(backups));
    Progress progress;
    all.on_progress(std::ref(progress));
    KVILT_TRY_ASSIGN(made, all.add(store->handle()));
    progress.end();
    if (keep > 0) KVILT_TRY(all.keep_last(keep));
    std::cout << "created backup " << made.number << ": " << made.bytes << " bytes in total, " << made.written_bytes
              << " bytes new\n";
    return {};
}

Result<void> list_backups(const std::string& directory, bool verified) {
    kvilt::Backups backups(directory);
    KVILT_TRY_ASSIGN(all, backups.list());
    if (all.empty()) return kvilt::failure(Errc::not_found, "list backups", directory + " contains no backups");
    std::cout << "number  created (UTC)                  bytes             new\n";
    for (const Backup& one : all) {
        std::cout << std::setw(6) << one.number << "  ";
        if (one.readable)
            std::cout << time_of(one) << std::setw(17) << one.bytes << std::setw(16) << one.written_bytes << '\n';
        else
            std::cout << "damaged\n";
    }
    if (!verified) return {};
    Progress progress;
    backups.on_progress(std::ref(progress));
    KVILT_TRY_ASSIGN(bytes, backups.verify());
    progress.end();
    std::cout << "verified " << bytes << " bytes, no corruption found\n";
    return {};
}

Result<void> restore(const std::string& directory, const std::string& backups, std::uint64_t number) {
    kvilt::Backups all(backups);
    Progress progress;
    all.on_progress(std::ref(progress));
    KVILT_TRY_ASSIGN(restored, all.restore(directory, number));
    progress.end();
    const std::string done = "restored backup " + std::to_string(restored.number);
    const auto store = Store::open(directory);
    if (!store && store.error() == Errc::incompatible) { // restore() has already verified every file
        std::cout << done << " and verified its files\n";
        for (const kvilt::NodeId node : restored.lost_nodes)
            std::cout << "node " << node.number << " is damaged in the backup: rebuild() it from your program\n";
        return {};
    }
    if (!store) return std::unexpected(store.error());
    KVILT_TRY_ASSIGN(bytes, (*store)->verify());
    std::cout << done << " and verified " << bytes << " bytes\n";
    return {};
}

} // namespace tool
