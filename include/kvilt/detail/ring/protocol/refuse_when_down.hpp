// The answer to a request that a node never executes, because the node went down after the sender had chosen it.
#pragma once

#include <kvilt/env/message.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Replies to an update with Errc::closed, like a refused connection. Only one node may execute an update, so its sender
// cannot turn to another node unless it is told. Other requests get no reply, because they can safely be sent again.
[[KVILT_COLD]] inline void refuse_when_down(const Message& request, ReplySink& sink) {
    if (request.kind != MessageKind::update) return;
    Message reply = reply_to(request);
    reply.error = Errc::closed;
    reply.payload = "the node is down";
    sink.reply(reply);
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
