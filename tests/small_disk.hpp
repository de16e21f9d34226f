// Real file systems of a chosen size, for tests of full disks. Mounting needs root.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <sched.h>
#include <string>
#include <sys/mount.h>
#include <unistd.h>

// Only the calling thread, and the threads and processes that it starts later, see the mount.
class SmallDisk {
public:
    // `type` is "tmpfs", or a file system whose mkfs program is installed.
    explicit SmallDisk(std::size_t mebibytes, const std::string& type = "tmpfs") {
        if (::mkdtemp(root_.data()) == nullptr) std::abort();
        const std::string size = std::to_string(mebibytes) + "M";
        const std::string options = type == "tmpfs" ? "size=" + size : "";
        mounted_ = ::unshare(CLONE_NEWNS) == 0 && ::mount("", "/", "", MS_REC | MS_PRIVATE, "") == 0 &&
                   ::mount("none", root_.c_str(), "tmpfs", 0, options.c_str()) == 0 && run("mkdir disk");
        if (mounted_ && type != "tmpfs")
            mounted_ = run("truncate -s " + size + " image && mkfs." + type + " -q image && mount -o loop image disk");
        if (!mounted_) std::fprintf(stderr, "skipped: cannot mount a small %s disk, which needs root\n", type.c_str());
    }
    SmallDisk(const SmallDisk&) = delete;
    SmallDisk& operator=(const SmallDisk&) = delete;
    ~SmallDisk() {
        ::umount2(root_.c_str(), MNT_DETACH);
        ::rmdir(root_.c_str());
    }

    explicit operator bool() const noexcept { return mounted_; }
    std::string store() const { return root_ + "/disk/store"; }

    // Acts as another program that takes all of the free space, and later gives it back.
    void fill() const { run("for size in 1M 4k 4k; do dd if=/dev/zero bs=$size >>disk/other; sync -f disk; done"); }
    void leave(std::size_t bytes) const { run("truncate -s -" + std::to_string(bytes) + " disk/other"); }
    void unfill() const { run("rm disk/other; sync -f disk"); }
    void clear() const { run("rm -rf disk/store*"); }

private:
    bool run(const std::string& command) const {
        return std::system(("cd " + root_ + " && (" + command + ") >/dev/null 2>&1").c_str()) == 0;
    }

    std::string root_ = "/tmp/kvilt-disk-XXXXXX";
    bool mounted_ = false;
};
