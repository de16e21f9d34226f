#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "pooled_driver.hpp"

using namespace kvilt;

TEST_CASE_TEMPLATE("transact() retries when it loses its snapshot", S, PooledStore, Database) {
    using Own = std::expected<void, int>;
    std::function<Own(Transaction<S>&)> read;
    SUBCASE("own error") {
        read = [](auto& t) { return t.get("b").ok() ? Own() : std::unexpected(1); };
    }
    SUBCASE("ignored") {
        read = [](auto& t) { return static_cast<void>(t.get("b")), Own(); };
    }
    SUBCASE("thrown") {
        read = [](auto& t) { return t.get("b").value(), Own(); };
    }
    SUBCASE("scan") {
        read = [](auto& t) { return static_cast<void>(t.scan().begin()), Own(); };
    }

    for (const Errc loss : {Errc::unavailable, Errc::history_unavailable}) {
        PooledClient<S> client;
        int runs = 0;
        const auto function = [&](Transaction<S>& t) {
            t.get("a").value();
            t.put(std::to_string(++runs), "");
            if (runs == 1) client.next_error = loss;
            return read(t);
        };
        CHECK(transact(client.store, function).ok());
        CHECK(!client.store.contains("1").value());
        CHECK(client.store.contains("2").value());
    }
}

TEST_CASE_TEMPLATE("a transaction that cannot keep a snapshot reports the read's error", S, PooledStore, Database) {
    PooledClient<S> client;
    int runs = 0;
    bool pins = true, throws = false;
    Errc error = Errc::history_unavailable;
    const auto function = [&](Transaction<S>& t) {
        ++runs;
        if (pins) t.get("a").value();
        t.put("written", "");
        client.next_error = error;
        auto found = t.contains("b");
        if (throws) found.value();
        return found;
    };
    const auto runs_until_error = [&](const TransactionOptions& options) {
        runs = 0;
        CHECK(transact(client.store, function, options).error() == error);
        return runs;
    };
    CHECK(runs_until_error({}) == 9);
    CHECK(runs_until_error({.attempts_max = 2}) == 2);
    SUBCASE("as an exception") {
        throws = true;
        CHECK_THROWS_AS(static_cast<void>(transact(client.store, function)), Exception);
        CHECK(runs == 2 + 9);
    }
    SUBCASE("at once if it never had one") {
        pins = false;
        CHECK(runs_until_error({}) == 1);
    }
    SUBCASE("at once if the error is of another kind") {
        error = Errc::io;
        CHECK(runs_until_error({}) == 1);
    }
    SUBCASE("from an explicit commit") {
        auto t = begin_transaction(client.store).value();
        CHECK(!function(t).ok());
        CHECK(t.commit().error() == error);
    }
    CHECK(!client.store.contains("written").value());
}
