// Reads the trustworthy records of a node that may be damaged, and finds the key ranges that it has lost.
#pragma once

#include <kvilt/detail/ring/node/node_engine.hpp>
#include <kvilt/detail/salvage/shard_reader.hpp>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Reads through the node's engine until that reports damage, and from then on from its files, as salvage() does.
//
// A hole is a range of stored keys whose latest version may have been in a damaged block or WAL frame. A record in a
// hole is withheld unless it is newer than everything lost, because it may have been overwritten or erased.
class ReplicaSource {
public:
    struct Access {
        std::function<Result<std::unique_ptr<FileSystem>>()> open_files{};
        std::string directory{};
        compression::Codecs decompressor{};
        bool has_tables = false;
        bool accepts_stale = false;    // withholds nothing because of a loss whose keys are unknown
        NodeEngine* storage = nullptr; // null if the node cannot be opened
    };

    ReplicaSource(NodeId of, Access access) : node(of), access_(std::move(access)) {}

    // Calls use() for the records in `ranges`, possibly more than once, and updates the holes.
    KVILT_DECL Result<void> read(const std::vector<Range>& ranges, UseRecord use);
    // Reads the node's metadata, unless it has already been read from the files.
    KVILT_DECL Result<void> load_metadata();

    // Returns the record, an empty string if there is none, or nullopt if it is lost.
    KVILT_DECL std::optional<std::string> metadata(Bytes name) const;
    KVILT_DECL std::optional<std::uint64_t> number(Bytes name) const;
    const auto& all_metadata() const noexcept { return metadata_; }
    // The latest identity record in the files, or an empty string. Unlike metadata(), it may have been superseded, so
    // its generations are lower bounds.
    const std::string& identity() const noexcept { return identity_; }
    // From now on, treats all records as lost.
    KVILT_DECL void distrust();
    bool is_distrusted() const noexcept { return is_distrusted_; }

    KVILT_DECL std::vector<Range> holes_in(const Range& range) const;
    KVILT_DECL bool is_intact_at(Bytes stored_key) const;
    // If so, the holes rely on the keys in damaged WAL frames, which no checksum confirms.
    bool has_lost_commits() const noexcept { return has_lost_commits_; }

    NodeId node;

private:
    struct Hole {
        Range keys;
        Sequence newest; // an upper bound on the sequence numbers of the lost records
    };

    KVILT_DECL Result<void> read_files(const std::vector<Range>& ranges, UseRecord use);
    KVILT_DECL void add_hole(const SalvageLoss& loss, const salvage::Inventory& inventory);

    Access access_;
    std::vector<Hole> holes_{};
    std::map<std::string, std::string, std::less<>> metadata_{};
    std::string identity_{};
    bool is_distrusted_ = false;
    bool has_lost_commits_ = false;
    bool has_read_files_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/open/replica_source.ipp>
#endif
