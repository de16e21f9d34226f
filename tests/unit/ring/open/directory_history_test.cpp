// Tests the format of KVILT-DIRECTORIES. docs/formats/stamps.md
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/engine/directory_history.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

TEST_CASE("the history of directories has the documented bytes, and is empty if any of them is damaged") {
    using kvilt::detail::engine::DirectoryHistory;
    using namespace std::string_literals;
    const DirectoryHistory history{.stores = {"/ring"}, .used = {"/x", "./y"}, .original = {"", "/z"}};
    std::string bytes = "\1\1\5/ring\2\2/x\3./y\0\2\0\2/z"s;
    kvilt::detail::coding::append(bytes, kvilt::ext::checksum64(bytes, 0));

    kvilt::testing::MemoryWorld world;
    const std::string path = "ring/KVILT-DIRECTORIES";
    world.files().create_directory("ring").value();
    history.write(world.files(), "ring").value();
    CHECK(world.contents(path).value() == bytes);
    CHECK(DirectoryHistory::read(world.files(), "ring").value() == history);
    for (std::size_t at = 0; at < bytes.size(); ++at)
        for (const std::string& damaged :
             {bytes.substr(0, at), std::string(bytes).replace(at, 1, 1, char(~bytes[at]))}) {
            world.replace(path, damaged).value();
            CHECK(DirectoryHistory::read(world.files(), "ring").value() == DirectoryHistory());
        }
}
