// Decodes the siblings (concurrent values) of a row on a ring.
#pragma once

#include <kvilt/detail/collections/collection.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

template <class Value>
struct Fetched;

namespace detail::collections {

template <class S>
struct HasSiblings {
    static_assert(Has<S, Capability::replicated>,
                  "kvilt: fetch() returns the concurrent values of a ring, and this store has no replicas: use get(), "
                  "or page() for a query.");
};

// `read(use)` must call use(Bytes) with each sibling, and return the context either directly or in a Result. The
// siblings are decoded only after `read` returns, because decoding may run a migration function that calls the store.
template <class Value, class Read>
Result<Fetched<Value>> fetch_row(const Collection& collection, Read read) {
    std::vector<std::string> siblings;
    KVILT_TRY_ASSIGN(context, Result<std::string>(read([&](Bytes one) { siblings.emplace_back(one); })));
    Fetched<Value> fetched{.context = std::move(context)};
    for (const std::string& one : siblings) {
        KVILT_TRY_ASSIGN(value, decode_row<Value>(collection, {}, one));
        fetched.values.push_back(std::move(value));
    }
    return fetched;
}

} // namespace detail::collections

} // namespace kvilt::inline KVILT_ABI
