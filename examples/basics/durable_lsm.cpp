// A Database, which is an LSM tree with a write-ahead log (WAL). Shows batches, scans, snapshots, options, backups and
// statistics.
#include <kvilt/backup.hpp>
#include <kvilt/database.hpp>
#include <kvilt/destroy.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <iostream>

using namespace kvilt;

// Formats the entries of a scan as "account/1=1200 account/2=77 ".
std::string text_of(auto pairs) {
    std::string text;
    for (auto [key, value] : pairs) text.append(key).append("=").append(value).append(" ");
    return text;
}

void scan_and_snapshot(Result<Database>& ledger) {
    expect(text_of(ledger->scan(prefix("account/"))) == "account/1=1100 account/2=177 ",
           "a scan returns keys in order");
    expect(text_of(ledger->scan(between("account/1", "account/2")).reverse()) == "account/2=177 account/1=1100 ",
           "a reverse scan returns them in descending order");
    {
        auto cursor = ledger->cursor(prefix("account/"));
        std::string keys;
        for (cursor.seek_for_prev("account/5").value(); cursor.valid(); cursor.prev().value()) keys += cursor.key();
        expect(keys == "account/2account/1", "a cursor walks backward from any key");
        expect(cursor.last().value() && cursor.value() == "177", "and can be repositioned");
    }
    {
        auto snapshot = ledger->snapshot();
        ledger->erase("account/2").value();
        expect(snapshot.get("account/2").value() == "177", "the snapshot still sees the erased value");
        expect(!ledger->get("account/2").value(), "the store itself no longer has it");
    }
}

int main() {
    std::filesystem::remove_all("ledger"); // left over from an earlier run
    for (const char* copy : {"ledger-copy", "ledger-backups", "ledger-restored"}) std::filesystem::remove_all(copy);

    auto ledger = Database::open("ledger");
    if (!ledger) return std::puts(ledger.error().message().c_str()), EXIT_FAILURE;

    ledger->put("account/1", "1200").value();               // survives a process crash
    ledger->put("account/2", "77", {.sync = true}).value(); // this write and all earlier ones survive power loss
    expect(ledger->get("account/1").value() == "1200", "get returns the stored value");

    Batch transfer; // applied atomically, even across a crash
    transfer.put("account/1", "1100");
    transfer.put("account/2", "177");
    transfer.put("journal/1", "100 from 1 to 2");
    ledger->apply(transfer).value();
    scan_and_snapshot(ledger);

    ledger->flush().value();                   // writes the memtable to an SSTable; normally automatic
    ledger->checkpoint("ledger-copy").value(); // a consistent copy, taken while the store stays online

    Backups backups("ledger-backups"); // a directory, ideally on another disk
    backups.add(*ledger).value();      // other threads can keep reading and writing
    backups.keep_last(10).value();     // deletes all but the ten newest backups

    ledger->put("account/3", "5").value();
    const std::uint64_t bytes = ledger->approximate_size(prefix("account/")).value();
    ledger->compact(prefix("account/")).value();
    expect(bytes > 0, "the estimate covers memtables and SSTables");
    ledger->compact().value();
    expect(ledger->stats().sstable_entries == 3, "compaction leaves only live entries");
    expect(ledger->verify().value() > 0, "all checksums on disk are valid");
    ledger->close().value();

    const DatabaseOptions options{.sync_every_write = true, .memtable_bytes_max = 16_MiB, .memory_bytes_max = 256_MiB};
    ledger = Database::open("ledger", options);
    expect(text_of(ledger->scan(all())) == "account/1=1100 account/3=5 journal/1=100 from 1 to 2 ",
           "the reopened store has the same contents");
    std::cout << ledger->stats(); // one line per statistic; .prometheus() formats them for Prometheus

    const auto copy = Database::open("ledger-copy", {.read_only = true});
    expect(text_of(copy->scan(all())) == "account/1=1100 journal/1=100 from 1 to 2 ",
           "a checkpoint is an independent store");

    backups.verify().value();                   // reads every file; the error names any that are damaged
    backups.restore("ledger-restored").value(); // the newest backup; pass a number to restore an older one
    expect(text_of(Database::open("ledger-restored")->scan(all())) == text_of(copy->scan(all())),
           "the restored backup matches the checkpoint");

    ledger->close().value();
    kvilt::destroy("ledger").value();
    expect(Database::open("ledger", {.error_if_exists = true}).has_value(), "a destroyed store can be created anew");
}
