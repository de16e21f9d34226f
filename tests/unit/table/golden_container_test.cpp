// Checks that the checksummed pages around a custom table policy's files keep their format. See docs/formats/table.md.
// The store has a folder of its own, because the kvilt tool, which reads all other golden stores, lacks its policy.
#include <kvilt/store.hpp>

#include "../../../examples/extending/sorted_file.hpp"
#include "../../golden/files.hpp"

namespace golden_container {

using namespace kvilt;
using golden::numbered, golden::Pairs;
using kvilt::testing::MemoryWorld;
using Dictionary = assemble<kvilt::log::Written, sorted_file::SortedFile>;

// A file of several pages with old versions and tombstones, and a range tombstone in the manifest, all of which a
// snapshot has kept. The last writes are in the WAL.
Pairs write_dictionary(MemoryWorld& world) {
    Pairs pairs;
    auto store = Dictionary::open("sorted_file", {.log = golden::small_segments}, world.environment()).value();
    golden::Both both(store, pairs);
    for (int i = 0; i < 150; ++i) both.put(numbered("key", i), numbered("the first value of key ", i));
    both.put("", "the empty key");
    {
        const auto snapshot = store.snapshot();
        for (int i = 0; i < 150; i += 10) both.put(numbered("key", i), numbered("new ", i));
        for (int i = 1; i < 150; i += 30) both.erase(numbered("key", i));
        Batch batch; // store.erase_range() would erase so few keys one by one
        batch.add({.key = "key100", .cell = {.kind = RecordKind::range_tombstone, .value = "key110"}});
        store.apply(batch).value();
        pairs.erase(pairs.find("key100"), pairs.find("key110"));
        both.put("key105", "put again");
        store.flush().value();
    }
    both.put("key002", "in the log");
    both.erase("key003");
    store.close().value();
    return pairs;
}

TEST_CASE("a custom table policy writes exactly the bytes of its golden files") {
    golden::check_bytes("present/custom", "sorted_file", write_dictionary);
}

TEST_CASE("the golden store of a custom table policy is readable even after a compaction") {
    const auto world = golden::copy_of("present/custom", "sorted_file");
    const std::string expected = golden::read_file(golden::golden_directory / "present/custom/sorted_file.txt");
    auto store = Dictionary::open("sorted_file", {}, world->environment()).value();
    CHECK(store.stats().sstable_bytes > 2 * 4096);
    CHECK(store.stats().sstable_tombstones == 5);
    CHECK(store.verify().ok());
    CHECK(store.get("key104").value() == std::nullopt);
    CHECK(golden::text_of(golden::pairs_of(store)) == expected);
    store.compact().value();
    CHECK(store.stats().sstable_entries == golden::pairs_of(store).size());
    CHECK(golden::text_of(golden::pairs_of(store)) == expected);
}

} // namespace golden_container
