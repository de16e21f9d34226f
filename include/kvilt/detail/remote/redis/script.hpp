// Lua scripts, each of which the server runs atomically.
#pragma once

#include <kvilt/detail/remote/redis/client.hpp>

#include <openssl/sha.h>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

class Script {
public:
    Script(Bytes text, ReplyType reply_type, Request::Kind kind = Request::Kind::write)
        : text_(text), reply_type_(reply_type), kind_(kind) {
        unsigned char digest[SHA_DIGEST_LENGTH];
        ::SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest);
        for (const unsigned char byte : digest) {
            hash_.push_back("0123456789abcdef"[byte >> 4]);
            hash_.push_back("0123456789abcdef"[byte & 15]);
        }
    }

    // All keys must be in one slot. Tries EVALSHA first, and sends the full script only if the server has not cached
    // it.
    Result<Lease> run(Client& client, const char* operation, Bytes prefix, std::span<const Bytes> keys,
                      std::span<const Bytes> arguments) const {
        for (const bool whole : {false, true}) {
            Request request{.reply_type = reply_type_, .kind = kind_, .names_a_script = true};
            CommandWriter writer(request.text, 3 + keys.size() + arguments.size());
            writer.add(whole ? "EVAL" : "EVALSHA").add(whole ? text_ : Bytes(hash_)).add(keys.size());
            for (const Bytes key : keys) request.slot = writer.add_key(prefix, key);
            for (const Bytes argument : arguments) writer.add(argument);
            KVILT_TRY_ASSIGN(answer, client.call(operation, request));
            if (!answer->reply().is_error("NOSCRIPT")) return answer;
        }
        return failure(Errc::io, operation, "the server does not run scripts");
    }

private:
    Bytes text_;
    ReplyType reply_type_;
    Request::Kind kind_;
    std::string hash_{};
};

// Arguments: "+" and the expected value, or "-" and an empty string if the key must be absent; the new value in the
// same form; then any SET options. Returns whether it wrote.
inline const Script& compare_and_set_script() {
    static const Script script("if redis.call('GET', KEYS[1]) ~= (ARGV[1] == '+' and ARGV[2]) then return 0 end "
                               "if ARGV[3] == '+' then redis.call('SET', KEYS[1], ARGV[4], unpack(ARGV, 5)) "
                               "else redis.call('DEL', KEYS[1]) end return 1",
                               ReplyType::flag);
    return script;
}

// Arguments: the value, then any SET options. Writes unless the current value starts with a different four-byte schema
// tag. Returns whether it wrote.
inline const Script& put_over_same_tag_script() {
    static const Script script("local tag = redis.call('GETRANGE', KEYS[1], 0, 3) "
                               "if tag ~= '' and tag ~= string.sub(ARGV[1], 1, 4) then return 0 end "
                               "redis.call('SET', KEYS[1], unpack(ARGV)) return 1",
                               ReplyType::flag);
    return script;
}

// Four arguments per key: "+" and the value, or "-" and an empty string to erase; then a SET option and its argument,
// or two empty strings. Redis does not roll back scripts, so if any command after the first fails (because an ACL
// allows SET but not DEL, say), the error starts with PARTIAL.
inline const Script& batch_script() {
    static const Script script("for n = 1, #KEYS do local a = 4 * n - 3 "
                               "local call = n == 1 and redis.call or redis.pcall local r "
                               "if ARGV[a] == '-' then r = call('DEL', KEYS[n]) "
                               "elseif ARGV[a + 2] == '' then r = call('SET', KEYS[n], ARGV[a + 1]) "
                               "else r = call('SET', KEYS[n], ARGV[a + 1], ARGV[a + 2], ARGV[a + 3]) end "
                               "if type(r) == 'table' and r.err then "
                               "return redis.error_reply('PARTIAL a part of the batch is written: ' .. r.err) end "
                               "end return 1",
                               ReplyType::one);
    return script;
}

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
