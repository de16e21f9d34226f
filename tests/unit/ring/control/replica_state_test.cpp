// The events that open and close the gaps in a replica's writes.
#include <kvilt/detail/ring/control/replica_state.hpp>

#include <doctest/doctest.h>

namespace replica_state_test {

using kvilt::detail::ring::ReplicaState;
using kvilt::detail::ring::Writes;
using Start = ReplicaState::Start;

ReplicaState started(Start how, bool is_torn = false) {
    ReplicaState state;
    state.on_start(how, is_torn);
    return state;
}

TEST_CASE("a node that opens with its ring is current only once witnesses vouch for it") {
    ReplicaState state = started(Start::with_ring), named = state;
    CHECK_FALSE(state.has_all(Writes::promised));
    named.on_missed_before_open();
    for (ReplicaState* const each : {&state, &named}) each->on_vouched_for(Writes::promised);
    CHECK(state.has_all(Writes::promised));
    CHECK_FALSE(named.has_all(Writes::promised));
    CHECK(named.has_all(Writes::unsynced));
}

TEST_CASE("a proof closes only its own set, and only the gaps from before it began") {
    ReplicaState state = started(Start::restored);
    const ReplicaState before = state;
    state.on_counters({.failed_writes = 2});
    state.on_caught_up(Writes::reachable, before);
    CHECK_FALSE(state.has_all(Writes::reachable));
    CHECK(state.failed_writes() == 2);
    state.on_caught_up(Writes::reachable, ReplicaState(state));
    CHECK(state.has_all(Writes::reachable));
    CHECK(state.failed_writes() == 0);
    CHECK_FALSE(state.has_all(Writes::promised));
}

TEST_CASE("a running node that has had to give up its undo log is torn until it has caught up") {
    ReplicaState state = started(Start::created);
    state.on_counters({.forced_tears = 1});
    CHECK_FALSE(state.has_all(Writes::whole_commits));
    state.on_caught_up(Writes::whole_commits, ReplicaState(state));
    state.on_counters({.forced_tears = 1});
    CHECK(state.has_all(Writes::whole_commits));
}

TEST_CASE("a node that has been down, is torn, or copies from such a node is not current") {
    for (const Start how : {Start::later, Start::restored, Start::resumed}) {
        ReplicaState state = started(Start::created), receiver = state;
        REQUIRE(state.has_all(Writes::promised));
        state.on_stop(0);
        CHECK_FALSE(state.has_all(Writes::promised));
        state.on_start(how, false);
        receiver.on_shards_received_from(state);
        CHECK_FALSE(receiver.has_all(Writes::reachable));
    }
    ReplicaState torn = started(Start::with_ring, true);
    torn.on_vouched_for(Writes::promised);
    CHECK_FALSE(torn.has_all(Writes::promised));
}

} // namespace replica_state_test
