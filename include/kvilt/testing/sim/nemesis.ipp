// Definitions for nemesis.hpp.
#pragma once

#include <kvilt/testing/sim/nemesis.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim {

KVILT_DECL bool Fault::takes_node_down() const noexcept {
    return kind == Kind::pause || kind == Kind::crash || kind == Kind::lose_disk;
}

KVILT_DECL std::string text_of(const Fault& fault) {
    std::string text = name_of(fault.kind);
    if (fault.kind == Fault::Kind::split) {
        text += " off nodes";
        for (std::size_t node = 0; node < 64; ++node)
            if ((fault.group >> node & 1) != 0) text += ' ' + std::to_string(node);
    } else if (fault.names_key()) {
        text += " key " + std::to_string(fault.amount);
        if (fault.node != no_node) text += " to node " + std::to_string(fault.node.number);
        return text + ", from " + std::to_string(fault.start_us) + " us";
    } else if (fault.kind == Fault::Kind::join) {
        text += " a node";
    } else {
        text += " node " + std::to_string(fault.node.number);
    }
    if (fault.other != no_node) text += " and node " + std::to_string(fault.other.number);
    if (fault.amount != 0) text += (fault.changes_members() ? ", capacity " : " by ") + std::to_string(fault.amount);
    text += ", from " + std::to_string(fault.start_us) + " us";
    return fault.lasts() ? text + " to " + std::to_string(fault.end_us) + " us" : text;
}

KVILT_DECL std::string text_of(const Faults& faults) {
    std::string text;
    for (const Fault& fault : faults) text += text_of(fault) + "\n";
    return text;
}

KVILT_DECL Nemesis::Nemesis(const NemesisOptions& options) : options_(options), random_(mix(options.seed, 0x6e656d)) {
    for (std::size_t n = 0; n < Fault::kinds && options.kinds.empty(); ++n)
        options_.kinds.push_back(static_cast<Fault::Kind>(n));
}

KVILT_DECL Faults Nemesis::schedule() {
    Faults faults;
    std::size_t tries = 20 * options_.faults; // bounded, because the limits may leave no room for more faults
    while (faults.size() < options_.faults && tries-- != 0)
        if (const Fault fault = draw(); fits(fault, faults)) faults.push_back(fault);
    std::sort(faults.begin(), faults.end(),
              [](const Fault& a, const Fault& b) { return std::tie(a.start_us, a) < std::tie(b.start_us, b); });
    return faults;
}

KVILT_DECL Fault Nemesis::draw() {
    Fault fault;
    fault.kind = options_.kinds[random_.below(options_.kinds.size())];
    fault.start_us = random_.below(detail::to_us(options_.duration));
    const std::uint64_t length_us =
        random_.between(detail::to_us(options_.fault_duration_min), detail::to_us(options_.fault_duration_max));
    fault.end_us = std::min(fault.start_us + length_us, detail::to_us(options_.duration));
    const auto nodes = static_cast<std::uint32_t>(options_.nodes);
    fault.node.number = static_cast<std::uint32_t>(random_.below(nodes));
    const auto distance = static_cast<std::uint32_t>(nodes < 2 ? 0 : random_.between(1, nodes - 1));
    const std::uint64_t amount = random_.next();
    switch (fault.kind) {
    case Fault::Kind::cut_one_way:
    case Fault::Kind::cut_both:
        fault.other.number = (fault.node.number + distance) % nodes;
        break;
    case Fault::Kind::split:
        fault.node = no_node;
        fault.group = amount & (nodes == 64 ? ~std::uint64_t{0} : (std::uint64_t{1} << nodes) - 1);
        break;
    case Fault::Kind::slow:
        fault.amount = static_cast<std::int64_t>(1 + amount % options_.slow_max);
        break;
    case Fault::Kind::slow_disk:
        fault.amount = static_cast<std::int64_t>(1 + amount % detail::to_us(options_.disk_latency_max));
        break;
    case Fault::Kind::clock_skew:
    case Fault::Kind::clock_jump:
        fault.amount = static_cast<std::int64_t>(amount % (2 * detail::to_us(options_.skew_max) + 1) -
                                                 detail::to_us(options_.skew_max));
        break;
    default:
        break;
    }
    if (fault.is_disk_error()) fault.amount = static_cast<std::int64_t>(amount % 600);
    if (fault.kind == Fault::Kind::clock_jump) fault.end_us = fault.start_us;
    return fault;
}

KVILT_DECL bool Nemesis::fits(const Fault& fault, const Faults& others) const {
    const std::uint64_t all = (options_.nodes == 64 ? 0 : std::uint64_t{1} << options_.nodes) - 1;
    if (fault.kind == Fault::Kind::split && (fault.group == 0 || fault.group == all)) return false;
    if (fault.other == fault.node && fault.kind != Fault::Kind::split) return false;
    std::size_t lost_disks = 0;
    std::size_t down = 0;
    for (const Fault& other : others) {
        lost_disks += other.kind == Fault::Kind::lose_disk;
        if (fault.start_us > other.end_us || other.start_us > fault.end_us) continue;
        if (fault.takes_node_down() && other.takes_node_down()) {
            if (fault.node == other.node) return false;
            ++down;
        }
        if (fault.kind == other.kind && std::tie(fault.node, fault.other) == std::tie(other.node, other.other))
            return false;
    }
    if (fault.kind == Fault::Kind::lose_disk && lost_disks >= options_.lost_disks_max) return false;
    return !fault.takes_node_down() || down < options_.down_max;
}

KVILT_DECL std::vector<FaultStep> steps_of(const Faults& faults) {
    std::vector<FaultStep> steps;
    for (const Fault& fault : faults) {
        steps.push_back({fault.start_us, true, fault});
        if (fault.lasts()) steps.push_back({fault.end_us, false, fault});
    }
    std::sort(steps.begin(), steps.end(), [](const FaultStep& a, const FaultStep& b) {
        return std::tie(a.time_us, a.starts, a.fault) < std::tie(b.time_us, b.starts, b.fault);
    });
    return steps;
}

namespace detail {

KVILT_DECL void apply(const FaultStep& step, Network& network) {
    const Fault& fault = step.fault;
    NetworkModel& model = network.model();
    const auto change = [&](NodeId from, NodeId to) {
        if (step.starts)
            model.cut(from, to);
        else
            model.heal(from, to);
    };
    switch (fault.kind) {
    case Fault::Kind::cut_both:
        change(fault.other, fault.node);
        [[fallthrough]];
    case Fault::Kind::cut_one_way:
        change(fault.node, fault.other);
        break;
    case Fault::Kind::split:
        for (std::uint32_t a = 0; a < model.nodes(); ++a)
            for (std::uint32_t b = 0; b < model.nodes(); ++b)
                if ((fault.group >> a & 1) != (fault.group >> b & 1)) change(NodeId{a}, NodeId{b});
        break;
    case Fault::Kind::pause:
        if (step.starts) return model.pause(fault.node);
        model.resume(fault.node);
        if (!model.paused(fault.node)) network.wake(fault.node);
        break;
    case Fault::Kind::crash:
    case Fault::Kind::lose_disk:
        if (step.starts)
            network.crash(fault.node);
        else
            network.restart(fault.node);
        break;
    case Fault::Kind::slow:
        if (step.starts)
            model.slow(fault.node, static_cast<std::uint64_t>(fault.amount));
        else
            model.unslow(fault.node, static_cast<std::uint64_t>(fault.amount));
        break;
    default:
        break;
    }
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI::testing::sim
