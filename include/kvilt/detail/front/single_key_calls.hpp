// The calls for one key that stores have in common which forward them to a backend without any more ado.
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/front/snapshot.hpp>

#include <optional>
#include <string>

namespace kvilt::detail {

// A base of the store S. The calls do what those of kvilt::Store do. kvilt::Store has its own, because they are on the
// hot path of a store in memory.
template <class S>
class SingleKeyCalls {
public:
    template <class Key, class Value, class S_ = S>
    [[nodiscard]] typename S_::PutResult put(const Key& key, const Value& value,
                                             const typename S_::PutOptions& options = {}) {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        return backend().write(bytes, Bytes(ValueBytes<Value>(value)), Always(), options);
    }

    // Erasing an absent key succeeds.
    template <class Key, class S_ = S>
    [[nodiscard]] typename S_::PutResult erase(const Key& key, const typename S_::EraseOptions& options = {}) {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        return backend().write(bytes, std::nullopt, Always(), options);
    }

    // Writes `value` if `key` is absent. Returns whether it wrote.
    template <class Key, class Value, class S_ = S>
    [[nodiscard]] Answer<bool> put_if_absent(const Key& key, const Value& value,
                                             const typename S_::PutOptions& options = {})
        requires(!S_::template has<Capability::replicated>)
    {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        return backend().write(bytes, Bytes(ValueBytes<Value>(value)), Equals(), options);
    }

    // Writes `desired` if the present value has the same bytes as `expected`. Returns whether it wrote.
    template <class Key, class Expected, class Value, class S_ = S>
    [[nodiscard]] Answer<bool> compare_and_set(const Key& key, const Expected& expected, const Value& desired,
                                               const typename S_::PutOptions& options = {})
        requires(!S_::template has<Capability::replicated>)
    {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        return compare_encodings(expected, [&](Bytes present) {
            return backend().write(bytes, Bytes(ValueBytes<Value>(desired)), Equals{present}, options);
        });
    }

    // Returns the value, or an empty optional if the key is absent. Errc::incompatible: it was put as another type.
    template <class Value = std::string, class Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key) const {
        const KeyView bytes(key);
        KVILT_TRY(check_key(bytes));
        return read_value<Value>(backend(), bytes, {});
    }

protected:
    // Errc: closed; invalid_argument: the key belongs to a map.
    Result<void> check_key(Bytes key) const {
        KVILT_TRY(BackendAccess::check(static_cast<const S&>(*this)));
        return check_no_row_key(key);
    }

private:
    auto& backend() { return BackendAccess::backend(static_cast<S&>(*this)); }
    const auto& backend() const { return BackendAccess::backend(static_cast<const S&>(*this)); }
};

} // namespace kvilt::detail
