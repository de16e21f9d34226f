// Several writes that Redis commits together.
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/detail/remote/redis/expiry.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::remote {

// Redis keeps the keys with one hash tag on one server, so it can commit them together. All keys of this batch begin
// with the tag in braces:
//
//     kvilt::remote::TaggedBatch batch("ann");
//     batch.put(".cart", "3 apples"); // the key {ann}.cart
//     batch.erase(".old_cart");
//     sessions.apply(batch).value();
//
// Owns copies of its keys and values. If it writes a key several times the last write wins. For one thread at a time.
class TaggedBatch {
public:
    explicit TaggedBatch(std::string tag) : tag_(std::move(tag)) {}

    template <class Value>
    void put(KeyView key, const Value& value, const ExpiringWriteOptions& options = {}) {
        redis::Expiry expiry(options);
        const bool erases = expiry.passed();
        const ValueBytes<Value> bytes(value);
        writes_.push_back({name_of(key), std::string(erases ? Bytes() : bytes), erases,
                           erases ? redis::Expiry() : std::move(expiry)});
    }
    void erase(KeyView key) { writes_.push_back({name_of(key), {}, true, {}}); }
    void clear() noexcept { writes_.clear(); }

    std::size_t count() const noexcept { return writes_.size(); }
    bool empty() const noexcept { return writes_.empty(); }

    // For the store.
    struct Write {
        std::string key{};
        std::string value{};
        bool erases = false;
        redis::Expiry expiry{};
    };
    const std::string& tag() const noexcept { return tag_; }
    const std::vector<Write>& writes() const noexcept { return writes_; }
    static Result<void> check_rows(const void*) { return {}; } // no row of a map begins with a brace

private:
    std::string name_of(Bytes key) const { return std::string("{").append(tag_).append("}").append(key); }

    std::string tag_;
    std::vector<Write> writes_{};
};

} // namespace kvilt::remote
