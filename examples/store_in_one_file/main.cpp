// Many files use one store, and only one of them compiles it: this one takes as long as with a few standard headers.
#include <kvilt/codec/value_codec.hpp>

#include "../expect.hpp"
#include "ledger.hpp"
#include <cstdint>
#include <filesystem>

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

int main() {
    std::filesystem::remove_all("ledger"); // of an earlier run
    kvilt::AnyStore ledger = open_ledger("ledger").value();
    ledger.put("a1", Account{"ann", 12'000}).value();

    kvilt::Batch transfer;
    transfer.put("a1", Account{"ann", 10'000});
    transfer.put("a2", Account{"bob", 2'000});
    ledger.apply(transfer, {.sync = true}).value();

    std::int64_t total = 0;
    for (const auto& [key, account] : ledger.scan<std::string, Account>(kvilt::prefix("a"))) total += account.cents;
    expect(total == 12'000, "a transfer keeps the total");
    expect(ledger.get<Account>("a2").value()->owner == "bob", "a struct comes back member by member");
    ledger.close().value();
}
