// expect: kvilt: a leader already orders the writes to each key
#include <kvilt/expiry.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

assemble<log::Mapped, partition::Slots<>, replication::LeaderFollower<3>, conflict::ExpiringLastWriteWins<>> refused;
