// A std::map model of a ring's expected contents.
#pragma once

#include "ring.hpp"
#include <map>
#include <optional>
#include <string>

namespace ring {

using Model = std::map<std::string, std::string>;

// Returns the first of so many keys whose value is wrong, or an empty text.
template <class Store>
std::string wrong(Store& store, const Model& model, int keys) {
    for (int n = 0; n < keys; ++n) {
        const auto read = store.get(key(n));
        if (!read.ok()) return key(n) + ": " + read.error().message();
        const auto expected = model.find(key(n));
        if (*read != (expected == model.end() ? std::optional<std::string>() : expected->second))
            return key(n) + " has " + read->value_or("no value");
    }
    return {};
}

// Writes or erases one in `step` keys, in the store and in the model. Each round takes the next ones.
template <class Store>
void write_some(Store& store, Model& model, int keys, int round, int step = 7) {
    for (int n = round % step; n < keys; n += step) {
        if ((n + round) % 5 == 0) {
            store.erase(key(n)).value();
            model.erase(key(n));
        } else {
            store.put(key(n), value(n + round)).value();
            model[key(n)] = value(n + round);
        }
    }
}

} // namespace ring
