#pragma once

#include <kvilt/detail/env/posix_file_system.hpp>

#include "../../from_environment.hpp"
#include <cstdlib>

namespace kvilt {

// An empty directory in the real file system. The destructor removes it with its contents.
class TemporaryDirectory {
public:
    TemporaryDirectory() : TemporaryDirectory(std::getenv("TMPDIR")) {}
    explicit TemporaryDirectory(const char* base) {
        path_ = std::string(base == nullptr ? "/tmp" : base) + "/kvilt-env-XXXXXX";
        if (::mkdtemp(path_.data()) == nullptr) std::abort();
    }
    TemporaryDirectory(const TemporaryDirectory&) = delete;
    TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;
    ~TemporaryDirectory() { clear(path_); }

    const std::string& path() const noexcept { return path_; }
    std::string operator/(const char* name) const { return path_ + "/" + name; }

private:
    static void clear(const std::string& path) {
        kvilt::detail::PosixFileSystem files;
        ::chmod(path.c_str(), 0700);
        if (const auto names = files.list(path))
            for (const std::string& name : *names) clear(path + "/" + name);
        static_cast<void>(files.remove(path));
    }

    std::string path_;
};

} // namespace kvilt
