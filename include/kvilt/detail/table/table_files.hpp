// Numbers, names, links and deletes the SSTables in a directory, whatever their format.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/detail/table/verify_checksums.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Parses the file number from a name produced by table_name(). Returns nullopt for any other name.
inline std::optional<std::uint64_t> number_of(Bytes name) {
    constexpr Bytes prefix = "table-";
    constexpr std::uint64_t number_max = std::uint64_t{1} << 56;
    if (!name.starts_with(prefix)) return std::nullopt;
    std::uint64_t number = 0;
    const auto parsed = std::from_chars(name.data() + prefix.size(), name.data() + name.size(), number);
    if (parsed.ec != std::errc{} || number > number_max || sstable::table_name(number) != name) return std::nullopt;
    return number;
}

// Only the thread that runs maintenance may call name() and the functions for leftovers.
template <ThreadsTag Threads>
class TableFiles {
public:
    explicit TableFiles(TableContext context) : context_(std::move(context)) {}

    // Scans the directory for leftovers, which are SSTables that the manifest does not list. Also finds the highest
    // number in use, so that new numbers start above it.
    Result<void> find_leftovers(const std::vector<TableFile>& live) {
        std::vector<std::uint64_t> known;
        std::uint64_t last = 0;
        for (const TableFile& file : live) {
            known.push_back(file.number);
            last = std::max({last, file.number, file.run});
        }
        std::sort(known.begin(), known.end());
        KVILT_TRY_ASSIGN(names, files().list(context_.directory));
        for (const std::string& entry : names) {
            Bytes name = entry;
            const bool unnamed = name.ends_with(sstable::new_table_suffix);
            if (unnamed) name.remove_suffix(std::strlen(sstable::new_table_suffix));
            const auto number = number_of(name);
            if (!number) continue;
            const bool listed = std::binary_search(known.begin(), known.end(), *number);
            if (!listed && !detail::may_hold_records(files(), context_.directory, entry)) continue;
            last = std::max(last, *number);
            if (!listed)
                leftovers_.push_back(*number);
            else if (unnamed)
                not_yet_renamed_.push_back(*number);
        }
        number_last_.store(last);
        return {};
    }

    // A leftover that was once live must have been superseded, so its records are in other SSTables or in the WAL.
    // `newest` is the highest sequence number found there. A leftover with a newer record means that the manifest has
    // lost edits. `highest_sequence_in(number)` returns 0 for a file that is incomplete or was never in a manifest.
    template <class Highest>
    Result<void> check_leftovers(Sequence newest, Highest highest_sequence_in) const {
        for (const std::uint64_t number : leftovers_) {
            KVILT_TRY_ASSIGN(highest, highest_sequence_in(number));
            if (highest > newest)
                return failure(
                    Errc::corruption, "open SSTables",
                    path(number) +
                        " has records that are neither in the WAL nor in any SSTable listed by the manifest: " +
                        "the manifest is damaged or was replaced by an older one" + damage_cure);
        }
        return {};
    }

    // Any file that cannot be deleted is retried the next time the store is opened.
    void remove_leftovers() {
        if (context_.read_only) return;
        for (const std::uint64_t number : leftovers_) sstable::remove_leftover_table(context_, number);
        leftovers_.clear();
        for (const std::uint64_t number : not_yet_renamed_) name(number);
        not_yet_renamed_.clear();
    }

    // Drops the ".new" suffix once a durable manifest lists the file. A failed rename is harmless, because the file is
    // also looked up under its old name.
    void name(std::uint64_t number) noexcept {
        KVILT_TRY_BLOCK {
            const std::string named = path(number);
            if (files().exists(named).value_or(false)) return; // one of the two files is the user's
            static_cast<void>(files().rename(named + sstable::new_table_suffix, named));
        }
        KVILT_CATCH(...) {}
    }

    const Environment& environment() const noexcept { return context_.environment; }

    const TableContext& context() const noexcept { return context_; }

    // Returns a file or run number that has not been used before.
    std::uint64_t allocate_number() noexcept { return number_last_.fetch_add(1) + 1; }

    // Returns the result of `create(number)` for a new number. Skips a number if the user has a file with either of its
    // names.
    template <class Create>
    auto create_with(Create create) -> decltype(create(std::uint64_t{})) {
        for (;;) {
            const std::uint64_t number = allocate_number();
            KVILT_TRY_ASSIGN(taken, files().exists(path(number)));
            if (taken || files().status(path(number))) continue; // exists() misses a dangling symbolic link
            auto created = create(number);
            if (created || created.error() != Errc::exists) return created;
        }
    }

    std::unexpected<Error> missing(std::uint64_t number) const {
        return failure(Errc::corruption, "open SSTable",
                       path(number) + " is missing, but the manifest lists it" + damage_cure);
    }

    void remove(std::uint64_t number) noexcept { sstable::remove_table(context_, number); }
    Result<void> sync() { return files().sync_directory(context_.directory); }

    Result<void> link_all(const std::vector<TableFile>& all, const std::string& to_directory) const {
        for (const TableFile& file : all) KVILT_TRY(link(file.number, to_directory));
        return files().sync_directory(to_directory);
    }

    // Hard-links the file into another directory, falling back to a synced copy.
    Result<void> link(std::uint64_t number, const std::string& to_directory) const {
        const std::string to = detail::join_path(to_directory, sstable::table_name(number));
        std::string from = path(number);
        KVILT_TRY_ASSIGN(named, files().exists(from));
        if (!named) from += sstable::new_table_suffix;
        const auto linked = files().link(from, to);
        if (linked) return {};
        if (linked.error() == Errc::exists) return linked;
        KVILT_TRY(copy(from, to));
        return verify_copy(number, files(), to);
    }

    Result<void> verify_copy(std::uint64_t number, FileSystem& copy_files, const std::string& copy_path) const {
        KVILT_TRY_ASSIGN(copied, copy_files.open(copy_path, OpenMode::read));
        auto verified = sstable::verify_checksums(*copied, copy_path);
        if (verified) return {};
        KVILT_TRY_ASSIGN(original, open_to_copy(number));
        KVILT_TRY(sstable::verify_checksums(*original, path(number)));
        return verified;
    }

    Result<std::unique_ptr<File>> open_to_copy(std::uint64_t number) const {
        auto file = files().open(path(number), OpenMode::read);
        if (file || file.error() != Errc::not_found) return file;
        return files().open(path(number) + sstable::new_table_suffix, OpenMode::read);
    }

    std::string path(std::uint64_t number) const {
        return detail::join_path(context_.directory, sstable::table_name(number));
    }
    FileSystem& files() const noexcept { return *context_.environment.files; }

private:
    Result<void> copy(const std::string& from_path, const std::string& to_path) const {
        KVILT_TRY_ASSIGN(from, files().open(from_path, OpenMode::read));
        KVILT_TRY_ASSIGN(to, files().open(to_path, OpenMode::create));
        std::string buffer(1_MiB, '\0');
        for (std::uint64_t offset = 0;;) {
            KVILT_TRY_ASSIGN(count, from->read_at(offset, buffer.data(), buffer.size()));
            if (count != 0) KVILT_TRY(to->write_at(offset, Bytes(buffer).substr(0, count)));
            if (count < buffer.size()) break;
            offset += count;
        }
        KVILT_TRY(to->sync());
        return to->close();
    }

    TableContext context_;
    typename Threads::template Atomic<std::uint64_t> number_last_{0};
    std::vector<std::uint64_t> leftovers_;       // not in the manifest when the store was opened
    std::vector<std::uint64_t> not_yet_renamed_; // in the manifest, but the process exited before the rename
};

} // namespace kvilt::inline KVILT_ABI::table::detail
