// Checks that the kvilt tool reads SSTables without being told how they were compressed.
#include <doctest/doctest.h>

#include "../../../examples/tool/any_compression.hpp"
#include "../table/table_fixture.hpp"

using namespace kvilt;

namespace {

template <class Compression>
void check_read() {
    using Reader = table_file::TableReader<filter::Locator, tool::AnyCompression, reads::Cached>;
    constexpr int count = 1'000;
    test::Records records;
    for (int n = 0; n < count; ++n)
        records.push_back({.key = "key" + std::to_string(count + n),
                           .sequence = 1,
                           .value = std::string(100, static_cast<char>('a' + n % 26))});
    test::Fixture fixture;
    const TableFile file = fixture.build<filter::Locator, Compression>(records);
    CHECK(file.bytes < count * 100 / 2); // or this test shows nothing
    const auto reader = test::open_table<Reader>(fixture, file);
    for (const test::OwnedRecord& record : records) {
        Reader::Found found;
        REQUIRE(reader->find(record.key, hash_key(record.key), sequence_max, found).value());
        REQUIRE(test::same(found.record, record));
    }
    CHECK(reader->verify().value() > 0);
}

} // namespace

TEST_CASE("the tool reads SSTables with any compression") {
#ifdef KVILT_TOOL_LZ4
    check_read<compression::Lz4>();
#endif
#ifdef KVILT_TOOL_ZSTD
    check_read<compression::Zstd>();
#endif
}
