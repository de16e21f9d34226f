// expect: kvilt: compressed blocks cannot be read in place from a mapped file. Add reads::Cached
#include <kvilt/compose/composition.hpp>
#include <kvilt/compose/rules.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/testing/reference_memtable.hpp>
using namespace kvilt;

struct FakeLz4 : compression::None {
    static constexpr compression::Kind kind = compression::Kind::lz4;
};

template struct compose::detail::Rules<
    compose::Composition<memtable::Reference, log::None, table::Lsm<reads::Mapped, FakeLz4>, partition::Single,
                         replication::None, conflict::Overwrite>>;
