// A ClusterAdmin behind virtual calls, so that a test can operate a ring without compiling it.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/replication/maintain_options.hpp>
#include <kvilt/ring/node_status.hpp>
#include <kvilt/ring/reports.hpp>

#include <cstdint>
#include <utility>
#include <vector>

namespace databases {

class RingAdmin {
public:
    virtual ~RingAdmin() = default;
    virtual std::vector<kvilt::HealthProblem> health() const = 0;
    virtual kvilt::Result<void> stop(kvilt::NodeId node) = 0;
    virtual kvilt::Result<void> start(kvilt::NodeId node) = 0;
    virtual kvilt::Result<kvilt::RebuildReport> rebuild(kvilt::NodeId node) = 0;
    virtual kvilt::Result<kvilt::RepairReport> repair() = 0;
    virtual kvilt::Result<std::uint64_t> differences() = 0;
    virtual kvilt::MaintainReport maintain(const kvilt::MaintainOptions& options) = 0;
    virtual kvilt::Result<void> maintain_every(kvilt::Duration interval, const kvilt::MaintainOptions& options) = 0;
};

template <class ClusterAdmin>
class RingAdminOf final : public RingAdmin {
public:
    explicit RingAdminOf(ClusterAdmin admin) : admin_(std::move(admin)) {}

    std::vector<kvilt::HealthProblem> health() const override { return admin_.health(); }
    kvilt::Result<void> stop(kvilt::NodeId node) override { return admin_.stop(node); }
    kvilt::Result<void> start(kvilt::NodeId node) override { return admin_.start(node); }
    kvilt::Result<kvilt::RebuildReport> rebuild(kvilt::NodeId node) override { return admin_.rebuild(node); }
    kvilt::Result<kvilt::RepairReport> repair() override { return admin_.repair(); }
    kvilt::Result<std::uint64_t> differences() override { return admin_.differences(); }
    kvilt::MaintainReport maintain(const kvilt::MaintainOptions& options) override { return admin_.maintain(options); }
    kvilt::Result<void> maintain_every(kvilt::Duration interval, const kvilt::MaintainOptions& options) override {
        return admin_.maintain_every(interval, options);
    }

private:
    ClusterAdmin admin_;
};

} // namespace databases
