// Interprets the member list of an etcd cluster.
#pragma once

#include <kvilt/detail/remote/endpoint.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

inline bool is_loopback(Bytes host) noexcept {
    return host == "localhost" || host == "::1" || host.starts_with("127.");
}

// Returns the HOST:PORT endpoints of the other voting members. The member that sent `list` is left out, because the
// client is already connected to it at `via`. URLs that are unusable from this machine are skipped.
inline std::vector<std::string> other_members(const MemberList& list, Bytes via, bool tls) {
    constexpr std::size_t urls_max = 4; // per member, because each endpoint costs a channel
    const Bytes scheme = tls ? "https://" : "http://";
    // Use advertised loopback URLs only if we reached the cluster through loopback too. A cluster on other machines may
    // still advertise localhost, which is etcd's default.
    const bool is_local = is_loopback(Endpoint::split(via).host);
    std::vector<std::string> endpoints;
    for (const Member& member : list.members) {
        if (member.is_learner || member.id == list.header.member) continue;
        const std::size_t before = endpoints.size();
        for (Bytes url : member.client_urls) {
            if (!url.starts_with(scheme) || endpoints.size() - before == urls_max) continue;
            if (url.ends_with('/')) url.remove_suffix(1);
            const Result<Endpoint> endpoint = Endpoint::parse(url.substr(std::min(scheme.size(), url.size())));
            if (!endpoint || endpoint->host == "0.0.0.0" || endpoint->host == "::") continue;
            if (endpoint->host.find_first_of("[]") != std::string::npos) continue;
            if (is_local || !is_loopback(endpoint->host)) endpoints.push_back(endpoint->text());
        }
    }
    return endpoints;
}

// Returns whether these lists come from two different servers with the same member ID. etcd derives IDs from the peer
// URLs and the cluster token, so unrelated servers with the default configuration all have the same IDs.
inline bool are_twins(const MemberList& a, const MemberList& b) {
    const auto own_urls = [](const MemberList& list) {
        for (const Member& member : list.members)
            if (member.id == list.header.member) return member.client_urls;
        return std::vector<std::string>();
    };
    return a.header.member == b.header.member && own_urls(a) != own_urls(b);
}

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
