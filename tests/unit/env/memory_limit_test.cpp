#include <kvilt/detail/env/posix/memory_limit.hpp>
#include <kvilt/env/system.hpp>

#include <doctest/doctest.h>

#include <map>

namespace memory_limit_test {

using namespace kvilt;
using Files = std::map<std::string, std::string>;

std::uint64_t limit_with(Files files) {
    files.emplace("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree:         1024 kB\n");
    return detail::find_memory_limit([&](const std::string& path) { return files[path]; });
}

TEST_CASE("the memory limit is the smallest one of the control group and its ancestors and the machine") {
    const std::pair<const std::string, std::string> unified{"/proc/self/cgroup", "0::/a/b\n"};
    CHECK(limit_with({}) == 8_GiB);
    CHECK(limit_with({unified, {"/sys/fs/cgroup/a/b/memory.max", "max\n"}}) == 8_GiB);
    CHECK(limit_with({unified, {"/sys/fs/cgroup/a/b/memory.high", "134217728\n"}}) == 128_MiB);
    CHECK(limit_with({unified,
                      {"/sys/fs/cgroup/a/b/memory.max", "268435456\n"},
                      {"/sys/fs/cgroup/a/memory.max", "134217728\n"}}) == 128_MiB);
    CHECK(limit_with({{"/proc/self/cgroup", "0::/\n"}, {"/sys/fs/cgroup/memory.max", "134217728\n"}}) == 128_MiB);
}

TEST_CASE("a container with version 1 groups sees its own group as the root") {
    const std::pair<const std::string, std::string> groups{"/proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1\n0::/\n"};
    const std::string root = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
    CHECK(limit_with({groups, {root, "134217728\n"}}) == 128_MiB);
    CHECK(limit_with({groups, {root, "9223372036854771712\n"}}) == 8_GiB);
}

TEST_CASE("unreadable or malformed system files set no memory limit") {
    for (const char* groups : {"", "0::", "0::x", "0::/../..", "0:://", "4:memory:"})
        CHECK(limit_with({{"/proc/meminfo", "MemTotal:"}, {"/proc/self/cgroup", groups}}) == ~std::uint64_t{0});
    CHECK(Environment::system().files->memory_limit_bytes() < ~std::uint64_t{0});
}

} // namespace memory_limit_test
