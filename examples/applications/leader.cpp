// Several processes can do the same work, and one of them leads. If it fails, another one takes over. The program is
// the same with threads on one disk and with machines on etcd.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <thread>

using namespace std::chrono_literals;

#if defined(ON_ETCD)
#include <kvilt/etcd.hpp>

using Store = kvilt::assemble<kvilt::remote::Etcd>;
Store open(const std::string& where) { return Store::open({.endpoints = {where}, .prefix = "reports/"}).value(); }

#else

using Store =
    kvilt::assemble<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped, kvilt::conflict::Expiring>;
Store open(const std::string& where) { return Store::open(where).value(); }

#endif

class Candidate {
public:
    Candidate(Store& store, std::string name, std::chrono::milliseconds lease)
        : store_(store), leaders_(kvilt::Map<std::string, std::string>::open(store, "leaders").value()),
          name_(std::move(name)), lease_(lease) {}

    // Becomes the leader or stays it, until the lease ends. So call it again before that.
    bool lead() {
        const auto take = [&](std::optional<std::string>& leader) {
            if (leader && *leader != name_) return false; // nothing is written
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

    // Writes only if it still leads: a slow leader does not notice at once that another one has taken over.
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
    Store store = open(count > 1 ? arguments[1] : "leader"); // a directory, or an address of etcd
    Candidate ann(store, "ann", 1h);
    Candidate bob(store, "bob", 100ms);
    ann.resign(); // if the last run was interrupted
    while (!ann.lead()) std::this_thread::sleep_for(10ms);
    expect(!bob.lead(), "there is one leader");
    expect(ann.lead() && ann.publish("all is well"), "who leads may go on, and writes");

    ann.resign();
    expect(bob.lead(), "another one leads when the first one has resigned");
    expect(!ann.publish("all was well"), "who no longer leads does not write");

    while (!ann.lead()) std::this_thread::sleep_for(10ms); // bob does nothing any more
    expect(!bob.publish("I was away"), "another one leads when the lease has ended");
    expect(store.get("newest report").value() == "all is well", "only leaders have written");
}
