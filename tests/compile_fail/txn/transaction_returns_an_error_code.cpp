// expect: kvilt: transact() cannot tell from this return type whether to commit
#include <kvilt/store.hpp>
#include <kvilt/transaction.hpp>

#include <system_error>

using namespace kvilt;

auto refused(Store<>& store) {
    return transact(store, [](auto& t) {
        t.put("a", "1");
        return std::make_error_code(std::errc::permission_denied);
    });
}
