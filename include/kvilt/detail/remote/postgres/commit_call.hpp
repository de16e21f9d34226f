// Turns the guards and writes of a commit into the arguments of the procedure that applies it: see procedures.hpp.
#pragma once

#include <kvilt/detail/remote/driver/deadlines.hpp>
#include <kvilt/detail/remote/postgres/call.hpp>
#include <kvilt/detail/remote/postgres/gates.hpp>
#include <kvilt/detail/remote/postgres/procedures.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// An unbounded range ends after the longest key.
inline std::string end_of(const Range& range) { return range.to ? *range.to : std::string(key_bytes_max + 1, '\xff'); }

// Identifies one attempt at a commit: see Committer. Without a session, it creates the next one.
struct Attempt {
    std::optional<std::uint64_t> session{};
    std::uint64_t next_session = 0;
    std::uint64_t number = 0;
    Parameter claim{}; // the lock of Statements::keep_claim, which the procedure takes over
};

class CommitCall {
public:
    CommitCall(const Client& client, const Guards& guards, const Mutations& writes) : client_(client) {
        const std::vector<Range> erased = joined(writes);
        const std::vector<Mutation> keys = with_expired_keys(guards, writes);
        Gates gates(client.sql().store());
        for (const Mutation& write : keys) gates.write_key(write.key);
        for (const Range& range : erased) {
            gates.erase_range(range);
            add_range(erased_, range);
        }
        for (const RangeGuard& guard : guards.ranges) {
            gates.read_range(guard.range);
            add_range(guarded_, guard.range);
            std::uint64_t sum = 0; // versions are random, so their sum identifies the rows
            for (const KeyGuard& entry : guard.entries) sum = (sum + entry.version) % version_modulus;
            sums_.add(sum);
        }
        for (const KeyGuard& guard : guards.keys)
            if (guard.wants == KeyGuard::Wants::absence &&
                !std::ranges::binary_search(keys, guard.key, {}, &Mutation::key))
                gates.expect_absent(guard.key);
        gates.end_writes();
        add_keys(guards, keys, gates,
                 guards.keys.empty() && guards.ranges.empty() && erased.empty() && keys.size() == 1);

        const Gates::Lists lists = gates.finish();
        for (const std::uint64_t gate : lists.usual) gates_.add(gate);
        for (const std::uint64_t gate : lists.contended) contended_gates_.add(gate);
        add_deadlines(guards);
    }
    CommitCall(const CommitCall&) = delete;
    CommitCall& operator=(const CommitCall&) = delete;

    // The server drops the connection if a message has 1 GiB.
    Result<void> check_size() const {
        std::size_t bytes = steps_.size();
        for (const Array* one : {&gates_, &contended_gates_, &keys_, &old_values_, &old_numbers_, &new_values_,
                                 &new_deadlines_, &guarded_, &sums_, &erased_, &unexpired_, &expired_})
            bytes += one->bytes().size();
        if (bytes <= commit_bytes_max) return {};
        return failure(Errc::invalid_argument, "commit",
                       "it has " + std::to_string(bytes) + " bytes, but remote::Postgres allows at most " +
                           std::to_string(commit_bytes_max) + ": split the batch or transaction");
    }

    // The result points into this object.
    Statement statement(const Attempt& attempt, const Parameter& lock_ms) const {
        const Statements& sql = client_.sql();
        return Statement(attempt.claim.size() != 0 ? sql.apply_claimed : sql.apply, sql.store(), lock_ms,
                         client_.step_ms(), attempt.session ? *attempt.session : Parameter(), attempt.next_session,
                         attempt.number, mix(attempt.next_session, attempt.number) % version_modulus, gates_.bytes(),
                         steps_, keys_.bytes(), old_values_.bytes(), old_numbers_.bytes(), new_values_.bytes(),
                         new_deadlines_.bytes(), guarded_.or_null(), sums_.or_null(), erased_.or_null(),
                         unexpired_.or_null(), expired_.or_null(), valid_until_, contended_gates_.or_null(),
                         attempt.claim);
    }

private:
    // Joins the erased ranges that only written keys separate, so that they need one tombstone.
    static std::vector<Range> joined(const Mutations& writes) {
        std::vector<Range> ranges;
        for (const Range& range : writes.erased_ranges)
            if (!ranges.empty() && ranges.back().to && *ranges.back().to + '\0' == range.from &&
                std::ranges::binary_search(writes.keys, Bytes(*ranges.back().to), {}, &Mutation::key))
                ranges.back().to = range.to;
            else
                ranges.push_back(range);
        return ranges;
    }

    // Erasing a key that has been read as expired makes the commit wait for those that have read it in time.
    static std::vector<Mutation> with_expired_keys(const Guards& guards, const Mutations& writes) {
        std::vector<Mutation> keys = writes.keys;
        for (const KeyGuard& guard : guards.keys)
            if (guards.expired.contains(guard.deadline) && (keys.empty() || keys.back().key != guard.key) &&
                !std::ranges::binary_search(writes.keys, guard.key, {}, &Mutation::key))
                keys.push_back({guard.key});
        if (keys.size() != writes.keys.size()) std::ranges::sort(keys, {}, &Mutation::key);
        return keys;
    }

    static void add_range(Array& bounds, const Range& range) {
        bounds.add(range.from);
        bounds.add(end_of(range));
    }

    void add_keys(const Guards& guards, const std::vector<Mutation>& writes, Gates& gates, bool is_alone) {
        auto guard = guards.keys.begin();
        for (const Mutation& write : writes) {
            const KeyGuard* own = nullptr;
            for (; guard != guards.keys.end() && guard->key <= write.key; ++guard) {
                if (own != nullptr) add_check(*own, gates);
                own = guard->key == write.key ? &*guard : nullptr;
                if (own == nullptr) add_check(*guard, gates);
            }
            if (own != nullptr)
                add_guarded(*own, write);
            else
                add(write.value ? KeyStep::put
                    : is_alone  ? KeyStep::erase
                                : KeyStep::erase_and_lock,
                    {write.key}, write);
        }
        for (; guard != guards.keys.end(); ++guard) add_check(*guard, gates);
    }

    void add_check(const KeyGuard& guard, Gates& gates) {
        const bool is_absent = guard.wants == KeyGuard::Wants::absence;
        if (gates.read_key(guard.key, is_absent))
            return add(is_absent ? KeyStep::check_absent : KeyStep::check_same, guard);
        if (is_absent) return add_guarded(guard, {guard.key});
        add(KeyStep::check_same_and_lock, guard);
    }

    // The row lock of an absent key is a row that the commit inserts and deletes.
    void add_guarded(const KeyGuard& guard, const Mutation& write) {
        if (guard.wants != KeyGuard::Wants::absence)
            return add(write.value ? KeyStep::put_if_same : KeyStep::erase_if_same, guard, write);
        add(KeyStep::put_if_absent, guard, write);
        if (!write.value) add(KeyStep::erase, guard);
    }

    void add(KeyStep step, const KeyGuard& guard, const Mutation& write = {}) {
        static_assert(static_cast<std::int64_t>(no_deadline) == -1);
        KVILT_ASSERT(guard.key != header_key);
        const bool by_value = guard.wants == KeyGuard::Wants::value;
        steps_.push_back(static_cast<char>(step));
        keys_.add(guard.key);
        old_values_.add(by_value ? guard.value : Parameter());
        old_numbers_.add(by_value ? guard.deadline : guard.version);
        new_values_.add(write.value.value_or(Bytes()));
        new_deadlines_.add(write.value && write.deadline != no_deadline ? write.deadline : Parameter());
    }

    // The ID of a marker is the complement of its deadline.
    void add_deadlines(const Guards& guards) {
        constexpr Deadline exact_in_double = Deadline{1} << 53;
        for (const Deadline deadline : guards.expired) expired_.add(~deadline);
        for (const Deadline deadline : deadlines_in(guards)) {
            if (guards.expired.contains(deadline)) continue;
            unexpired_.add(~deadline);
            if (valid_until_.size() == 0 && client_.clock.follows_server())
                valid_until_ = std::min(deadline, exact_in_double);
        }
    }

    const Client& client_;
    Array gates_{Array::int8};
    Array contended_gates_{Array::int8};
    std::string steps_{}; // this and the next five have one element for each KeyStep
    Array keys_{Array::bytea};
    Array old_values_{Array::bytea};
    Array old_numbers_{Array::int8};
    Array new_values_{Array::bytea};
    Array new_deadlines_{Array::int8};
    Array guarded_{Array::bytea}; // the start and the end of each range
    Array sums_{Array::int8};
    Array erased_{Array::bytea};
    Array unexpired_{Array::int8};
    Array expired_{Array::int8};
    Parameter valid_until_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
