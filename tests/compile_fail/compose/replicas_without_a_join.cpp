// expect: kvilt: leaderless replicas can diverge
#include <kvilt/compose/composition.hpp>
#include <kvilt/compose/rules.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/reference_memtable.hpp>
using namespace kvilt;

struct ThreeReplicas : replication::None {
    static constexpr Capabilities provides{Capability::replicated};
    static constexpr std::size_t replication_factor = 3;
};

template struct compose::detail::Rules<compose::Composition<memtable::Reference, log::None, table::None,
                                                            partition::Single, ThreeReplicas, conflict::Overwrite>>;
