// The calls that all stores under test have. Keep this header stable: a change recompiles two rings.
#pragma once

#include <kvilt/env/environment.hpp>

#include "../databases/ring_admin.hpp"
#include <memory>
#include <optional>
#include <string>
#include <tuple>

namespace soak {

using kvilt::Result;
using Key = std::tuple<int, int>; // a series, and a number within it
using Ttl = std::optional<std::chrono::seconds>;

class Store {
public:
    virtual ~Store() = default;
    virtual Result<void> put(Key key, const std::string& value, Ttl ttl) = 0;
    virtual Result<void> read(Key key) = 0;
    virtual Result<void> erase(Key key) = 0;
    virtual Result<void> compact() = 0;
    virtual Result<void> close() = 0;
    virtual std::unique_ptr<databases::RingAdmin> admin() = 0; // only for a ring
};

template <class Outcome>
Result<void> status_of(const Outcome& outcome) {
    if (outcome.ok()) return {};
    return std::unexpected(outcome.error());
}

// Both put their nodes into `directory`/disk0 to disk2, and throw if the ring does not open.
std::unique_ptr<Store> open_readme_ring(const std::string& directory, const kvilt::Environment& environment);
std::unique_ptr<Store> open_dynamo_db(const std::string& directory, const kvilt::Environment& environment);

} // namespace soak
