// Shards a store with the custom partition policy in by_tenant.hpp, and inspects the resulting composition.
#include <kvilt/compose/describe.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

#include "../expect.hpp"
#include "../extending/by_tenant.hpp"

using namespace kvilt;
using extending::ByTenant;

int main() {
    const ByTenant::Map map({}, 1);
    expect(map.shard_of("ann/inbox/1") == map.shard_of("ann/drafts/9"), "a tenant's keys are all in one shard");

    using Mailboxes = Store<memtable::Hash<threads::Many>, log::None, table::None, ByTenant>;
    Mailboxes mailboxes{{.partition = {.nodes = 7}}};
    Batch mail; // a single-tenant batch locks only one shard, however many keys it has
    mail.put("ann/inbox/1", "hello");
    mail.put("ann/unread", "1");
    mailboxes.apply(mail).value();
    expect(mailboxes.get("ann/inbox/1").value() == "hello" && mailboxes.stats().shards == 7, "a store uses the policy");
    static_assert(!Mailboxes::has<Capability::scans>); // so mailboxes.scan() does not compile

    std::puts(describe<Mailboxes>().c_str()); // one line per slot: the policy and its capabilities
    constexpr auto broken_rules = explain<memtable::Cache<>, log::Written>(); // takes policies in any order
    static_assert(broken_rules[0].name == "evicting_memtable_stands_alone");
}
