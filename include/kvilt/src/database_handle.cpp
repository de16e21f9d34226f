// Part of kvilt::compiled: the handle of a Database. Unlike database.cpp, it links no engine into a program.
#include <kvilt/database/handle.hpp>

namespace kvilt {

template class detail::BackendOwner<detail::DatabaseBackend, true>;
template class detail::BackendRef<detail::DatabaseBackend>;
template class detail::BackendRef<detail::DatabaseTransaction>;
template class detail::ErasedTransaction<detail::DatabaseBackend>;
template void detail::BackendOwner<detail::DatabaseTransaction>::reset() noexcept;

} // namespace kvilt
