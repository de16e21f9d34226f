// expect: kvilt: leaderless replicas can diverge
#include <kvilt/compose/composition.hpp>
#include <kvilt/compose/rules.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/reference_memtable.hpp>
using namespace kvilt;

template struct compose::detail::Rules<compose::Composition<
    memtable::Reference, log::None, table::None, partition::Single, replication::Quorum<>, conflict::Overwrite>>;
