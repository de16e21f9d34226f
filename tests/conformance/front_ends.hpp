// Fixtures for the conformance suite. Each fixture opens a store and exposes one of its front ends.
//
// A test writes through writer() and reads through reader(), which returns the front end under test in its current
// state. in() binds a collection of `store` to reader(). writer() and reader() are the same object, except for
// snapshots.
#pragma once

#include <kvilt/front/snapshot.hpp>
#include <kvilt/transaction.hpp>

#include <functional>

namespace conformance {

template <class S>
using Open = std::function<S()>;

// The defaults of a fixture whose front end has the type F.
template <class S, class F>
struct Fixture {
    using Store = S;
    using FrontEnd = F;
    using Capability = kvilt::Capability;
    // The claims of the front end select the tests. Some tests also depend on the traits of the backend.
    static constexpr kvilt::Capabilities of_backend = kvilt::detail::BackendIn<F>::provides;
    static constexpr kvilt::Capabilities declared = F::provides | (of_backend - of_backend.without_traits());
    // The suite commits keys of several partitions together.
    static constexpr kvilt::Capabilities provides =
        declared -
        kvilt::Capabilities{Capability::batches, kvilt::ext::Trait::conditional_batches, Capability::transactions}.when(
            declared.has(kvilt::ext::Trait::partition_commits));
    static constexpr bool writes = true;
    static constexpr bool is_store = false; // it can be moved and closed, and sees time pass
    static constexpr bool holds_collections = !provides.has(Capability::evicting);
    static constexpr bool thread_safe = provides.has(kvilt::Capability::threads_many);

    explicit Fixture(const Open<S>& open) : store(open()) {}

    S store;
};

template <class S>
struct OfStore : Fixture<S, S> {
    using Fixture<S, S>::Fixture;
    static constexpr bool is_store = true;

    S& writer() { return this->store; }
    const S& reader() { return this->store; }
    S& owner_of_collections() { return this->store; }
    auto in(const auto& collection) { return collection; }
};

template <class S>
struct OfSnapshot : Fixture<S, decltype(std::declval<S&>().snapshot())> {
    using OfSnapshot::Fixture::Fixture;
    static constexpr bool writes = false;

    S& writer() { return this->store; }
    auto reader() { return this->store.snapshot(); }
    S& owner_of_collections() { return this->store; }
    auto in(const auto& collection) { return reader().in(collection); }
};

template <class S>
struct OfTransaction : Fixture<S, kvilt::Transaction<S>> {
    using OfTransaction::Fixture::Fixture;

    kvilt::Transaction<S>& writer() { return transaction; }
    const kvilt::Transaction<S>& reader() { return transaction; }
    S& owner_of_collections() { return this->store; }
    auto in(const auto& collection) { return transaction.in(collection); }

    kvilt::Transaction<S> transaction = kvilt::begin_transaction(this->store).value();
};

} // namespace conformance
