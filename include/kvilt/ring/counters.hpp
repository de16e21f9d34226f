// Counters on a ring: every node accepts additions at any time, and all of them count once. Include
// <kvilt/ring/crdt.hpp>. docs/policies/conflict.md
#pragma once

#include <kvilt/detail/ring/client/crdt_client.hpp>

#include <cstdint>
#include <string>
#include <utility>

namespace kvilt {

// All counters of a store, or those whose keys begin with `prefix`. A counter begins with 0. Copyable. It may
// outlive the store. As thread-safe as the store. An addition that fails with Errc::unknown may count or not. Do not
// repeat it if it must not count twice; instead, put a name for each event into a set, where a second one changes
// nothing: see Sets.
template <class Ring>
class Counters {
public:
    // A store, or store.via(node).
    template <class S>
    explicit Counters(const S& store, std::string prefix = {}) : client_(detail::client_of(store), std::move(prefix)) {}

    // `amount` may be negative. Costs one request to a replica, and one to each of the others. Errc: those of put().
    Result<WriteSummary> add(KeyView key, std::int64_t amount = 1, const RingWriteOptions& options = {}) {
        return client_.write(key, Ring::Conflict::add(amount), options);
    }

    // The sum of all additions, modulo 2^64. Errc::incompatible: the key has a set.
    [[nodiscard]] Result<std::int64_t> get(KeyView key, const ReadOptions& options = {}) const {
        std::int64_t sum = 0;
        KVILT_TRY(client_.read(key, options.level, [&sum](const Cell& cell) {
            sum = Ring::Conflict::count(cell);
            return Ring::Conflict::check_counter(cell);
        }));
        return sum;
    }

    // Removes the counter. Do it when nobody adds to it any more: a concurrent addition may bring back a part of the
    // sum. To begin at 0 again while others add, add the negative sum.
    Result<WriteSummary> erase(KeyView key, const RingWriteOptions& options = {}) {
        return client_.erase(key, options);
    }

private:
    detail::CrdtClient<Ring> client_;
};

template <class S>
explicit Counters(const S&, std::string = {}) -> Counters<detail::RingOf<S>>;

} // namespace kvilt
