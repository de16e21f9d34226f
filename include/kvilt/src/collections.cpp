// Part of kvilt::compiled: the catalogue, schema changes, and the other type-independent parts of maps and tables.
#include <kvilt/database/handle.hpp>
#include <kvilt/detail/codec/enum_type.ipp>
#include <kvilt/detail/codec/value_type.ipp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/collection.ipp>
#include <kvilt/detail/collections/index_entry.ipp>
#include <kvilt/detail/collections/map_rows.hpp>
#include <kvilt/detail/collections/page_token.ipp>
#include <kvilt/detail/collections/row_changes.ipp>
#include <kvilt/detail/collections/row_errors.ipp>
#include <kvilt/detail/collections/schema/catalogue.ipp>
#include <kvilt/detail/collections/schema/catalogue_copy.ipp>
#include <kvilt/detail/collections/schema/catalogue_entry.ipp>
#include <kvilt/detail/collections/schema/collections_in_use.ipp>
#include <kvilt/detail/collections/schema/complete_batch.ipp>
#include <kvilt/detail/collections/schema/declaration.ipp>
#include <kvilt/detail/collections/schema/edit_checks.ipp>
#include <kvilt/detail/collections/schema/notes.ipp>
#include <kvilt/detail/collections/schema/open.ipp>
#include <kvilt/detail/collections/schema/rename_and_drop.ipp>
#include <kvilt/detail/collections/schema/rewrite_rows.ipp>
#include <kvilt/detail/collections/schema/tenants.ipp>
#include <kvilt/detail/collections/schema/upgrade.ipp>
#include <kvilt/detail/collections/schema/upgrade_lease.ipp>

namespace kvilt::inline KVILT_ABI::detail::collections {

template std::vector<IndexEntry> only_entry<>(IndexEntry&&);
template IndexEntry& restart_only_entry<>(std::vector<IndexEntry>&, Bytes);
template void sort_entries<>(std::vector<IndexEntry>&);
template struct EntryChanges<>;

template Result<void> complete_batch<>(const Batch&, const detail::BatchTarget&);
template Result<void> run_upgrade<>(const Catalogue&, std::span<Opener>);
template Result<void> check_migration_order<>(std::span<Opener>);
template Result<void> run_migrations_in_order<>(std::span<Opener>, const RowWork&, UpgradeTransaction*&);
template Result<void> find_renamed<>(Opener&);
template void add_rename<>(Opener&, std::vector<Catalogue::Replacement>&);
template Result<void> open_with_tenants<>(const Catalogue&, UpgradeList&);
template Result<void> move_staged_rows<>(const RowWork&, const Definition&, bool);
template Result<void> erase_number<>(const RowWork&, std::uint64_t);
template Result<const CatalogueIndex*> find_stale_index<>(const RowWork&, const Definition&, const Declaration&);
template Result<std::uint64_t> convert_rows<>(detail::AnyBackend&, const Collection&);
template Result<void> rename_entry<>(const Catalogue&, detail::AnyBackend&, std::string_view, std::string_view,
                                     std::string_view);

template Result<Catalogue> catalogue_of(Database&);
template Result<std::optional<std::string>> read_replaced(const detail::DatabaseBackend&, const Collection&,
                                                          const Definition&, Bytes);
template Result<void> check_exists(const detail::DatabaseBackend&, const Collection&,
                                   ReadAtOf<detail::DatabaseBackend>);
template Result<bool> swap_value(detail::DatabaseBackend&, const Definition&, Bytes, std::optional<Bytes>,
                                 std::optional<Bytes>, const ExpiringWriteOptions&);
template Result<void> put_over<Database>(detail::DatabaseBackend&, const Collection&, const Definition&, Bytes,
                                         const std::string&, ExpiringWriteOptions);

} // namespace kvilt::inline KVILT_ABI::detail::collections

template class kvilt::detail::collections::UpgradingCursor<kvilt::detail::ErasedCursor>;
template class kvilt::detail::Lease<kvilt::detail::collections::DatabaseMapCursor>;
template class kvilt::detail::LeasedCursor<kvilt::detail::collections::DatabaseMapCursor>;
