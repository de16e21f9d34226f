// An engine of our own: a store forwards its calls to a client that we write, and has typed values and maps on top. A
// real client would ask servers. This one keeps the bytes in memory, so it shows all that the contract wants.
#include <kvilt/map.hpp>
#include <kvilt/remote/store.hpp>

#include "expect.hpp"
#include <mutex>
#include <unordered_map>

using namespace kvilt;

class Client {
public:
    struct Options {
        std::vector<std::string> endpoints{};
    };
    struct ReadPoint {}; // this engine has no snapshots

    static Result<std::unique_ptr<Client>> open(const Options&) { return std::make_unique<Client>(); }
    Result<void> close() { return {}; }

    Result<void> put(Bytes key, Bytes value, const WriteOptions&) {
        const std::lock_guard lock(mutex_);
        values_.insert_or_assign(std::string(key), std::string(value));
        return {};
    }
    Result<void> erase(Bytes key, const WriteOptions&) {
        const std::lock_guard lock(mutex_);
        values_.erase(std::string(key));
        return {};
    }
    // An empty optional stands for an absent key.
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions&) {
        const std::lock_guard lock(mutex_);
        const auto present = values_.find(std::string(key));
        if (present == values_.end() ? expected.has_value() : expected != Bytes(present->second)) return false;
        if (present != values_.end()) values_.erase(present);
        if (desired) values_.emplace(key, *desired);
        return true;
    }

    template <class Use>
    Result<bool> view(Bytes key, std::optional<ReadPoint>, Use&& use) const {
        const std::lock_guard lock(mutex_);
        const auto present = values_.find(std::string(key));
        if (present == values_.end()) return false;
        use(Bytes(present->second));
        return true;
    }
    template <class Use>
    Result<bool> view_at(ConsistencyLevel, Bytes key, Use&& use) const {
        return view(key, {}, use); // with replicas, the level says how many of them to ask
    }

    bool opened_read_only() const { return false; }
    std::shared_ptr<void>& collections_in_use() { return collections_in_use_; } // a place for what maps and tables keep

private:
    mutable std::mutex mutex_{};
    std::unordered_map<std::string, std::string> values_{};
    std::shared_ptr<void> collections_in_use_{};
};

struct OurEngine {
    using Backend = Client;
    using Options = Client::Options;
    using PutOptions = WriteOptions;
    static constexpr std::string_view name = "OurEngine";
    static constexpr Capabilities provides{Capability::total_order, Capability::threads_many};
    template <ConsistencyLevel level>
    static constexpr bool offers = level == ConsistencyLevel::standard;
};

int main() {
    auto store = assemble<OurEngine>::open({.endpoints = {"10.0.0.1:1234"}}).value();
    store.put("answer", 42).value();
    expect(store.get<int>("answer").value() == 42, "the store has typed values");

    auto hits = Map<std::string, int>::open(store, "hits").value();
    expect(hits.put_if_absent("index.html", 1).value(), "and maps");
    hits.update("index.html", [](int& count) { ++count; }).value();
    expect(hits.get("index.html").value() == 2, "whose values are changed atomically");
}
