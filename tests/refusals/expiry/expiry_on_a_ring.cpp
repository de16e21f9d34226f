// expect: kvilt: this composition cannot let values expire on replicas
#include <kvilt/expiry.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

assemble<partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::Expiring> refused;
