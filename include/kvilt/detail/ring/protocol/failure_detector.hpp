// Tells a coordinator which nodes are probably down.
#pragma once

#include <kvilt/core/node_id.hpp>

namespace kvilt::cluster {

// Coordinators avoid suspected nodes. Only a hint: correctness never depends on it.
class FailureDetector {
public:
    virtual bool suspects(NodeId node) const = 0;

protected:
    ~FailureDetector() = default;
};

} // namespace kvilt::cluster
