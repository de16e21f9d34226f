// Conformance tests: each option of each write takes effect or is refused, even if the call has nothing to write.
#pragma once

#include "collections.hpp"

namespace conformance {

// Makes one call with {.sync = true}.
using SyncedCall = std::function<kvilt::Result<void>()>;
using CheckSyncedCall = std::function<void(const char* name, const SyncedCall&)>;

#define KVILT_CHECK_SYNCED(...)                                                                                        \
    check(#__VA_ARGS__, [&]() -> kvilt::Result<void> {                                                                 \
        KVILT_TRY(__VA_ARGS__);                                                                                        \
        return {};                                                                                                     \
    })

// The lists below name each write call. `f.writer()` and `f.in()` are evaluated anew for each, so that `check` may
// replace a transaction.
template <class F>
void check_synced_keys(F& f, const CheckSyncedCall& check) {
    KVILT_CHECK_SYNCED(f.writer().put("key", "value", {.sync = true}));
    KVILT_CHECK_SYNCED(f.writer().erase("absent", {.sync = true}));
    if constexpr (Suite<F>::has(compare_and_set)) {
        KVILT_CHECK_SYNCED(f.writer().put_if_absent("key", "other", {.sync = true}));
        KVILT_CHECK_SYNCED(f.writer().compare_and_set("key", "wrong", "other", {.sync = true}));
        KVILT_CHECK_SYNCED(f.writer().compare_and_set("key", "value", "other", {.sync = true}));
    }
    if constexpr (Suite<F>::has(apply)) KVILT_CHECK_SYNCED(f.writer().apply(kvilt::Batch(), {.sync = true}));
    if constexpr (Suite<F>::has(erase_range)) {
        KVILT_CHECK_SYNCED(f.writer().erase_range(kvilt::prefix("absent"), {.sync = true}));
        KVILT_CHECK_SYNCED(f.writer().erase_range(kvilt::range("b", "a"), {.sync = true}));
    }
    if constexpr (Suite<F>::has(transact)) {
        KVILT_CHECK_SYNCED(kvilt::transact(f.writer(), [](auto&) {}, {.sync = true}));
        KVILT_CHECK_SYNCED(kvilt::transact(f.writer(), [](auto& t) { t.put("key", "value", {.sync = true}); }));
        KVILT_CHECK_SYNCED(kvilt::begin_transaction(f.writer())->commit({.sync = true}));
    }
}

inline constexpr std::int64_t not_an_int = std::int64_t{1} << 40;

template <class F>
void check_synced_map(F& f, const CheckSyncedCall& check) {
    const auto map = kvilt::Map<int, std::string>::open(f.owner_of_collections(), "map").value();
    KVILT_CHECK_SYNCED(f.in(map).put(1, "one", {.sync = true}));
    KVILT_CHECK_SYNCED(f.in(map).erase(2, {.sync = true}));
    KVILT_CHECK_SYNCED(f.in(map).erase(not_an_int, {.sync = true}));
    if constexpr (Suite<F>::has(compare_and_set)) {
        KVILT_CHECK_SYNCED(f.in(map).put_if_absent(1, "other", {.sync = true}));
        KVILT_CHECK_SYNCED(f.in(map).update(1, [](std::string&) { return false; }, {.sync = true}));
        KVILT_CHECK_SYNCED(f.in(map).take(2, {.sync = true}));
        KVILT_CHECK_SYNCED(f.in(map).take(not_an_int, {.sync = true}));
    }
    if constexpr (Suite<F>::has(erase_range) && Suite<F>::has(scan)) {
        KVILT_CHECK_SYNCED(f.in(map).erase(f.in(map).query().at_least(3).less_than(2), {.sync = true}));
        KVILT_CHECK_SYNCED(f.in(map).erase(f.in(map).query().limit(0), {.sync = true}));
        KVILT_CHECK_SYNCED(f.in(map).clear({.sync = true}));
        KVILT_CHECK_SYNCED(f.in(map).pop_first({.sync = true}));
    }
}

template <class F>
void check_synced_table(F& f, const CheckSyncedCall& check) {
    const auto jobs = Jobs::open(f.owner_of_collections(), "jobs").value();
    KVILT_CHECK_SYNCED(f.in(jobs).clear({.sync = true}));
    KVILT_CHECK_SYNCED(f.in(jobs).insert({}, {.sync = true}));
    KVILT_CHECK_SYNCED(f.in(jobs).put_if_absent({1, "other"}, {.sync = true}));
    for (const std::int64_t absent : {std::int64_t{2}, not_an_int}) {
        KVILT_CHECK_SYNCED(f.in(jobs).take(absent, {.sync = true}));
        KVILT_CHECK_SYNCED(f.in(jobs).erase(absent, {.sync = true}));
        KVILT_CHECK_SYNCED(f.in(jobs).erase(f.in(jobs).query(absent), {.sync = true}));
    }
}

#undef KVILT_CHECK_SYNCED

// A front end either accepts the option in every call or refuses it in every call. If the suite can count syncs, each
// accepted call must sync the unsynced write that precedes it.
template <class F>
void check_sync_option(Suite<F>& suite, F& f) {
    const auto finish = [&](kvilt::Result<void> result) {
        if constexpr (Suite<F>::has(kvilt::ext::Trait::in_transaction)) {
            result = f.transaction.commit();
            f.transaction = kvilt::begin_transaction(f.store).value();
        }
        return result;
    };
    const bool accepts = f.store.put("probe", "", {.sync = true}).has_value();
    if (Suite<F>::has(Capability::durable)) CHECK(accepts);
    const CheckSyncedCall check = [&](const char* name, const SyncedCall& call) {
        INFO(std::string(name));
        overwrite(f.store, "earlier", "unsynced");
        const std::uint64_t before = suite.syncs ? suite.syncs() : 0;
        CHECK(finish(call()).has_value() == accepts);
        if (accepts && suite.syncs) CHECK(suite.syncs() > before);
    };
    check_synced_keys(f, check);
    if constexpr (F::holds_collections) check_synced_map(f, check);
    // Tables add nothing that depends on the kind of store, and are slow to compile.
    if constexpr (Suite<F>::has(kvilt::ext::Trait::type_erased)) check_synced_table(f, check);
    CHECK(f.store.contains("key").value() == accepts);
}

template <class Suite>
void test_options(Suite& suite) {
    suite.test_read(covers<put>, "every write syncs or refuses to, even if it has nothing to write",
                    [&](auto&, auto& f) { check_sync_option(suite, f); });
    suite.test(covers<put, Capability::replicated>, "a context is checked or refused", [](auto& store) {
        CHECK(fails(store.put("key", "value", {.context = "made up"}), kvilt::Errc::invalid_argument));
        CHECK(fails(store.erase("key", {.context = "made up"}), kvilt::Errc::invalid_argument));
    });
    suite.test_read(covers<ttl, compare_and_set, collections>, "every write to a map sets its TTL", [](auto&, auto& f) {
        auto map = f.in(kvilt::Map<int, std::string>::open(f.owner_of_collections(), "map").value());
        const std::chrono::hours hour(1);
        map.put(1, "one", {.expires_in = hour}).value();
        map.put_if_absent(2, "two", {.expires_in = hour}).value();
        map.put(3, "three").value();
        map.update(3, [](std::string&) {}, {.expires_in = hour}).value(); // changes nothing but the TTL
        for (const int key : {1, 2, 3}) CHECK(map.ttl(key).value().value() < 2 * hour);
    });
}

} // namespace conformance
