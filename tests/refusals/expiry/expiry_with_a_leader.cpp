// expect: kvilt: this composition cannot let values expire on replicas
#include <kvilt/expiry.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

assemble<log::Mapped, partition::Slots<>, replication::LeaderFollower<3>, conflict::ExpiringLastWriteWins<>> refused;
