// Conformance tests for replication policies. See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/replication/concept.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::testing::laws {

namespace detail {

// The plans of one consistency level. With several sites, they count the replicas of one site.
struct Plans {
    WritePlan write{};
    ReadPlan read{};
};

// Checks that the plans can be met by `copies` replicas, and need at least `least` of them.
inline std::string check_counts(const Plans& plans, std::size_t least, std::size_t copies) {
    const auto& [write, read] = plans;
    if (write.needed < least || read.needed < least) return "a plan needs fewer replicas than its level names";
    for (const std::size_t count : {write.needed, write.versions_needed, read.needed, read.write_back_needed})
        if (count > copies) return "a plan needs more replicas than there are";
    if (write.version_first && write.versions_needed == 0) return "version_first is set, but versions_needed is 0";
    if (read.write_back && read.write_back_needed == 0) return "write_back is set, but write_back_needed is 0";
    return {};
}

// Checks the guarantees that `R` provides, for a level that has them.
template <ReplicationPolicy R>
std::string check_guarantees(const Plans& plans, const Plans& standard) {
    constexpr std::size_t copies = R::replication_factor;
    constexpr bool linearizable = R::provides.has(Capability::linearizable);
    const auto& [write, read] = plans;
    if (!R::provides.has(Capability::reads_see_writes))
        return linearizable ? "the policy provides linearizable, but not reads_see_writes" : "";
    if (read.needed + standard.write.needed <= copies || standard.read.needed + write.needed <= copies)
        return "the policy provides reads_see_writes, but a read and a write need not have a replica in common";
    if constexpr (R::kind == ReplicationKind::leader) {
        if (write.needed < R::majority || read.needed < R::majority)
            return "the policy provides reads_see_writes, but a minority can acknowledge for a deposed leader";
    } else if constexpr (linearizable) {
        if (read.needed != R::reads || write.needed != R::writes) return "the plans disagree with `reads` or `writes`";
        if (!write.version_first || write.versions_needed < R::reads)
            return "the policy provides linearizable, but a write does not read the newest version first";
        if (!read.write_back || read.write_back_needed < R::writes ||
            (read.agreement_is_enough && 2 * read.needed <= copies))
            return "the policy provides linearizable, but a read does not write its result back";
    }
    return {};
}

template <ReplicationPolicy R>
std::string check_level(ConsistencyLevel level, bool offered, const typename R::Options& options) {
    constexpr std::size_t copies = R::replication_factor / sites_of<R>;
    const Result<WritePlan> write = R::write_plan(level, options);
    const Result<ReadPlan> read = R::read_plan(level, options);
    if (!offered) {
        if (write || read) return "a level that is not offered has a plan";
        const bool says_so = write.error() == Errc::invalid_argument && read.error() == Errc::invalid_argument;
        return says_so ? "" : "a level that is not offered fails with another error than Errc::invalid_argument";
    }
    if (!write || !read) return "a level that is offered has no plan";
    const Plans plans{*write, *read};
    if (std::string wrong = check_counts(plans, required_answers(level, copies, 1), copies); !wrong.empty())
        return wrong;
    if (R::provides.has(Capability::reads_see_writes) && (write->uses_fallback_nodes || read->uses_fallback_nodes))
        return "the policy provides reads_see_writes, but a plan uses fallback nodes";
    if (level != ConsistencyLevel::standard && level != ConsistencyLevel::linearizable) return {};
    return check_guarantees<R>(plans, {R::write_plan(ConsistencyLevel::standard, options).value(),
                                       R::read_plan(ConsistencyLevel::standard, options).value()});
}

} // namespace detail

/// Checks that the plans of the replication policy `R` deliver every consistency level that it offers and every
/// capability that it provides.
///
/// @param options The configuration to test. Call this once for each configuration that changes the plans.
/// @return An empty string on success; otherwise the violated law and the level.
template <detail::CheckedReplication R>
    requires(R::kind != ReplicationKind::none)
std::string check_replication(const typename R::Options& options = {}) {
    using enum ConsistencyLevel;
    if (!R::validate(options)) return "validate() rejects the options";
    if (R::template offers<linearizable> != R::provides.has(Capability::linearizable))
        return "offers<linearizable> disagrees with Capability::linearizable";
    for (const ConsistencyLevel level : {standard, one, two, quorum, all, linearizable}) {
        const bool offered =
            level == two ? R::template offers<two> : level != linearizable || R::template offers<linearizable>;
        if (const std::string wrong = detail::check_level<R>(level, offered, options); !wrong.empty())
            return wrong + " (level " + std::string(name_of(level)) + ")";
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
