// Makes ten backups of a store, with one row of a hundred changed before each: how many bytes each writes, and how long
// it takes. Then restores all of them, and compares each with what the store had at that time.
#include <kvilt/backup.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/kvilt.hpp>

#include "measuring.hpp"
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

using Shop = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<reads::Mapped>>;

std::string key_of(std::size_t number) { return "row " + std::to_string(1'000'000'000 + number); }

// Of all pairs, in their order.
std::uint64_t digest_of(const Shop& store) {
    std::uint64_t digest = 0;
    for (const auto& [key, value] : store.scan(all())) digest = mix(digest, hash_key(key) ^ mix(1, hash_key(value)));
    return digest;
}

} // namespace

int main(int argc, char** argv) {
    const std::size_t rows = argc > 1 ? std::strtoull(argv[1], nullptr, 10) : 3'000'000;
    const bench::TemporaryDirectory place("");
    auto store = Shop::open(place.path() + "/store").value();
    for (std::size_t n = 0; n < rows; ++n) store.put(key_of(n), std::string(100, 'a')).value();
    store.flush().value();
    Backups backups(place.path() + "/backups");
    std::vector<std::uint64_t> digests;
    std::printf("| backup | MB | MB written | seconds |\n| --- | --- | --- | --- |\n");
    for (std::size_t backup = 1; backup <= 10; ++backup) {
        for (std::size_t n = 0; backup > 1 && n < rows / 100; ++n)
            store.put(key_of(mix(backup, n) % rows), std::string(100, 'b')).value();
        digests.push_back(digest_of(store));
        const bench::Stopwatch watch;
        const Backup made = backups.add(store).value();
        std::printf("| %zu | %.1f | %.1f | %.1f |\n", backup, static_cast<double>(made.bytes) / 1e6,
                    static_cast<double>(made.written_bytes) / 1e6, watch.seconds());
    }
    backups.verify().value();
    const std::vector<Backup> made = backups.list().value();
    for (const Backup& backup : made) {
        const std::string restored = place.path() + "/restored " + std::to_string(backup.number);
        backups.restore(restored, backup.number).value();
        if (digest_of(Shop::open(restored).value()) != digests[backup.number - 1]) std::abort();
    }
    std::printf("\nAll ten were restored, and each has what the store had.\n");
    return 0;
}
