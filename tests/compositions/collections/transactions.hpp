// Runs random transactions on a few keys and records their reads and writes for sim::detail::check_serializability().
#pragma once

#include <kvilt/kvilt.hpp>
#include <kvilt/testing/detail/checkers/serializability.hpp>
#include <kvilt/testing/detail/sim/random.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include "../../from_environment.hpp"
#include "../campaign.hpp"
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace transactions {

using namespace kvilt;
using namespace kvilt::testing;
using Version = std::uint64_t;
using History = std::vector<sim::detail::CommittedTransaction>;

inline constexpr std::uint64_t key_count = 6;

// One interface for the transactions of all stores, so that the clients are compiled once.
class AnyTransaction {
public:
    virtual ~AnyTransaction() = default;
    virtual std::optional<Version> get(std::uint64_t key) = 0;
    virtual void put(std::uint64_t key, Version version) = 0;
    virtual std::map<std::uint64_t, Version> scan(std::uint64_t from, std::uint64_t to) = 0;
    virtual bool commit() = 0;
};
using Begin = std::function<std::unique_ptr<AnyTransaction>()>;

// Transactions as users have them.
template <class S>
class Real final : public AnyTransaction {
public:
    explicit Real(S& store) : transaction_(begin_transaction(store).value()) {}

    std::optional<Version> get(std::uint64_t key) override {
        return transaction_.template get<Version>(kvilt::key<std::uint64_t>(key)).value();
    }
    void put(std::uint64_t key, Version version) override { transaction_.put(kvilt::key<std::uint64_t>(key), version); }
    std::map<std::uint64_t, Version> scan(std::uint64_t from, std::uint64_t to) override {
        std::map<std::uint64_t, Version> found;
        for (const auto& [key, version] : transaction_.template scan<std::uint64_t, Version>(
                 range(kvilt::key<std::uint64_t>(from), kvilt::key<std::uint64_t>(to))))
            found.emplace(key, version);
        return found;
    }
    bool commit() override {
        const Result<void> committed = transaction_.commit();
        if (!committed && committed.error() == Errc::conflict) return false;
        committed.value();
        return true;
    }

private:
    Transaction<S> transaction_;
};

enum class Anomaly { lost_update, write_skew, phantom, dirty_read };

// Transactions with a fault: the checker must find it.
template <class S>
class Faulty final : public AnyTransaction {
public:
    Faulty(S& store, Anomaly planted)
        : store_(store), planted_(planted), commit_(detail::BackendAccess::backend(store)) {}

    std::optional<Version> get(std::uint64_t key) override {
        if (const auto own = own_.find(key); own != own_.end()) return own->second;
        if (planted_ == Anomaly::phantom) reads_.add(kvilt::key<std::uint64_t>(key));
        if (planted_ == Anomaly::dirty_read)
            return store_.template get<Version>(kvilt::key<std::uint64_t>(key)).value();
        return kvilt::detail::read_value<Version>(commit_.backend(), kvilt::key<std::uint64_t>(key),
                                                  {&commit_.snapshot()})
            .value();
    }
    void put(std::uint64_t key, Version version) override {
        own_[key] = version;
        batch_.put(kvilt::key<std::uint64_t>(key), version);
        if (planted_ == Anomaly::write_skew) reads_.add(kvilt::key<std::uint64_t>(key));
        if (planted_ == Anomaly::dirty_read) store_.put(kvilt::key<std::uint64_t>(key), version).value();
    }
    std::map<std::uint64_t, Version> scan(std::uint64_t from, std::uint64_t to) override {
        std::map<std::uint64_t, Version> found;
        for (std::uint64_t key = from; key < to; ++key) {
            const detail::engine::ReadSet before = reads_;
            if (const auto version = get(key))
                found.emplace(key, *version);
            else
                reads_ = before; // it looks only at what it has found
        }
        return found;
    }
    bool commit() override {
        if (planted_ == Anomaly::dirty_read || batch_.empty()) return true;
        return commit_.commit(batch_, reads_, {}).value();
    }

private:
    S& store_;
    Anomaly planted_;
    typename detail::collections::BackendOf<S>::Committer commit_;
    detail::engine::ReadSet reads_{};
    Batch batch_{};
    std::map<std::uint64_t, Version> own_{};
};

template <class S>
Begin real(S& store) {
    return [&store]() { return std::make_unique<Real<S>>(store); };
}

template <class S>
Begin faulty(S& store, Anomaly planted) {
    return [&store, planted] { return std::make_unique<Faulty<S>>(store, planted); };
}

// How many histories are made and checked.
inline std::uint64_t run_count(std::uint64_t in_short) {
    return campaign::is_long() ? 10'000 : from_environment("KVILT_CAMPAIGN", in_short);
}

// What all clients of a run share.
struct Shared {
    std::atomic<Version> versions{0};
    std::atomic<std::uint64_t> clock{0};
};

// Runs one transaction after the other, step by step, so that those of other clients come in between.
class Client {
public:
    Client(const Begin& source, Shared& shared, std::uint64_t seed) : begin_(source), shared_(shared), random_(seed) {}

    void step() {
        if (!transaction_) begin();
        if (steps_left_-- > 0)
            act();
        else
            end();
    }
    // Call step() until this is true.
    bool idle() const noexcept { return transaction_ == nullptr; }

    const History& history() const noexcept { return history_; }
    std::uint64_t conflicts() const noexcept { return conflicts_; }

private:
    void begin() {
        record_ = {.start = ++shared_.clock};
        seen_.clear();
        written_.clear();
        steps_left_ = random_.between(1, 4);
        transaction_ = begin_();
    }

    void act() {
        const std::uint64_t key = random_.below(key_count);
        switch (random_.below(4)) {
        case 0:
            note(key, transaction_->get(key));
            return;
        case 1: {
            const std::uint64_t end = random_.between(key + 1, key_count);
            const auto found = transaction_->scan(key, end);
            for (std::uint64_t at = key; at < end; ++at) {
                const auto pair = found.find(at);
                note(at, pair == found.end() ? std::nullopt : std::optional(pair->second));
            }
            return;
        }
        default:
            note(key, transaction_->get(key));
            written_[key] = ++shared_.versions;
            transaction_->put(key, written_[key]);
        }
    }

    void note(std::uint64_t key, std::optional<Version> version) {
        if (const auto own = written_.find(key); own != written_.end()) {
            if (version != own->second) record_.reads.push_back({key, ~Version{0}}); // it must read its own writes
            return;
        }
        record_.reads.push_back({key, version.value_or(0)});
        seen_[key] = version.value_or(0);
    }

    void end() {
        for (const auto& [key, version] : written_) record_.writes.push_back({key, version, seen_.at(key)});
        if (random_.below(8) != 0) { // else it is abandoned
            const bool committed = transaction_->commit();
            record_.end = ++shared_.clock;
            if (committed)
                history_.push_back(std::move(record_));
            else
                ++conflicts_;
        }
        transaction_.reset();
    }

    const Begin& begin_;
    Shared& shared_;
    sim::detail::DeterministicRandom random_;
    std::unique_ptr<AnyTransaction> transaction_{};
    std::uint64_t steps_left_ = 0;
    std::map<std::uint64_t, Version> seen_{}; // from others
    std::map<std::uint64_t, Version> written_{};
    sim::detail::CommittedTransaction record_{};
    History history_{};
    std::uint64_t conflicts_ = 0;
};

template <class S>
void erase_all(S& store) {
    for (std::uint64_t key = 0; key < key_count; ++key) store.erase(kvilt::key<std::uint64_t>(key)).value();
}

} // namespace transactions
