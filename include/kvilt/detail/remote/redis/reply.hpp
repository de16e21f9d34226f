// Parses Redis replies, using the hiredis protocol reader.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <hiredis/read.h>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

struct Reply {
    enum class Type : std::uint8_t { nil, text, status, error, integer, array };

    Type type = Type::nil;
    std::int64_t integer = 0;
    std::string text{};
    std::vector<Reply> elements{};

    bool is_error() const noexcept { return type == Type::error; }
    // The first word of an error is its type.
    bool is_error(Bytes word) const noexcept {
        return is_error() && text.starts_with(word) && (text.size() == word.size() || text[word.size()] == ' ');
    }
};

// Parses the replies on one connection, reusing the previous reply's memory. Not thread-safe.
//
// Memory use grows with the bytes received, never with a declared size. A reply is rejected as soon as it declares more
// than `text_bytes_max` bytes of strings, `elements_max` elements or `depth_max` levels.
class ReplyReader {
public:
    static constexpr std::size_t default_text_bytes_max = std::size_t{512} << 20; // Redis' proto-max-bulk-len
    // The limit for all arrays of a reply together. The largest reply is a list of up to a million keys.
    static constexpr std::size_t elements_max = 1 << 20;
    static constexpr std::size_t depth_max = 5;              // CLUSTER SLOTS and ROLE nest at most four arrays
    static constexpr std::size_t line_bytes_max = 64 * 1024; // for a status, an error or a number

    explicit ReplyReader(std::size_t text_bytes_max = default_text_bytes_max)
        : reader_(::redisReaderCreateWithFunctions(&functions())), text_bytes_max_(text_bytes_max) {
        if (reader_ == nullptr) detail::throw_bad_alloc();
        reader_->privdata = this;
    }
    ReplyReader(const ReplyReader&) = delete;
    ReplyReader& operator=(const ReplyReader&) = delete;

    const Reply& reply() const noexcept { return reply_; }

    // Buffers received bytes. Returns false if hiredis is in an error state or out of memory.
    bool feed(Bytes bytes) noexcept { return ::redisReaderFeed(reader_.get(), bytes.data(), bytes.size()) == REDIS_OK; }
    // Returns whether reply() now holds a complete reply, or std::nullopt on a protocol error.
    std::optional<bool> next() noexcept {
        void* root = nullptr;
        if (::redisReaderGetReply(reader_.get(), &root) != REDIS_OK) return std::nullopt;
        if (root == nullptr) return may_complete() ? std::optional(false) : std::nullopt;
        text_bytes_ = elements_ = 0;
        return true;
    }
    // Whether any bytes have arrived after the last complete reply.
    bool has_unread_bytes() const noexcept { return reader_->pos != reader_->len; }

    // Releases the memory of a large reply.
    void shrink() noexcept {
        constexpr std::size_t kept_bytes_max = 64 * 1024;
        if (reply_.text.capacity() > kept_bytes_max) reply_.text = std::string();
        if (!reply_.elements.empty()) reply_.elements = std::vector<Reply>();
    }

private:
    struct Free {
        void operator()(redisReader* reader) const noexcept { ::redisReaderFree(reader); }
    };

    // Whether the incomplete item in hiredis's buffer will stay within our size limits. hiredis has no limit of its
    // own, and would keep buffering. The item is either an unterminated line or a bulk string that starts with its
    // length.
    bool may_complete() const noexcept {
        const Bytes item(reader_->buf + reader_->pos, reader_->len - reader_->pos);
        const std::size_t line_end = item.substr(0, line_bytes_max).find("\r\n");
        if (line_end == Bytes::npos) return item.size() < line_bytes_max;
        std::size_t declared = 0;
        return std::from_chars(item.data(), item.data() + line_end, declared).ec == std::errc() &&
               declared <= text_bytes_max_ - text_bytes_;
    }

    static ReplyReader& self(const redisReadTask* task) noexcept { return *static_cast<ReplyReader*>(task->privdata); }

    // Adds the object that hiredis has just read: either the whole reply or the next element of an array. Growing an
    // array moves only its completed elements, which hiredis no longer points to. hiredis is written in C, so no
    // exception may escape; returning null makes it reject the reply.
    static Reply* create(const redisReadTask* task, Reply::Type type, Bytes text = {}) noexcept {
        KVILT_TRY_BLOCK {
            Reply& reply = task->parent == nullptr ? self(task).reply_
                                                   : static_cast<Reply*>(task->parent->obj)->elements.emplace_back();
            reply.type = type;
            reply.integer = 0;
            reply.text.assign(text);
            reply.elements.clear();
            return &reply;
        }
        KVILT_CATCH(...) { return nullptr; }
    }

    static void* create_text(const redisReadTask* task, char* bytes, std::size_t size) noexcept {
        ReplyReader& reader = self(task);
        if (size > reader.text_bytes_max_ - reader.text_bytes_) return nullptr;
        reader.text_bytes_ += size;
        const Reply::Type type = task->type == REDIS_REPLY_ERROR    ? Reply::Type::error
                                 : task->type == REDIS_REPLY_STATUS ? Reply::Type::status
                                                                    : Reply::Type::text;
        return create(task, type, {bytes, size});
    }
    template <class Size> // int before hiredis 1.0
    static void* create_array(const redisReadTask* task, Size size) noexcept {
        ReplyReader& reader = self(task);
        std::size_t depth = 0;
        for (const redisReadTask* outer = task; outer != nullptr; outer = outer->parent) ++depth;
        if (depth > depth_max || static_cast<std::size_t>(size) > elements_max - reader.elements_) return nullptr;
        reader.elements_ += static_cast<std::size_t>(size);
        return create(task, Reply::Type::array);
    }
    static void* create_integer(const redisReadTask* task, long long value) noexcept {
        Reply* const reply = create(task, Reply::Type::integer);
        if (reply != nullptr) reply->integer = value;
        return reply;
    }
    static void* create_nil(const redisReadTask* task) noexcept { return create(task, Reply::Type::nil); }

    template <class Functions>
    static Functions make_functions() noexcept {
        Functions made{};
        made.createString = create_text;
        made.createArray = create_array;
        made.createInteger = create_integer;
        made.createNil = create_nil;
        made.freeObject = [](void*) {}; // all objects are parts of reply_
        // Added in hiredis 1.0. Servers send these types only to clients that ask for them.
        if constexpr (requires { made.createDouble; })
            made.createDouble = [](const redisReadTask*, double, char*, std::size_t) -> void* { return nullptr; };
        if constexpr (requires { made.createBool; })
            made.createBool = [](const redisReadTask*, int) -> void* { return nullptr; };
        return made;
    }
    static redisReplyObjectFunctions& functions() noexcept {
        static redisReplyObjectFunctions table = make_functions<redisReplyObjectFunctions>();
        return table;
    }

    std::unique_ptr<redisReader, Free> reader_;
    const std::size_t text_bytes_max_;
    std::size_t text_bytes_ = 0; // in the current reply
    std::size_t elements_ = 0;   // declared by the current reply
    Reply reply_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
