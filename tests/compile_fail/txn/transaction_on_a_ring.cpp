// expect: kvilt: this ring has no transactions, because it cannot write several keys atomically. Use presets::Mirrored
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/transaction.hpp>

#include "../../rings.hpp"

using namespace kvilt;

auto refused(documented::ReadmeRing& store) {
    return transact(store, [](auto& t) { t.put("a", 1); });
}
