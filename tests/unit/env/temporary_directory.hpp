#pragma once

#include <kvilt/detail/env/system_file_system.hpp>
#include <kvilt/detail/env/system_random.hpp>

#include "../../from_environment.hpp"
#include <cstdlib>

namespace kvilt {

// An empty directory in the real file system. The destructor removes it with its contents.
class TemporaryDirectory {
public:
    TemporaryDirectory() : TemporaryDirectory(std::getenv("TMPDIR")) {}
    explicit TemporaryDirectory(const char* base) {
        if (base == nullptr) base = std::getenv("TEMP"); // on Windows
        kvilt::detail::SystemFileSystem files;
        const std::uint64_t number = kvilt::detail::SystemRandom().next();
        path_ = files.absolute(base == nullptr ? "/tmp" : base) + "/kvilt-env-" + std::to_string(number);
        if (!files.create_directory(path_)) std::abort();
        make_private(path_);
    }
    TemporaryDirectory(const TemporaryDirectory&) = delete;
    TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;
    ~TemporaryDirectory() { clear(path_); }

    const std::string& path() const noexcept { return path_; }
    std::string operator/(const char* name) const { return path_ + "/" + name; }

private:
    static void make_private([[maybe_unused]] const std::string& path) {
#ifndef _WIN32
        ::chmod(path.c_str(), 0700);
#endif
    }

    static void clear(const std::string& path) {
        kvilt::detail::SystemFileSystem files;
        make_private(path);
        if (const auto names = files.list(path))
            for (const std::string& name : *names) clear(path + "/" + name);
        static_cast<void>(files.remove(path));
    }

    std::string path_;
};

} // namespace kvilt
