// Tells an empty replacement disk from a mount point whose disk is absent.
// docs/formats/stamps.md
#pragma once

#include <kvilt/detail/ring/node/node_metadata.hpp>
#include <kvilt/detail/ring/open/ring_directory.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Every node records how many mount points were above each node's directory when that node last started. Unlike a
// device number, this count survives a reboot and the replacement of the disk. Inside the store's directory, only the
// mount points below that count, because the whole ring may move to a host that has fewer.
class NodeMounts {
public:
    void learn(const RingDirectory& root, const std::string& directory, const NodeMetadata& metadata) {
        const auto mounts = count(root, directory);
        if (!mounts) return;
        counts_[id_of(root, directory)] = *mounts;
        const auto stored = payload::decode_numbers<std::uint64_t>(metadata.read_text("mounts").value_or(""));
        for (std::size_t at = 0; at + 1 < stored.size(); at += 2) counts_.try_emplace(stored[at], stored[at + 1]);
    }

    void share_with(NodeMetadata& metadata) const {
        std::string record;
        for (const auto& [id, mounts] : counts_)
            if (mounts != 0) coding::append(record, id), coding::append(record, mounts);
        if (!counts_.empty() && metadata.read_text("mounts").value_or("") != record)
            (void)metadata.write_own("mounts", record); // the next generation tries again
    }

    Result<void> check_mounted(const RingDirectory& root, const std::string& directory) const {
        const auto known = counts_.find(id_of(root, directory));
        if (known == counts_.end() || count(root, directory).value_or(known->second) >= known->second) return {};
        if (const auto files = root.files_at(directory);
            files && (*files)->exists(engine::Manifest::current_path(directory)).value_or(false))
            return {};
        return failure(Errc::not_found, "prepare node",
                       "the disk of " + directory + " is not mounted: mount one, or give the node another directory");
    }

private:
    static std::uint64_t id_of(const RingDirectory& root, const std::string& directory) {
        return checksum64(lexically_normal(directory), is_within(directory, root.path()) ? 1 : 0);
    }

    // Climbs with "..", which follows symbolic links and keeps the calls under the time limit of the node's disk.
    static std::optional<std::uint64_t> count(const RingDirectory& root, std::string path) {
        const auto files = root.files_at(path);
        if (!files) return std::nullopt;
        const FileId top = is_within(path, root.path()) ? (*files)->identify(root.path()).value_or(FileId()) : FileId();
        Result<FileId> id = (*files)->identify(path);
        if (!id && id.error() == Errc::not_found)
            id = (*files)->identify(path = lexically_normal(detail::join_path(path, "..")));
        for (std::uint64_t mounts = 0, level = 0; id && id->device != 0 && level < 64; ++level) {
            const FileId below = *id;
            if (below == top) return mounts;
            id = (*files)->identify(path = detail::join_path(path, ".."));
            if (id && *id == below) return mounts;
            if (id && id->device != below.device) ++mounts;
        }
        return std::nullopt;
    }

    std::map<std::uint64_t, std::uint64_t> counts_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
