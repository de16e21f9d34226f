// Describes a composition and its options as text, for logs and bug reports. <kvilt/kvilt.hpp> includes this header.
// docs/reference/composition.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/compose/composition.hpp>
#include <kvilt/detail/compose/option_text.hpp>
#include <kvilt/detail/core/open_options.hpp>
#include <kvilt/detail/core/reflection/enumerators.hpp>

#include <boost/hana/for_each.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::compose {

/// Returns the names of the capabilities and traits in `set`, such as "ordered_keys, snapshots", or "-" if it is empty.
template <std::same_as<Capabilities> Set = Capabilities>
std::string to_string(Set set) {
    std::string text;
    const auto add = [&]<class Enum>(Enum) {
        for (std::uint8_t number = 0; number < detail::reflection::count_enumerators<Enum>(); ++number)
            if (set.has(Enum{number}))
                text.append(text.empty() ? "" : ", ").append(detail::reflection::enumerator_at<Enum>(number));
    };
    add(Capability());
    add(ext::Trait());
    return text.empty() ? "-" : text;
}

/// Describes `S`, a Composition or a Store, with one line per slot and a final line for `S::provides`.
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
        line(name_of(P::slot), P::name, detail::provided_by<P>());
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
/// The options of a custom policy are included if they are a plain struct without a base class, or a Boost.Hana Struct.
/// Values that cannot be printed appear as `?`, and the event hook is omitted. The output is meant for humans, and its
/// format may change.
template <class S>
std::string describe(const typename S::Options& options) {
    std::string text;
    const auto line = [&text](std::string_view name, const auto& value) {
        text.append(name).append(" = ").append(detail::option_text(name, value)).append("\n");
    };
    boost::hana::for_each(S::policies, [&](auto chosen) {
        using P = typename decltype(chosen)::type;
        const std::string slot(name_of(P::slot));
        if constexpr (detail::codec::InspectableStruct<typename P::Options>)
            detail::for_each_field(options.*chosen.options, [&](std::string_view name, const auto& value) {
                line(slot + "." + std::string(name), value);
            });
        else
            line(slot, options.*chosen.options);
    });
    line("memory_bytes_max", options.memory_bytes_max);
    if constexpr (std::is_same_v<decltype(options.metrics), bool>) line("metrics", options.metrics);
    detail::for_each_field(detail::OpenOptions::of(options), line);
    return text;
}

} // namespace kvilt::inline KVILT_ABI::compose

namespace kvilt::inline KVILT_ABI {

using compose::describe;

/// Returns the name of `capability`, such as "ordered_keys".
template <std::same_as<Capability> Enum>
constexpr std::string_view name_of(Enum capability) noexcept {
    return detail::reflection::enumerator_name(capability);
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
