// The request handlers.
#include "http.hpp"
#include <httplib.h>

using httplib::Request;
using httplib::Response;

namespace {

std::uint64_t id_in(const Request& request) { return std::stoull(request.matches[1]); }

void reply(Response& response, const std::optional<Issue>& issue, int status = 200) {
    response.status = issue ? status : 404;
    if (issue) response.set_content(json_of(*issue), "application/json");
}

// Sends one server-sent event per commit. The first event, and one in each idle second, may hold only a position.
void stream_changes(Tracker& tracker, const Request& request, Response& response) {
    const auto next = tracker.follow(request.get_header_value("Last-Event-ID"));
    response.set_chunked_content_provider("text/event-stream", [next](std::size_t sent, httplib::DataSink& sink) {
        try {
            const auto [updates, position] = next(sent == 0 ? 0 : 1000);
            const std::string data = updates.empty() ? "" : "data: " + json_of(updates) + "\n";
            const std::string event = "id: " + position + "\n" + data + "\n";
            return sink.write(event.data(), event.size());
        } catch (const std::exception&) {
            return false; // the client gets the error when it reconnects
        }
    });
}

} // namespace

void add_handlers(httplib::Server& server, Tracker& tracker) {
    const std::string one = R"(/issues/(\d{1,19}))";
    server.Post("/issues", [&](const Request& request, Response& response) {
        const Edit edit = parse_edit(request.body);
        if (!edit.title) throw std::invalid_argument("an issue needs a title");
        reply(response, tracker.create(edit), 201);
    });
    server.Get("/issues", [&](const Request& request, Response& response) {
        Search search{request.get_param_value("label"), request.get_param_value("word"),
                      request.get_param_value("after")};
        if (request.has_param("limit")) search.limit = std::min(std::stoul(request.get_param_value("limit")), 100UL);
        response.set_content(json_of(tracker.list(search)), "application/json");
    });
    server.Get(one, [&](const Request& request, Response& response) { reply(response, tracker.find(id_in(request))); });
    server.Patch(one, [&](const Request& request, Response& response) {
        reply(response, tracker.change(id_in(request), parse_edit(request.body)));
    });
    server.Post(one + "/votes",
                [&](const Request& request, Response& response) { reply(response, tracker.vote(id_in(request))); });
    server.Delete(one,
                  [&](const Request& request, Response& response) { reply(response, tracker.remove(id_in(request))); });
    server.Get("/verify", [&](const Request&, Response& response) {
        response.set_content(std::to_string(tracker.verify()), "application/json");
    });
    server.Post("/backups", [&](const Request&, Response& response) {
        response.set_content(std::to_string(tracker.back_up()), "application/json");
    });
    server.Get("/metrics", [&](const Request&, Response& response) {
        response.set_content(tracker.metrics(), "text/plain; version=0.0.4");
    });
    server.Get("/changes",
               [&](const Request& request, Response& response) { stream_changes(tracker, request, response); });
}
