// Which maps and tables of a store have objects in this process. None is dropped, gets other indexes, or forgets a type
// of its rows while an object could still write that does not know of it.
// docs/decisions/0030-the-partition-key-places-a-row.md
#pragma once

#include <kvilt/core/erase.hpp>
#include <kvilt/core/event_hook.hpp>
#include <kvilt/core/result.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// Lasts until the last copy is gone: a part of each object that writes rows.
using CollectionUse = std::shared_ptr<const void>;

// Writers need not check anything: what an object does not know of cannot happen while it is there. Thread-safe.
class CollectionsInUse {
public:
    // An object with its copies and the batches that it has changed, or a call that makes all rows have its type.
    struct Use {
        std::string rows{};  // the beginning of the keys of all rows
        std::string value{}; // the shape of the values
        bool converts = false;
    };

    // The one of this store. `node` is what a Store forwards its calls to.
    template <class Node>
    static CollectionsInUse& of(Node& node) {
        static std::mutex creating;
        const std::lock_guard lock(creating);
        std::shared_ptr<void>& one = node.collections_in_use();
        if (one == nullptr) one = std::make_shared<CollectionsInUse>();
        return *static_cast<CollectionsInUse*>(one.get());
    }

    // To hold while the list of collections changes, and for all calls below.
    auto& mutex() noexcept { return mutex_; }

    bool contains(const std::string& rows) const {
        return any([&](const Use& use) { return use.rows == rows; });
    }
    bool contains(const std::string& rows, const std::string& value) const {
        return any([&](const Use& use) { return use.rows == rows && use.value == value; });
    }

    // Errc::locked: rows with another type are converted, or would have to be.
    Result<void> check(const Use& use) const {
        const bool refused = any([&](const Use& other) {
            return other.rows == use.rows && other.value != use.value && (other.converts || use.converts);
        });
        if (!refused) return {};
        return in_use("convert rows", "all rows get the present type, and an object with another one could write");
    }

    // Call check() before.
    CollectionUse add(Use use) {
        erase_where(uses_, [](const auto& one) { return one.expired(); });
        auto added = std::make_shared<const Use>(std::move(use));
        uses_.push_back(added);
        return added;
    }

    static std::unexpected<Error> in_use(const char* operation, const std::string& why) {
        return failure(Errc::locked, operation,
                       why + ": first destroy the other objects of this map or table, and their batches");
    }

private:
    template <class Condition>
    bool any(Condition holds) const {
        return std::any_of(uses_.begin(), uses_.end(), [&](const std::weak_ptr<const Use>& one) {
            const std::shared_ptr<const Use> use = one.lock();
            return use != nullptr && holds(*use);
        });
    }

    detail::HookDeferringMutex<std::mutex> mutex_{};
    std::vector<std::weak_ptr<const Use>> uses_{};
};

} // namespace kvilt::collections
