// Part of kvilt::compiled: the catalogue, schema changes, and all else of maps and tables that depends on no type.
#include <kvilt/detail/codec/value_type.ipp>
#include <kvilt/detail/collections/collection.ipp>
#include <kvilt/detail/collections/index_entry.ipp>
#include <kvilt/detail/collections/page_token.ipp>
#include <kvilt/detail/collections/schema/catalogue.ipp>
#include <kvilt/detail/collections/schema/catalogue_entry.ipp>
#include <kvilt/detail/collections/schema/collections_in_use.ipp>
#include <kvilt/detail/collections/schema/declaration.ipp>
#include <kvilt/detail/collections/schema/open.ipp>
#include <kvilt/detail/collections/schema/rename_and_drop.ipp>
#include <kvilt/detail/collections/schema/rewrite_rows.ipp>
#include <kvilt/detail/collections/unique_violation.ipp>

namespace kvilt::collections {

template Result<void> build_rows<>(const RowWork&, const Definition&, const Declaration&);
template Result<void> move_staged_rows<>(const RowWork&, const Definition&);
template Result<void> erase_number<>(const RowWork&, std::uint64_t);
template Result<std::uint64_t> convert_rows<>(detail::AnyBackend&, const Collection&);
template Result<void> rename_entry<>(const Catalogue&, detail::AnyBackend&, std::string_view, std::string_view,
                                     std::string_view);

} // namespace kvilt::collections
