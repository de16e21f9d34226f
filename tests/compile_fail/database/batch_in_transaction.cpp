// expect: kvilt: this collection is already bound
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

void refused(Transaction<>& t, const Map<int, int>& map, Batch& batch) {
    auto view = t.in(map);
    static_cast<void>(batch.in(view));
}
