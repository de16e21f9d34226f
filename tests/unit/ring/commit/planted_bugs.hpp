// Bugs in the commit protocol that the histories must find. Most are planted by changing a message.
#pragma once

#include <kvilt/detail/ring/protocol/owned_message.hpp>
#include <kvilt/ring.hpp>

#include <string>

namespace commits {

enum class Bug : std::uint8_t {
    none,
    reads_not_validated,
    ranges_not_validated,
    values_not_compared,
    follower_stores_a_part,
    sync_not_forwarded,
    diverged_writes_kept,
    log_entry_skipped,
    received_keys_not_logged,
    copy_keeps_log,
    clock_not_saved,
    resumes_without_wanted_keys,
    resumes_after_undone_write,
    undo_log_lost,         // planted by History
    lease_before_majority, // likewise
};

inline std::string without_ranges(kvilt::Bytes condition) {
    constexpr std::size_t head_bytes = 1 + sizeof(kvilt::Deadline) + kvilt::detail::ring::Position::bytes;
    std::string kept(condition.substr(0, head_bytes));
    for (kvilt::detail::coding::Reader terms(condition.substr(head_bytes)); !terms.rest().empty();) {
        const kvilt::Bytes before = terms.rest();
        if (kvilt::detail::ring::CommitCondition::read_term(terms).is_one_key())
            kept += before.substr(0, before.size() - terms.rest().size());
    }
    return kept;
}

inline void plant_in_catch_up(Bug bug, kvilt::detail::ring::OwnedMessage& request) {
    using namespace kvilt::detail::ring;
    const kvilt::ext::Message& message = request.message();
    if (message.kind == kvilt::ext::MessageKind::read_catch_up && !message.payload.empty()) {
        auto wanted = CatchUpRequest::decode(message.payload).value();
        if (bug == Bug::diverged_writes_kept) wanted.wanted.keys.clear();
        if (bug == Bug::log_entry_skipped && !wanted.log_from.empty()) wanted.log_from += '\xff';
        request.set_payload(wanted.encode());
    } else if (message.kind == kvilt::ext::MessageKind::apply_catch_up) {
        auto chunk = CatchUpChunk::decode(message.payload).value();
        if (bug == Bug::received_keys_not_logged) chunk.logged = {};
        if (bug == Bug::copy_keeps_log) chunk.starts_copy = false;
        request.set_payload(chunk.encode());
    }
}

// Returns whether it has changed the record from which a follower would resume its catch-up.
inline bool plant_in_resume_point(Bug bug, std::string& point) {
    using namespace kvilt::detail::ring;
    if (bug == Bug::resumes_after_undone_write) return point.replace(0, Position::bytes, Position().encode()), true;
    if (bug != Bug::resumes_without_wanted_keys) return false;
    kvilt::detail::coding::Reader reader(kvilt::Bytes(point).substr(Position::bytes + sizeof(kvilt::NodeId)));
    (void)reader.length_prefixed();
    auto request = CatchUpRequest::decode(reader.rest()).value();
    request.wanted = {};
    point = point.substr(0, point.size() - reader.rest().size()) + request.encode();
    return true;
}

inline void plant(Bug bug, kvilt::detail::ring::OwnedMessage& request) {
    using kvilt::ext::MessageKind;
    kvilt::ext::Message& message = request.message();
    const bool has_reads = message.kind == MessageKind::update && message.is_commit && message.context.starts_with('r');
    const bool has_values =
        message.kind == MessageKind::update && message.is_commit && message.context.starts_with('v');
    if ((bug == Bug::reads_not_validated && has_reads) || (bug == Bug::values_not_compared && has_values))
        message.context = {};
    if (bug == Bug::ranges_not_validated && has_reads) request.set_context(without_ranges(message.context));
    if (bug == Bug::follower_stores_a_part && message.kind == MessageKind::append_write && message.is_commit)
        message.payload.remove_prefix(reinterpret_cast<const kvilt::ext::LogRecord*>(message.payload.data())->bytes());
    if (bug == Bug::sync_not_forwarded && message.kind != MessageKind::update) message.sync = false;
    if (bug == Bug::clock_not_saved && message.kind == MessageKind::save_clock) message.payload = {};
    plant_in_catch_up(bug, request);
}

} // namespace commits
