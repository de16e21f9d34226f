// Lists the keys of a store, so that it can be copied.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/remote/redis/script.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// Finds every key that exists throughout the listing, even if its slot migrates in the meantime.
class KeyList {
public:
    KeyList(Client& client, Bytes prefix) : client_(client), prefix_(prefix) {}

    // Calls visit(Bytes key) until it returns Visit::stop.
    template <class Visitor>
    Result<void> for_each(Visitor& visit) const {
        constexpr std::size_t slots_at_once = 32;
        if (!client_.cluster().has_slots()) return scan(visit);
        const std::vector<std::string> names = names_in_slots();
        for (std::size_t slot = 0; slot < slot_count; slot += slots_at_once) {
            KVILT_TRY_ASSIGN(keys, list(slot, slot + slots_at_once, names));
            if (visit_all(keys, visit) == Visit::stop) return {};
        }
        return {};
    }

private:
    using Keys = std::vector<std::string>;
    static constexpr std::size_t keys_max = 1'000'000; // per slot

    // Returns one key name for each slot, for routing commands. Nothing is written to these keys.
    std::vector<std::string> names_in_slots() const {
        std::vector<std::string> names(slot_count);
        for (std::size_t found = 0, n = 0; found < slot_count; ++n) {
            std::string name(prefix_);
            name.append("{").append(std::to_string(n)).append("}");
            std::string& place = names[slot_of(name)];
            if (!place.empty()) continue;
            place = std::move(name);
            ++found;
        }
        return names;
    }

    // Asks each server for its keys in a slot, and immediately afterwards checks that it still owns the slot.
    Result<Keys> list(std::size_t begin, std::size_t end, const std::vector<std::string>& names) const {
        std::vector<Request> requests;
        for (std::size_t slot = begin; slot < end; ++slot) {
            requests.push_back(keys_in(slot));
            CommandWriter(requests.emplace_back(Request{.reply_type = ReplyType::flag, .slot = slot}).text, 2)
                .add("EXISTS")
                .add(names[slot]);
        }
        Keys keys;
        Keys found;
        bool complete = false;
        const auto use = [&](std::size_t n, const Reply* reply) -> Result<void> {
            const std::size_t slot = begin + n / 2;
            if (n % 2 == 0) {
                found.clear();
                complete = reply != nullptr && !reply->is_error();
                return complete ? take(*reply, found) : Result<void>();
            }
            if (!complete || reply == nullptr || reply->is_error()) KVILT_TRY(list_moving(slot, names[slot], found));
            for (std::string& key : found) keys.push_back(std::move(key));
            return {};
        };
        KVILT_TRY(client_.call_many(requests, use));
        return keys;
    }

    // Lists the keys of a slot that is being migrated. Keys move only from the old server to the new one, so asking the
    // old server first ensures that none is missed. The second request includes a key name, so that it is redirected to
    // the new server.
    Result<void> list_moving(std::size_t slot, Bytes name, Keys& keys) const {
        static const Script script("return redis.call('CLUSTER', 'GETKEYSINSLOT', ARGV[1], ARGV[2])", ReplyType::names,
                                   Request::Kind::read);
        keys.clear();
        KVILT_TRY_ASSIGN(old_server, client_.call("list keys", keys_in(slot)));
        KVILT_TRY(take(old_server->reply(), keys));
        const std::string numbers[] = {std::to_string(slot), std::to_string(keys_max)};
        const Bytes arguments[] = {numbers[0], numbers[1]};
        KVILT_TRY_ASSIGN(new_server, script.run(client_, "list keys", "", {&name, 1}, arguments));
        return take(new_server->reply(), keys);
    }

    static Request keys_in(std::size_t slot) {
        Request request{.reply_type = ReplyType::names, .slot = slot};
        CommandWriter(request.text, 4).add("CLUSTER").add("GETKEYSINSLOT").add(slot).add(keys_max);
        return request;
    }

    Result<void> take(const Reply& names, Keys& keys) const {
        if (names.elements.size() >= keys_max)
            return failure(Errc::full, "list keys", "more than a million keys have the same hash slot");
        for (const Reply& name : names.elements)
            if (auto key = key_of(prefix_, name.text)) keys.push_back(std::move(*key));
        return {};
    }

    template <class Visitor>
    static Visit visit_all(const Keys& keys, Visitor& visit) {
        for (const std::string& key : keys)
            if (visit(Bytes(key)) == Visit::stop) return Visit::stop;
        return Visit::more;
    }

    // A standalone server has no slots, so it is listed with SCAN. A cursor is valid only in the process that has
    // returned it, and would skip keys after a restart or failover, so all pages come from one connection.
    template <class Visitor>
    Result<void> scan(Visitor& visit) const {
        std::string pattern;
        for (const char byte : prefix_) pattern.append({'\\', byte});
        pattern.push_back('*');
        std::string cursor = "0";
        Lease connection;
        do {
            Request request{.reply_type = ReplyType::page_of_scan};
            CommandWriter(request.text, 6).add("SCAN").add(cursor).add("MATCH").add(pattern).add("COUNT").add(1000);
            if (!connection) {
                KVILT_TRY_ASSIGN(answer, client_.call("list keys", request));
                connection = std::move(answer);
            } else if (connection->exchange(request.text, TimeLimit(client_.request_timeout())) != Delivery::answered ||
                       !has_type(connection->reply(), request.reply_type)) {
                connection->abandon();
                return failure(Errc::unavailable, "list keys", "the server failed during the listing: try again");
            }
            Keys keys;
            cursor = connection->reply().elements[0].text;
            KVILT_TRY(take(connection->reply().elements[1], keys));
            if (visit_all(keys, visit) == Visit::stop) return {};
        } while (cursor != "0");
        return {};
    }

    Client& client_;
    Bytes prefix_;
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
