// expect: kvilt: a leader already orders the writes to each key
#include <kvilt/compose/composition.hpp>
#include <kvilt/compose/rules.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/table/none.hpp>
using namespace kvilt;

template struct compose::detail::Rules<
    compose::Composition<memtable::Art<>, log::Mapped, table::None, partition::Single, replication::LeaderFollower<3>,
                         conflict::VectorClock<>>>;
