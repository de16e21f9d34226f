// Leader election with a lease, implemented as a key with a TTL. If the leader fails, its lease expires and another
// candidate takes over. The same code works for threads sharing a local store and for machines sharing etcd.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <thread>

using namespace std::chrono_literals;

#if defined(ON_ETCD)
#include <kvilt/etcd.hpp>

using Store = kvilt::remote::Etcd;
Store open(const std::string& where) { return Store::open({.endpoints = {where}, .prefix = "reports/"}).value(); }

#else

using Store =
    kvilt::assemble<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::conflict::Expiring>;
Store open(const std::string& where) { return Store::open(where).value(); }

#endif

class Candidate {
public:
    Candidate(Store& store, std::string name, std::chrono::milliseconds lease)
        : store_(store), leaders_(kvilt::Map<std::string, std::string>::open(store, "leaders").value()),
          name_(std::move(name)), lease_(lease) {}

    // Acquires or renews the lease, and returns true on success. The leader must call this again before it expires.
    bool lead() {
        const auto take = [&](std::optional<std::string>& leader) {
            if (leader && *leader != name_) return false; // returning false skips the write
            leader = name_;
            return true;
        };
        return leaders_.update("reports", take, {.expires_in = lease_}).value();
    }

    void resign() {
        const auto leave = [&](std::optional<std::string>& leader) {
            if (leader != name_) return false;
            leader.reset();
            return true;
        };
        leaders_.update("reports", leave).value();
    }

    // Checks the lease and writes in one transaction, because a slow leader may not know that it has been replaced.
    bool publish(const std::string& report) {
        const auto write = [&](auto& t) {
            if (t.in(leaders_).get("reports").value() != name_) return false;
            t.put("newest report", report);
            return true;
        };
        return kvilt::transact(store_, write).value();
    }

private:
    Store& store_;
    kvilt::Map<std::string, std::string, Store> leaders_;
    std::string name_;
    std::chrono::milliseconds lease_;
};

int main(int count, char** arguments) {
    Store store = open(count > 1 ? arguments[1] : "leader"); // a directory or an etcd endpoint
    Candidate ann(store, "ann", 1h);
    Candidate bob(store, "bob", 100ms);
    ann.resign(); // in case the previous run was interrupted
    while (!ann.lead()) std::this_thread::sleep_for(10ms);
    expect(!bob.lead(), "there is only one leader");
    expect(ann.lead() && ann.publish("all is well"), "the leader can renew its lease and write");

    ann.resign();
    expect(bob.lead(), "another candidate takes over when the leader resigns");
    expect(!ann.publish("all was well"), "a former leader cannot write");

    while (!ann.lead()) std::this_thread::sleep_for(10ms); // bob stops renewing his lease
    expect(!bob.publish("I was away"), "another candidate takes over when the lease expires");
    expect(store.get("newest report").value() == "all is well", "only the leader's write took effect");
}
