// Describes a composition and its options as text, for logs and bug reports. <kvilt/kvilt.hpp> includes this header.
// docs/reference/composition.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/compose/composition.hpp>
#include <kvilt/detail/compose/option_text.hpp>

#include <boost/hana/for_each.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::compose {

/// Returns the names of the capabilities in `set`, such as "ordered_keys, snapshots", or "-" if the set is empty.
inline std::string to_string(Capabilities set) {
    std::string text;
    for (unsigned i = 0; i < static_cast<unsigned>(Capability::count_); ++i) {
        const auto one = static_cast<Capability>(i);
        if (!set.has(one)) continue;
        if (!text.empty()) text += ", ";
        text += name_of(one);
    }
    return text.empty() ? "-" : text;
}

/// Describes `S`, a Composition or a Store, with one line per slot and a final line for the combined capabilities.
///
///     memtable     memtable::Art                     ordered_keys, snapshots
template <class S>
std::string describe() {
    std::string text;
    const auto line = [&text](std::string_view slot, std::string_view policy, Capabilities provides) {
        constexpr std::size_t slot_columns = 13;
        constexpr std::size_t policy_columns = 34;
        const auto pad = [&text](std::size_t to) { text.append(to > text.size() ? to - text.size() : 1, ' '); };
        const std::size_t start = text.size();
        text += slot;
        pad(start + slot_columns);
        text += policy;
        pad(start + slot_columns + policy_columns);
        text += to_string(provides);
        text += '\n';
    };
    boost::hana::for_each(S::policies, [&line](auto chosen) {
        using P = typename decltype(chosen)::type;
        line(name_of(P::slot), P::name, P::provides);
    });
    line("together", "", S::provides);
    return text;
}

/// Lists the options of `S`, a Composition or a Store, one per line, including those left at their defaults.
///
///     log.sync = every_write
///     log.sync_interval = 10ms
///     log.segment_bytes_max = 64 MiB
///
/// The options of a custom policy are included if they are a plain struct or a Boost.Hana Struct. Values that cannot be
/// printed appear as `?`, and the event hook is omitted. The output is meant for humans, and its format may change.
template <class S>
std::string describe(const typename S::Options& options) {
    std::string text;
    const auto line = [&text](std::string_view name, const auto& value) {
        text.append(name).append(" = ").append(detail::option_text(name, value)).append("\n");
    };
    boost::hana::for_each(S::policies, [&](auto chosen) {
        using P = typename decltype(chosen)::type;
        const std::string slot(name_of(P::slot));
        if constexpr (detail::codec::StructWithMembers<typename P::Options>)
            detail::for_each_field(options.*chosen.options, [&](std::string_view name, const auto& value) {
                line(slot + "." + std::string(name), value);
            });
        else
            line(slot, options.*chosen.options);
    });
    line("memory_bytes_max", options.memory_bytes_max);
    if constexpr (std::is_same_v<decltype(options.metrics), bool>) line("metrics", options.metrics);
    line("read_only", options.read_only);
    line("create", options.create);
    line("error_if_exists", options.error_if_exists);
    line("lock_timeout", options.lock_timeout);
    return text;
}

} // namespace kvilt::inline KVILT_ABI::compose

namespace kvilt::inline KVILT_ABI {

using compose::describe;

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
