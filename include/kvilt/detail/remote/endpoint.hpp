// The address of a server: "10.0.0.1:6379", "db.example.org:6379" or "[::1]:6379".
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::remote::detail {

struct Endpoint {
    std::string host{};
    std::string port{};

    std::string text() const {
        return host.find(':') == std::string::npos ? host + ":" + port : "[" + host + "]:" + port;
    }
    friend bool operator==(const Endpoint&, const Endpoint&) = default;

    // Splits at the last colon. The host may be empty, as it is in some server replies.
    static Endpoint split(Bytes text) {
        const std::size_t colon = std::min(text.rfind(':'), text.size());
        Bytes host = text.substr(0, colon);
        if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
        return {std::string(host), std::string(text.substr(std::min(colon + 1, text.size())))};
    }

    // Parses a user-supplied endpoint. Fails with Errc::invalid_option if the host or port is missing.
    static Result<Endpoint> parse(Bytes text) {
        Endpoint endpoint = split(text);
        const bool is_number = endpoint.port.find_first_not_of("0123456789") == std::string::npos;
        const bool is_host = !endpoint.host.empty() && endpoint.host.find('/') == std::string::npos; // rejects URLs
        if (is_host && !endpoint.port.empty() && endpoint.port.size() <= 5 && is_number) return endpoint;
        return failure(Errc::invalid_option, "open store",
                       "the endpoint \"" + std::string(text) + "\" must be a host and a port, as in \"10.0.0.1:6379\"");
    }
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
