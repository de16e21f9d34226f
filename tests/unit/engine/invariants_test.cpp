// Plants violations in a running engine, to test the checker that the simulations call between their steps.
#include <kvilt/detail/engine/invariants.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

// Returns the violation that the checker reports while `field` has the value `wrong`.
template <class Engine, class T>
std::string violation_with(Engine& backend, T& field, std::type_identity_t<T> wrong) {
    REQUIRE(detail::engine::check_invariants(backend).empty());
    std::swap(field, wrong);
    const std::string violation(detail::engine::check_invariants(backend));
    std::swap(field, wrong);
    return violation;
}

void plant_in_tree() KVILT_UNCHECKED {
    MemoryWorld world;
    auto store = test_stores::Tree::open("store", {}, world.environment()).value();
    store.put("flushed", "1").value();
    store.flush().value();
    store.put("a", "2").value();
    store.put("b", "3").value();
    auto& backend = kvilt::detail::BackendAccess::backend(store);
    auto& state = backend.state();
    auto& recorded = const_cast<detail::engine::ManifestState&>(state.manifest().state());

    CHECK(violation_with(backend, state.active->highest, 2).contains("never published"));
    CHECK(violation_with(backend, state.active->segments, {}).contains("does not own"));
    CHECK(violation_with(backend, state.view.load()->frozen, 1).contains("frozen"));
    CHECK(violation_with(backend, recorded.tables, {}).contains("different SSTables"));
    CHECK(violation_with(backend, recorded.tables.at(0).level, 3).contains("in the run"));
    CHECK(violation_with(backend, recorded.sequence, 0).contains("reuse"));

    LogRecord* const head = state.active->index.find("b");
    head->set_older(state.active->index.find("a"));
    CHECK(detail::engine::check_invariants(backend).contains("another key"));
    head->set_older(head);
    CHECK(detail::engine::check_invariants(backend).contains("out of order"));
    head->set_older(nullptr);
}

void plant_in_log() KVILT_UNCHECKED {
    auto store = test_stores::HashInMemory::open().value();
    store.put("a", "1").value();
    auto& backend = kvilt::detail::BackendAccess::backend(store);
    CHECK(violation_with(backend, backend.state().live_bytes, 1).contains("live bytes"));
}

} // namespace

TEST_CASE("the invariant checker finds violations that no read shows yet") {
    plant_in_tree();
    plant_in_log();
}
