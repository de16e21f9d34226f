// Checks the table policy in sorted_file.hpp against the laws of its slot, uses it in a store, and crashes that store.
#include <kvilt/log/written.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/laws/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/testing/sim/store_crash_tester.hpp>

#include "../expect.hpp"
#include "../extending/sorted_file.hpp"

using namespace kvilt;
using sorted_file::SortedFile;

using Dictionary = assemble<kvilt::log::Written, SortedFile>;

void check_laws() {
    testing::MemoryWorld world;
    for (const char* directory : {"/tables", "/links"}) world.files().create_directory(directory).value();
    const ext::TableContext context{.environment = world.environment(), .directory = "/tables"};
    const std::string broken = testing::laws::check_table<SortedFile>(context, {.block_bytes = 500}, "/links", 1, 40);
    expect(broken.empty(), broken.empty() ? "the policy satisfies the laws" : broken.c_str());
}

void use_a_store() {
    Dictionary words = Dictionary::open("dictionary").value();
    for (const char* word : {"ant", "bee", "cat", "dog"}) {
        words.put(word, "an animal").value();
        words.flush().value();
    }
    expect(words.stats().sstables == 1, "four flushes leave one file");
    {
        const auto before = words.snapshot();
        words.erase_range(range("b", "d")).value();
        words.flush().value();
        expect(before.get("bee").value() == "an animal", "a snapshot outlives the file that it was taken of");
    }
    words.compact().value();
    words.close().value();

    words = Dictionary::open("dictionary").value();
    expect(words.get("dog").value() == "an animal" && !words.get("cat").value(), "the store survives reopening");
    expect(words.stats().sstable_entries == 2, "the erased records are gone from the file");
}

void crash_a_store() {
    testing::sim::StoreCrashTester<Dictionary> tester(
        {.store = {.memtable = {.bytes_max = 64_KiB}}, .actions = 80, .points_every = 3});
    const std::string violation = tester.run();
    expect(violation.empty(), violation.empty() ? "no crash loses a durable write" : violation.c_str());
    expect(tester.work().flushes > 0, "some of the crashes interrupted a flush");
}

int main() {
    check_laws();
    use_a_store();
    crash_a_store();
}
