// Checks that stores with similar prefixes are isolated from each other on every remote backend.
#pragma once

#include <kvilt/detail/transfer/copy_rows.hpp>
#include <kvilt/remote/store.hpp>

#include <doctest/doctest.h>

#include "server_process.hpp"
#include <set>
#include <string>
#include <vector>

namespace kvilt {

// The servers must be empty. `Store` is a store on etcd or on Redis.
template <class Store>
class PrefixChecks {
public:
    using Keys = std::set<std::string>;
    using KeyLayout = remote::KeyLayout;

    explicit PrefixChecks(std::vector<std::string> endpoints) : endpoints_(std::move(endpoints)) {}

    Store open(std::string prefix, KeyLayout layout = KeyLayout::automatic) const {
        return Store::open({.endpoints = endpoints_,
                            .prefix = std::move(prefix),
                            .request_timeout = patience,
                            .key_layout = layout})
            .value();
    }

    // As a copy would find them.
    static Keys keys_of(Store& store) {
        Keys keys;
        const auto add = [&](Bytes key) { return keys.emplace(key), Visit::more; };
        detail::collections::StoreKeys<Store>::visit(store, all(), add).value();
        return keys;
    }

    void run() const {
        check_new_stores("shop", "shop2");
        check_new_stores("cart2", "cart");
        check_new_stores("bank2/", "bank");
        check_new_stores("mall", "mall#");
        check_new_stores("park", "park#kvilt");
        check_new_stores("yard", "yard\xff");
        check_plain_store_within_terminator();
        check_store_of_0_6();
        check_forgotten_layout();
        check_nested_prefixes();
        CHECK(Store::open({.endpoints = endpoints_, .prefix = "shop#kvilt:keys/"}).error() == Errc::invalid_option);
    }

private:
    bool is_refused(const std::string& prefix, KeyLayout layout = KeyLayout::automatic) const {
        const auto store =
            Store::open({.endpoints = endpoints_, .prefix = prefix, .request_timeout = patience, .key_layout = layout});
        return !store && store.error() == Errc::incompatible;
    }

    void check_nested_prefixes() const {
        Store outer = open("firm/");
        CHECK(is_refused("firm/eu/"));
        open("firm/eu/", KeyLayout::terminated).put("a", "1").value();
        CHECK(keys_of(outer).empty());

        open("").put("firm/us/a", "1").value(); // an existing store still opens
        CHECK(open("firm/us/").get("a").value() == "1");
        const auto listed =
            detail::collections::StoreKeys<Store>::visit(outer, all(), [](Bytes) { return Visit::more; });
        CHECK((!listed && listed.error().subject.contains("firm/us/")));

        open("club/eu/").put("a", "1").value();
        CHECK(is_refused("club/"));

        for (const std::string prefix : {"team/", "[t]\\*?\xff/"}) { // as kvilt 0.34 created it
            open("").put(prefix + "eu/" + std::string(remote::detail::layout_key), "plain").value();
            open(prefix + "eu/").put("a", "1").value();
            CHECK(is_refused(prefix));
        }
    }

    void check_new_stores(const std::string& first_prefix, const std::string& second_prefix) const {
        CAPTURE(first_prefix);
        Store first = open(first_prefix);
        for (const char* key : {"x", "2x", "2/x"}) first.put(key, "first").value();
        Store second = open(second_prefix);
        CHECK(keys_of(second).empty());
        for (const char* key : {"x", "2x", "2/x"}) second.put(key, "second").value();
        for (const char* key : {"x", "2x", "2/x"}) {
            CHECK(open(first_prefix).get(key).value() == "first");
            CHECK(open(second_prefix).get(key).value() == "second");
        }
        CHECK(keys_of(first) == Keys{"x", "2x", "2/x"});
        CHECK(keys_of(second) == Keys{"x", "2x", "2/x"});
    }

    void check_plain_store_within_terminator() const {
        Store shorter = open("hall");
        shorter.put("a", "1").value();
        open("").put("hall#b", "2").value(); // as kvilt 0.6.0 wrote it
        Store plain = open("hall#");
        CHECK(keys_of(plain) == Keys{"b"});
        CHECK(plain.put("kvilt:keys/a", "3").error() == Errc::invalid_argument);
        if constexpr (Store::template has<Capability::ordered_keys>) {
            plain.erase_range(all()).value();
            CHECK(keys_of(plain).empty());
        }
        CHECK(shorter.get("a").value() == "1");
    }

    void check_forgotten_layout() const {
        for (const char* prefix : {"dock/", "pier"}) open(prefix, KeyLayout::terminated).put("a", "1").value();
        CHECK(open("pier").get("a").value() == "1");
        CHECK(is_refused("dock/"));
        CHECK(is_refused("dock/", KeyLayout::plain));
        open("quay/").put("a", "1").value();
        CHECK(is_refused("quay/", KeyLayout::terminated));
        open("").put("quay/#kvilt:keys/a", "2").value(); // converted with kvilt 0.14
        CHECK(open("quay/", KeyLayout::terminated).get("a").value() == "2");
        CHECK(open("dock/", KeyLayout::terminated).get("a").value() == "1");
    }

    // kvilt 0.6.0 wrote the prefix and the key, and no layout record.
    void check_store_of_0_6() const {
        Store raw = open("");
        raw.put("olda", "1").value();
        Store old = open("old");
        CHECK(old.get("a").value() == "1");
        Store longer = open("old2");
        longer.put("b", "2").value();
        CHECK(keys_of(old) == Keys{"a"});
        CHECK(old.put("2#kvilt:keys/b", "3").error() == Errc::invalid_argument);
        CHECK(old.get("2#kvilt:keys/b").error() == Errc::invalid_argument);

        old.erase("a").value(); // it stays plain while it is empty, for the clients that still have it open
        open("old").put("c", "3").value();
        CHECK(raw.get("oldc").value() == "3");

        raw.erase("old2" + std::string(remote::detail::layout_key)).value(); // as if it were evicted
        raw.put("old2 of another program", "").value();
        CHECK(open("old2").get("b").value() == "2");
        CHECK(keys_of(longer) == Keys{"b"});
        CHECK(open("old2", KeyLayout::plain).get(" of another program").value() == "");
    }

    std::vector<std::string> endpoints_;
};

} // namespace kvilt
