// The atomic writes of a ring with leaders: batches, conditional writes and range erasure.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/backend/work_timer.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/ring/commit/leader_reads.hpp>
#include <kvilt/detail/ring/commit/partition_scope.hpp>
#include <kvilt/detail/ring/protocol/key_context.hpp>
#include <kvilt/detail/ring/protocol/metadata_levels.hpp>
#include <kvilt/detail/txn/transaction_backend.hpp>
#include <kvilt/ring/request_options.hpp>

#include <algorithm>
#include <optional>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A view of the cluster, with the same thread safety.
template <class Ring>
class RingCommits {
public:
    explicit RingCommits(Cluster<Ring>& cluster) noexcept : cluster_(cluster) {}

    // Writes the batch if the condition holds, or unconditionally if it is null.
    Result<bool> commit(const Batch& batch, const AllEqual* condition, const RingWriteOptions& options,
                        StoreCall call = StoreCall::batch) const {
        KVILT_TRY(check(batch, options));
        if (batch.empty() && condition == nullptr) return unwritten(true, options);
        PartitionScope<Ring> scope = scope_of(batch);
        std::optional<CommitCondition> encoded;
        if (condition != nullptr) {
            for (const ExpectedValue& one : condition->values) scope.add(one.key);
            encoded.emplace(*condition);
        }
        KVILT_TRY_ASSIGN(key, scope.key());
        for (;;) {
            Commit commit{.condition = encoded ? encoded->bytes() : Bytes(), .call = call};
            KVILT_TRY(send(key, batch, commit, options));
            if (commit.verdict == Verdict::committed) return true;
            KVILT_TRY_ASSIGN(is_confirmed, LeaderReads<Ring>(cluster_).confirm(key, commit.judged_at));
            if (is_confirmed) return unwritten(false, options);
        }
    }

    // Without a `deadline`, the key keeps its own. The followers need to know which that is, so it is read first, and
    // becomes part of the condition.
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> value, const Equals& expected,
                                 std::optional<Deadline> deadline, const RingWriteOptions& options,
                                 Batch&& checked) const {
        KVILT_TRY(check_sizes(key.size(), value.value_or(Bytes()).size()));
        KVILT_TRY(check(checked, options));
        const ExpectedValue values[] = {{key, expected.value}};
        for (;; checked.clear_records()) {
            detail::Comparison found{expected.value};
            if (expected.value && cluster_.ttl_state().in_use()) {
                KVILT_TRY(found.read(cluster_, key));
                if (!found.equal) return unwritten(false, options);
            }
            const DeadlineStamp stamp(deadline.value_or(found.deadline));
            checked.add(
                {.key = key,
                 .cell = value ? Cell{.stamp = stamp.bytes(), .value = *value} : Cell{.kind = RecordKind::tombstone}});
            const AllEqual condition{values, found.deadline};
            KVILT_TRY_ASSIGN(written, commit(checked, &condition, options, StoreCall::compare_and_set));
            if (written || !expected.value || !cluster_.ttl_state().in_use()) return written;
        }
    }

    static PartitionScope<Ring> scope_of(const Batch& batch) {
        PartitionScope<Ring> scope;
        if constexpr (!Ring::commits_any_keys)
            batch.for_each([&](const LogRecord& record) { scope.add(record.key()); });
        return scope;
    }

    Result<void> check(const Batch& batch, const RingWriteOptions& options) const {
        KVILT_TRY(batch.check());
        KVILT_TRY(batch.check_schemas());
        KVILT_TRY(Cluster<Ring>::Engine::check_sync({.sync = options.sync}));
        KVILT_TRY(Ring::Replication::write_plan(options.level, cluster_.options().replication));
        if (!options.context.empty()) return unchecked_context();
        if (!Ring::commits_any_keys && batch.erases_ranges())
            return failure(Errc::invalid_argument, "commit",
                           "a partitioned ring cannot erase a range of keys atomically: erase the keys one by one");
        return {};
    }

    // Sends the batch to the leader of `key`. Unless that fails, `commit` then has the verdict.
    Result<void> send(Bytes key, const Batch& batch, Commit& commit, const RingWriteOptions& options) const {
        commit.records = batch.bytes();
        WriteRequest request{.key = key, .level = options.level, .sync = options.sync, .commit = &commit};
        bool changes_catalogue = false;
        batch.for_each([&](const LogRecord& record) {
            request.deadline = std::min(request.deadline, DeadlineStamp::read(record.cell()));
            changes_catalogue = changes_catalogue || is_definition_key(record.key());
        });
        if (changes_catalogue) protect_catalogue(request);
        detail::LeanVector<std::weak_ptr<const detail::SchemaCheck>> schema_checks;
        for (const auto& schema_check : batch.schema_checks()) schema_checks.push_back(schema_check);
        request.schema_checks = {schema_checks.begin(), schema_checks.size()};
        const Result<WriteSummary> sent = cluster_.replicate(request, cluster_.front());
        if (!sent) return std::unexpected(sent.error());
        return {};
    }

private:
    // Id sequences are in the catalogue too, but they change with the rows.
    static bool is_definition_key(Bytes key) noexcept {
        return is_row_key(key) && is_in_catalogue(key) && !key.starts_with(sequence_key_prefix);
    }

    // A failover must not lose an entry, and neither must a power loss that other groups survive with its rows.
    void protect_catalogue(WriteRequest& request) const {
        if (request.level == ConsistencyLevel::standard && !Ring::Replication::provides.has(Capability::linearizable))
            request.level = MetadataLevels::of<Ring>(false, cluster_.options().replication).write;
        request.sync = request.sync || (Ring::P::durable && !Ring::commits_any_keys);
    }

    Result<bool> unwritten(bool result, const RingWriteOptions& options) const {
        if (options.sync) KVILT_TRY(cluster_.sync());
        return result;
    }

    Cluster<Ring>& cluster_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
