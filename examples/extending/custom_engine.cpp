// A custom backend. The store forwards its calls to a client class that you write, and adds typed values and maps on
// top. A real client would talk to a server; this one keeps its data in memory, so that the example shows only
// the required interface.
#include <kvilt/map.hpp>
#include <kvilt/remote/store.hpp>

#include "../expect.hpp"
#include <mutex>
#include <unordered_map>

using namespace kvilt;
using namespace kvilt::ext;

class Client {
public:
    struct Options {
        std::vector<std::string> endpoints{};
    };
    using ReadPoint = NoReadPoint; // this backend does not support snapshots
    using PutOptions = WriteOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    // Maps require conditional writes. docs/design/backend.md lists the other capabilities.
    static constexpr Capabilities provides{kvilt::ext::Trait::total_order, Capability::threads_many,
                                           Capability::conditional_writes};

    static Result<std::unique_ptr<Client>> open(const Options&) { return std::make_unique<Client>(); }
    Result<void> close() { return {}; }

    // An empty optional means that the key is absent, so both overloads also handle erases.
    Result<void> write(Bytes key, std::optional<Bytes> value, Always, const WriteOptions&) {
        const std::lock_guard lock(mutex_);
        set(key, value);
        return {};
    }
    Result<bool> write(Bytes key, std::optional<Bytes> value, Equals expected, const WriteOptions&) {
        const std::lock_guard lock(mutex_);
        if (find(key) != expected.value) return false;
        set(key, value);
        return true;
    }

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint>, Use&& use) const {
        std::unique_lock lock(mutex_);
        const std::optional<std::string> value(find(key));
        lock.unlock(); // `use` may call back into the store
        if (value) use(Record{.key = key, .cell = {.value = *value}});
        return value.has_value();
    }

    std::shared_ptr<void>& collections_in_use() { return collections_in_use_; } // state shared by open maps and tables

private:
    std::optional<Bytes> find(Bytes key) const {
        const auto found = values_.find(std::string(key));
        return found == values_.end() ? std::nullopt : std::optional<Bytes>(found->second);
    }
    void set(Bytes key, std::optional<Bytes> value) {
        if (value)
            values_.insert_or_assign(std::string(key), std::string(*value));
        else
            values_.erase(std::string(key));
    }

    mutable std::mutex mutex_{};
    std::unordered_map<std::string, std::string> values_{};
    std::shared_ptr<void> collections_in_use_{};
};

static_assert(Backend<Client>);

struct OurEngine {
    using Backend = Client;
    using Options = Client::Options;
    static constexpr std::string_view name = "OurEngine";
};

int main() {
    auto store = RemoteStore<OurEngine>::open({.endpoints = {"10.0.0.1:1234"}}).value();
    store.put("answer", 42).value();
    expect(store.get<int>("answer").value() == 42, "the store supports typed values");

    auto hits = Map<std::string, int>::open(store, "hits").value();
    expect(hits.put_if_absent("index.html", 1).value(), "it supports maps");
    hits.update("index.html", [](int& count) { ++count; }).value();
    expect(hits.get("index.html").value() == 2, "map values can be updated atomically");
}
