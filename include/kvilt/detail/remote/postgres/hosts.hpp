// Splits a connection URI into the settings for each of its hosts.
//
// libpq can try several hosts by itself, but without blocking it waits for a silent host forever, and it always starts
// with the first.
//
// No error quotes the URI or a part of it that may be a misplaced piece of the password.
#pragma once

#include <kvilt/detail/remote/postgres/connection.hpp>
#include <kvilt/remote/postgres_options.hpp>

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

class Hosts {
public:
    static Result<Hosts> parse(const Options& options) {
        const Bytes uri = options.uri;
        if (uri.contains('\0') || has_stray_at_sign(uri)) return malformed();
        const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption*)> parsed(
            PQconninfoParse(options.uri.c_str(), nullptr), &PQconninfoFree);
        if (parsed == nullptr) return malformed();
        // The keepalives notice a dead machine after about ten seconds.
        Settings common{{"fallback_application_name", "kvilt"},
                        {"keepalives_idle", "5"},
                        {"keepalives_interval", "2"},
                        {"keepalives_count", "3"},
                        {"tcp_user_timeout", "11000"}};
        for (const PQconninfoOption* one = parsed.get(); one->keyword != nullptr; ++one) {
            if (one->val == nullptr) continue;
            if (hides_password(one->keyword, one->val)) return malformed();
            common[one->keyword] = one->val;
        }
        if (!options.credentials.user.empty()) common["user"] = options.credentials.user;
        if (!options.credentials.password.empty()) common["password"] = options.credentials.password;
        if (common["port"].find_first_not_of("0123456789,") != std::string::npos) return malformed();

        // libpq may find several hosts in the environment.
        if (common["host"].empty() && common["hostaddr"].empty() && !options.read_only)
            common.try_emplace("target_session_attrs", "primary");

        Hosts hosts;
        const std::size_t count = std::max(split(common["host"]).size(), split(common["hostaddr"]).size());
        hosts.settings_.assign(count, common);
        for (const char* keyword : {"host", "hostaddr", "port"}) {
            const std::vector<std::string> values = split(common[keyword]);
            if (values.size() != 1 && values.size() != count) return malformed();
            for (std::size_t n = 0; n < count; ++n) hosts.settings_[n][keyword] = values[n % values.size()];
        }
        return hosts;
    }

    std::size_t size() const noexcept { return settings_.size(); }

    std::unique_ptr<Connection> start_connecting(std::size_t host) const {
        std::vector<const char*> keywords;
        std::vector<const char*> values;
        for (const auto& [keyword, value] : settings_[host]) { // libpq ignores empty values
            keywords.push_back(keyword.c_str());
            values.push_back(value.c_str());
        }
        keywords.push_back(nullptr);
        values.push_back(nullptr);
        return std::make_unique<Connection>(keywords.data(), values.data());
    }

private:
    using Settings = std::map<std::string, std::string>;

    // If a password contains @ or /, libpq takes the rest of it for a host or a database, and quotes it in errors.
    static bool has_stray_at_sign(Bytes uri) {
        if (!uri.starts_with("postgresql://") && !uri.starts_with("postgres://")) return false;
        uri.remove_prefix(uri.find("//") + 2);
        const std::size_t end_of_user = uri.find_first_of("@/");
        return end_of_user != Bytes::npos && uri.substr(end_of_user + 1).contains('@');
    }

    // After an empty value or a wrong separator, libpq takes the password for a part of the previous setting.
    static bool hides_password(Bytes keyword, Bytes value) {
        if (keyword.ends_with("password")) return false;
        return value.contains("password=") || value.contains("Password=") ||
               (value.contains("://") && value.contains('@'));
    }

    static std::vector<std::string> split(Bytes list) {
        std::vector<std::string> items(1);
        for (const char c : list) c == ',' ? void(items.emplace_back()) : items.back().push_back(c);
        return items;
    }

    static std::unexpected<Error> malformed() {
        return failure(
            Errc::invalid_option, "open store",
            "the URI must have the form postgresql://user:password@host:5432,host2:5432/database?name=value, "
            "with parameters that libpq knows. Percent-encode any @, / and % in its parts, or pass the "
            "password in .credentials");
    }

    std::vector<Settings> settings_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
