// expect: kvilt: a replicated store has no transactions
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

auto refused(presets::Dynamo& store) {
    return transact(store, [](auto& t) { t.put("a", 1); });
}
