// What a ring is opened with: the options of all its policies.
#pragma once

#include <kvilt/detail/engine/policies.hpp>

namespace kvilt::cluster {

template <class Ring>
struct ClusterOptions {
    engine::OptionsOf<typename Ring::P> engine{};
    typename Ring::Partition::Options partition{};
    typename Ring::Replication::Options replication{};
    typename Ring::Conflict::Options conflict{};
};

} // namespace kvilt::cluster
