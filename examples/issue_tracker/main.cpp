// An issue tracker behind HTTP. See docs/guides/issue_tracker.md.
#include <kvilt/core/result.hpp>

#include "http.hpp"
#include <httplib.h>
#include <iostream>

namespace {

void report_error(const httplib::Request&, httplib::Response& response, const std::exception_ptr& thrown) try {
    std::rethrow_exception(thrown);
} catch (const kvilt::Exception& error) {
    response.status = error.error() == kvilt::Errc::invalid_argument ? 400 : 500;
    if (error.error() == kvilt::Errc::locked) response.status = 409; // another backup is running
    if (error.error() == kvilt::Errc::history_unavailable)
        response.status = 410; // the client must list the issues again
    response.set_content(error.what(), "text/plain");
} catch (const std::exception& error) {
    response.status = dynamic_cast<const std::logic_error*>(&error) != nullptr ? 400 : 500;
    response.set_content(error.what(), "text/plain");
}

} // namespace

int main(int count, char** words) try {
    if (count != 4) throw std::invalid_argument("usage: issue_tracker STORE BACKUPS PORT (0 picks a free port)");
    Tracker tracker(words[1], words[2]);
    httplib::Server server;
    server.set_exception_handler(report_error).set_payload_max_length(1 << 20);
    add_handlers(server, tracker);
    int port = std::stoi(words[3]);
    if (port == 0)
        port = server.bind_to_any_port("127.0.0.1");
    else if (!server.bind_to_port("127.0.0.1", port))
        port = -1;
    if (port < 0) throw std::runtime_error("cannot listen on this port");
    std::cout << "listening on http://127.0.0.1:" << port << std::endl;
    return server.listen_after_bind() ? 0 : 1;
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
