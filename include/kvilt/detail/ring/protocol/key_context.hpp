// Binds the causal contexts that a ring returns to clients to their keys.
//
// A policy's context identifies writes by counters that other keys also use, so a write with another key's context
// would replace values that nobody has read. Clients therefore receive `policy context | u64 checksum of context and
// key`. The checksum is stripped before the write is coordinated, and appears in no message or file.
// docs/formats/stamps.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Whether writes use a context obtained from a read.
template <class C>
inline constexpr bool has_contexts = C::needs_current_value || !C::total_order;

inline std::uint64_t context_checksum(Bytes key, Bytes context) noexcept {
    return checksum64(context, checksum64(key, 0));
}

// An empty context replaces nothing, so it stays empty and is valid for every key.
inline std::string bind_context(Bytes key, std::string context) {
    if (!context.empty()) coding::append(context, context_checksum(key, context));
    return context;
}

// Returns the context for a client that has read `cell` under `key`.
template <class C>
std::string context_of([[maybe_unused]] Bytes key, const Cell& cell) {
    if constexpr (has_contexts<C>)
        return bind_context(key, C::context(cell));
    else
        return C::context(cell);
}

[[KVILT_COLD]] inline std::unexpected<Error> unchecked_context() {
    return failure(
        Errc::invalid_argument, "write",
        "this ring does not check contexts: omit the context, or use conflict::Version or conflict::VectorClock");
}

// Returns the policy's part of a client's context, which must not be empty.
inline Result<Bytes> unbind_context(Bytes key, Bytes bound) {
    if (bound.size() > sizeof(std::uint64_t)) {
        const Bytes context = bound.substr(0, bound.size() - sizeof(std::uint64_t));
        if (coding::load<std::uint64_t>(bound.data() + context.size()) == context_checksum(key, context))
            return context;
    }
    return failure(Errc::invalid_argument, "write",
                   "the context does not come from a read of this key: fetch() the key and pass its context unchanged");
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
