// The two rings that do not convert to a Database.
#include "../rings.hpp"

#include "store.hpp"

namespace soak {
namespace {

template <class Ring>
class RingStore final : public Store {
public:
    RingStore(const std::string& directory, const kvilt::Environment& environment)
        : ring_(Ring::open(directory + "/ring", three_disks(directory), environment).value()) {}

    Result<void> put(Key key, const std::string& value, Ttl ttl) override {
        typename Ring::PutOptions options;
        if (ttl) options.expires_in = *ttl;
        return write(key, options, [&] { return ring_.put(encode(key), value, options); });
    }
    Result<void> erase(Key key) override {
        typename Ring::EraseOptions options;
        return write(key, options, [&] { return ring_.erase(encode(key), options); });
    }
    Result<void> read(Key key) override { return status_of(ring_.contains(encode(key))); }
    Result<void> compact() override { return ring_.compact(); }
    Result<void> close() override { return ring_.close(); }
    std::unique_ptr<databases::RingAdmin> admin() override {
        return std::make_unique<databases::RingAdminOf<decltype(ring_.cluster())>>(ring_.cluster());
    }

private:
    static typename Ring::Options three_disks(const std::string& directory) {
        typename Ring::Options options;
        options.partition.nodes = {{.directory = directory + "/disk0"},
                                   {.directory = directory + "/disk1"},
                                   {.directory = directory + "/disk2"}};
        return options;
    }

    static std::string encode(Key key) {
        return std::to_string(std::get<0>(key)) + "/" + std::to_string(1'000'000'000 + std::get<1>(key));
    }

    // With vector clocks, a write replaces only the values that it has fetched.
    Result<void> write([[maybe_unused]] Key key, [[maybe_unused]] auto& options, auto send) {
        if constexpr (std::is_same_v<Ring, documented::ReadmeRing>) {
            KVILT_TRY_ASSIGN(fetched, ring_.fetch(encode(key)));
            options.context = fetched.context;
            return status_of(send());
        } else {
            return status_of(send());
        }
    }

    Ring ring_;
};

} // namespace

std::unique_ptr<Store> open_readme_ring(const std::string& directory, const kvilt::Environment& environment) {
    return std::make_unique<RingStore<documented::ReadmeRing>>(directory, environment);
}

std::unique_ptr<Store> open_dynamo_db(const std::string& directory, const kvilt::Environment& environment) {
    return std::make_unique<RingStore<kvilt::presets::DynamoDb>>(directory, environment);
}

} // namespace soak
