// expect: log.commit(
// A slot's concept rejects a policy that lacks a required function.
#include <kvilt/compose/composition.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/reference_memtable.hpp>

using namespace kvilt;

struct NoCommit : log::None {
    template <class Threads>
    struct Log : log::None::Log<Threads> {
        void commit() = delete;
    };
};

using Refused = compose::Composition<memtable::Reference, NoCommit, table::None, partition::Single, replication::None,
                                     conflict::Overwrite>;
