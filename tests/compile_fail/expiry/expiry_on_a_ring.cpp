// expect: kvilt: these policies do not support TTLs on replicated data
#include <kvilt/partition/ring.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

assemble<partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::Expiring> refused;
