// Part of kvilt::compiled: the Database handle. Unlike database.cpp, it does not link an engine into the program.
#include <kvilt/database/handle.hpp>
#include <kvilt/detail/database/gated_backend.ipp>

namespace kvilt::inline KVILT_ABI {

template class detail::BackendOwner<detail::DatabaseBackend, true>;
template class detail::BackendRef<detail::DatabaseBackend>;
template class detail::BackendRef<detail::DatabaseTransaction>;
template class detail::ErasedTransaction<detail::DatabaseBackend>;
template Result<void> detail::sync_unwritten(detail::DatabaseBackend&, Bytes);
template void detail::BackendOwner<detail::DatabaseTransaction>::reset() noexcept;

} // namespace kvilt::inline KVILT_ABI
