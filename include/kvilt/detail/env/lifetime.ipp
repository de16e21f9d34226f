// Creates lifetimes, and the errors of handles that have outlived theirs.
#pragma once

#include <kvilt/detail/env/lifetime.hpp>

#include <cstdlib>

namespace kvilt::detail {

KVILT_DECL std::shared_ptr<Lifetime> Lifetime::make() { return std::make_shared<Lifetime>(); }

KVILT_DECL std::unexpected<Error> handle_is_closed() {
    return failure(Errc::closed, "use store",
                   "this object was moved from, or its store was closed or its transaction has ended; get a new one "
                   "from an open store");
}

KVILT_DECL void throw_handle_is_closed() {
    Result<void>(handle_is_closed()).value();
    std::abort();
}

} // namespace kvilt::detail
