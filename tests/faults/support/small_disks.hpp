// Small disks for cases. They exist only for this program, which needs the right to mount.
#pragma once

#include "case.hpp"
#include <sched.h>
#include <sys/mount.h>

// Call it before the program has threads.
inline void mount_small_disk(const std::filesystem::path& directory, int mebibytes) {
    static const bool alone = ::unshare(CLONE_NEWNS) == 0 && ::mount("", "/", "", MS_REC | MS_PRIVATE, "") == 0;
    std::filesystem::create_directories(directory);
    const std::string size = "size=" + std::to_string(mebibytes) + "m";
    expect(alone && ::mount("none", directory.c_str(), "tmpfs", 0, size.c_str()) == 0, "a small disk",
           "none: this program needs the right to mount");
}
