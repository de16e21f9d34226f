// Sends one request to a test server over a separate connection, bypassing the client under test.
#pragma once

#include "server_process.hpp"
#include <arpa/inet.h>
#include <cstring>
#include <functional>
#include <string>
#include <string_view>
#include <sys/time.h>

namespace kvilt {

// Sends `text` and returns what arrives until the server closes, or `is_whole`, or nothing comes for ten seconds.
inline std::string request(const ServerAddress& server, std::string_view text,
                           const std::function<bool(const std::string&)>& is_whole) {
    const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const timeval time_max{10, 0};
    ::setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &time_max, sizeof time_max);
    ::setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &time_max, sizeof time_max);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(server.port);
    ::inet_pton(AF_INET, server.host.c_str(), &address.sin_addr);
    std::string answer;
    if (::connect(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 &&
        ::send(socket, text.data(), text.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(text.size())) {
        char buffer[4096];
        while (!is_whole(answer)) {
            const ssize_t size = ::recv(socket, buffer, sizeof buffer, 0);
            if (size <= 0) break;
            answer.append(buffer, static_cast<std::size_t>(size));
        }
    }
    ::close(socket);
    return answer;
}

// The answer to GET `path`, with its head. Empty if there is none.
inline std::string http_get(const ServerAddress& server, const std::string& path) {
    return request(server, "GET " + path + " HTTP/1.0\r\n\r\n", [](const std::string&) { return false; });
}

// The answer of a Redis node to one command, which must be a string or a number. Errors begin with a minus sign.
// Empty if there is no answer.
inline std::string redis_request(const ServerAddress& server, const std::string& password, const std::string& command) {
    const std::string login = password.empty() ? "" : "AUTH " + password + "\r\n";
    const auto is_whole = [&](std::string_view answer) {
        if (!login.empty()) answer.remove_prefix(std::min(answer.size(), answer.find('\n') + 1));
        const std::size_t line = answer.find("\r\n");
        if (line == std::string_view::npos) return false;
        if (answer[0] != '$') return true;
        return answer.size() >= line + 4 + std::strtoull(answer.data() + 1, nullptr, 10);
    };
    std::string answer = request(server, login + command + "\r\n", is_whole);
    if (!login.empty()) answer.erase(0, answer.find('\n') + 1);
    if (answer.starts_with('$')) return answer.substr(answer.find('\n') + 1);
    return answer.starts_with('-') ? answer : answer.substr(std::min<std::size_t>(answer.size(), 1));
}

} // namespace kvilt
