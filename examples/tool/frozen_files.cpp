#include "frozen_files.hpp"

#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/log/recovery_analysis.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/env/posix.hpp>

#include <algorithm>
#include <cstdlib>
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

namespace tool {

namespace {

using kvilt::Bytes;
using kvilt::Errc;
using kvilt::FileHeader;
using kvilt::Result;
using kvilt::engine::Manifest;

std::string* real_paths() {
    static std::string paths[2]; // the copy's path, then the store's path
    return paths;
}

std::unexpected<kvilt::Error> system_failure(const std::string& what) {
    return kvilt::detail::os_failure("read a live store", what, errno);
}

std::unexpected<kvilt::Error> changed(const std::string& file) {
    return kvilt::failure(Errc::not_found, "read a live store",
                          file + " changes faster than the tool can read it: take a backup from your program, restore "
                                 "it and read that copy");
}

// An open file that has a valid WAL segment header.
struct LogFile {
    std::string name;
    std::unique_ptr<kvilt::File> file;
    FileHeader header;
};

// A buffer with the 8-byte alignment that frames require.
struct Content {
    std::vector<std::uint64_t> words{};
    std::size_t bytes = 0;

    Bytes view() const noexcept { return {reinterpret_cast<const char*>(words.data()), bytes}; }
};

Result<Content> read(const kvilt::File& file) {
    Content content;
    KVILT_TRY_ASSIGN(size, file.size());
    content.words.resize(static_cast<std::size_t>(size + 7) / 8);
    KVILT_TRY_ASSIGN(count, file.read_at(0, reinterpret_cast<char*>(content.words.data()), size));
    content.bytes = count;
    return content;
}

std::optional<FileHeader> header_of(const kvilt::File& file) {
    char begin[FileHeader::bytes];
    const auto count = file.read_at(0, begin, sizeof begin);
    return count ? FileHeader::read({begin, *count}, "log") : std::nullopt;
}

Result<Content> read(const std::string& path) {
    KVILT_TRY_ASSIGN(file, kvilt::Environment::system().files->open(path, kvilt::OpenMode::read));
    return read(*file);
}

} // namespace

Result<std::unique_ptr<FrozenFiles>> FrozenFiles::take(const std::string& store) {
    rlimit files{};
    if (::getrlimit(RLIMIT_NOFILE, &files) == 0) { // every SSTable needs an open descriptor
        files.rlim_cur = files.rlim_max;
        ::setrlimit(RLIMIT_NOFILE, &files);
    }
    const char* const place = std::getenv("TMPDIR");
    std::string directory = std::string(place == nullptr ? "/tmp" : place) + "/kvilt-XXXXXX";
    if (::mkdtemp(directory.data()) == nullptr) return system_failure(directory);
    std::unique_ptr<FrozenFiles> taken(new FrozenFiles(store, std::move(directory)));
    constexpr int attempts = 50;
    for (int n = 1;; ++n) {
        const auto done = taken->try_to_take();
        if (done) return taken;
        taken->clear();
        const bool changed = done.error() == Errc::not_found || done.error() == Errc::corruption;
        if (!changed || n == attempts) return std::unexpected(done.error());
        ::usleep(10'000);
    }
}

FrozenFiles::FrozenFiles(std::string store, std::string directory)
    : store_(std::move(store)), directory_(std::move(directory)) {
    real_paths()[0] = directory_;
    real_paths()[1] = store_;
}

FrozenFiles::~FrozenFiles() {
    clear();
    ::rmdir(directory_.c_str());
}

std::string FrozenFiles::with_real_paths(std::string text) {
    const std::string& copy = real_paths()[0];
    for (std::size_t at = 0; !copy.empty() && (at = text.find(copy, at)) != text.npos;)
        text.replace(at, copy.size(), real_paths()[1]);
    return text;
}

Result<void> FrozenFiles::try_to_take() {
    KVILT_TRY_ASSIGN(names, kvilt::Environment::system().files->list(store_));
    std::vector<std::string> places{""};
    for (const std::string& name : names)
        if (name.starts_with("shard-")) places.push_back(name + "/");
    for (const std::string& place : places) KVILT_TRY(copy_manifest(place));
    for (const std::string& place : places) {
        KVILT_TRY(link_tables(place));
        KVILT_TRY(copy_log(place));
    }
    return {};
}

Result<void> FrozenFiles::copy_manifest(const std::string& place) {
    if (!place.empty()) {
        const std::string path = directory_ + "/" + place;
        if (::mkdir(path.c_str(), 0700) == -1) return system_failure(path);
        names_.push_back(path);
    }
    KVILT_TRY_ASSIGN(current, read(store_ + "/" + place + "CURRENT"));
    const std::string name(current.view().substr(0, current.view().find(' ')));
    KVILT_TRY_ASSIGN(manifest, read(store_ + "/" + place + name));
    KVILT_TRY(add_copy(place + "CURRENT", current.view()));
    KVILT_TRY(add_copy(place + name, manifest.view()));
    if (const auto clock = read(store_ + "/" + place + "CLOCK")) KVILT_TRY(add_copy(place + "CLOCK", clock->view()));
    return {};
}

Result<void> FrozenFiles::link_tables(const std::string& place) {
    KVILT_TRY_ASSIGN(manifest, Manifest::read(kvilt::Environment::system(), directory_ + "/" + place));
    for (const kvilt::TableFile& table : manifest.state().tables) {
        const std::string name = place + kvilt::table_file::table_name(table.number);
        int file = ::open((store_ + "/" + name).c_str(), O_RDONLY | O_CLOEXEC);
        if (file == -1)
            file = ::open((store_ + "/" + name + kvilt::table_file::new_table_suffix).c_str(), O_RDONLY | O_CLOEXEC);
        if (file == -1) return system_failure(store_ + "/" + name);
        KVILT_TRY(add(name, file));
    }
    return {};
}

// The application frees a segment only after recording that in its manifest. A copy of the manifest, together with its
// live segments and all later ones, is therefore a state that a crash could have produced. Concurrent writes and frees
// are harmless, unless the application recycles the file of one of those segments.
Result<void> FrozenFiles::copy_log(const std::string& place) {
    kvilt::FileSystem& files = *kvilt::Environment::system().files;
    KVILT_TRY_ASSIGN(manifest, Manifest::read(kvilt::Environment::system(), directory_ + "/" + place));
    const kvilt::LogState& state = manifest.state().log;
    KVILT_TRY_ASSIGN(names, files.list(store_ + "/" + place));
    std::vector<LogFile> log;
    for (const std::string& name : names) {
        if (!name.starts_with("log-")) continue;
        KVILT_TRY_ASSIGN(file, files.open(store_ + "/" + place + name, kvilt::OpenMode::read));
        const auto header = header_of(*file);
        if (header && state.counts(header->number)) log.push_back({place + name, std::move(file), *header});
    }
    std::sort(log.begin(), log.end(), [](const auto& a, const auto& b) { return a.header.number < b.header.number; });
    for (const kvilt::SealedSegment& sealed : state.sealed)
        if (std::none_of(log.begin(), log.end(), [&](const auto& one) { return one.header.number == sealed.number; }))
            return changed(store_ + "/" + place);
    std::uint32_t due = state.unlisted_from;
    for (std::size_t n = 0; n < log.size(); ++n) {
        const LogFile& segment = log[n];
        const std::uint32_t number = segment.header.number;
        KVILT_TRY_ASSIGN(content, read(*segment.file));
        const auto run = kvilt::log::detail::frames_from_start(content.view(), manifest.identity(), number);
        const auto now = header_of(*segment.file);
        if (!now || now->number != number) return changed(segment.name);
        if (const kvilt::SealedSegment* const sealed = state.find_sealed(number)) {
            if (run.end < sealed->end) return changed(segment.name);
        } else {
            while (state.is_freed(due) || state.find_sealed(due) != nullptr) ++due;
            if (number != due++) return changed(segment.name);
        }
        if (n + 1 < log.size() && log[n + 1].header.number == number + 1 && run.end < log[n + 1].header.previous_end)
            return changed(segment.name);
        KVILT_TRY(add_copy(segment.name, content.view().substr(0, run.end)));
    }
    return {};
}

Result<void> FrozenFiles::add_copy(const std::string& path, Bytes bytes) {
    std::string name = directory_ + "/copy-XXXXXX";
    const int file = ::mkstemp(name.data());
    if (file == -1) return system_failure(name);
    ::unlink(name.c_str()); // leaves nothing behind if this process is killed
    KVILT_TRY(add(path, file));
    while (!bytes.empty()) {
        const ssize_t count = ::write(file, bytes.data(), bytes.size());
        if (count == -1 && errno != EINTR) return system_failure(name);
        bytes.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    }
    return {};
}

Result<void> FrozenFiles::add(const std::string& path, int file) {
    files_.push_back(file);
    names_.push_back(directory_ + "/" + path);
    if (::symlink(("/proc/self/fd/" + std::to_string(file)).c_str(), names_.back().c_str()) == 0) return {};
    return system_failure(names_.back());
}

void FrozenFiles::clear() noexcept {
    for (const int file : files_) ::close(file);
    for (; !names_.empty(); names_.pop_back()) ::remove(names_.back().c_str());
    files_.clear();
}

} // namespace tool
