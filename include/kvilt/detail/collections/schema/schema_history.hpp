// Converts rows from any schema that a collection has ever had to one program's type.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/collections/schema/declaration.hpp>
#include <kvilt/detail/collections/schema/notes.hpp>
#include <kvilt/detail/collections/schema/row_fields.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/event_hook.hpp>
#include <kvilt/detail/core/running_transaction.hpp>

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// A stored row, split into its header and body.
struct TaggedRow {
    // Marks a row that embeds its own schema because it combines fields from several schemas.
    static constexpr std::uint32_t merged_tag = 0x6772656d;

    std::uint32_t tag = 0; // the row's schema, or the schema of the program that merged it
    Bytes shape{};         // empty unless merged
    Bytes body{};

    static std::optional<TaggedRow> parse(Bytes stored) noexcept {
        coding::Reader from(stored);
        TaggedRow row{from.fixed<std::uint32_t>()};
        if (row.tag == merged_tag) {
            row.tag = from.fixed<std::uint32_t>();
            row.shape = from.length_prefixed();
            if (row.shape.empty()) return std::nullopt;
        }
        row.body = from.rest();
        return from.ok() ? std::optional(row) : std::nullopt;
    }
};

// Holds a route (a sequence of conversion steps) from each recorded schema to the program's type. A route starts by
// translating the row under the rules for compatible changes. If the row is from an earlier stage, the route then
// applies a user-supplied function, and another route continues from that function's result. Thread-safe if the user's
// functions are.
class SchemaHistory {
public:
    // `entry` must contain the program's schema. Fails with Errc::incompatible if some rows would be unreadable.
    static Result<std::shared_ptr<const SchemaHistory>> open(const CatalogueEntry& entry,
                                                             std::shared_ptr<const Declaration> program) {
        const auto history = std::make_shared<SchemaHistory>();
        history->entry_ = entry;
        history->program_ = std::move(program);
        KVILT_TRY(history->add_routes());
        return history;
    }

    std::uint32_t tag() const noexcept { return known_[own_].tag; }

    // Whether some rows may have fields that the program lacks.
    bool has_unknown_fields() const noexcept { return has_unknown_fields_; }
    // Whether some rows may still need a migration.
    bool has_earlier_stages() const noexcept { return has_earlier_stages_; }
    // Whether rows that use entry.schemas[schema] can be rewritten as the program's type without loss.
    bool supersedes(std::size_t schema) const noexcept {
        return schema != own_ && known_[schema].route && !known_[schema].route->lossy;
    }

    bool knows(Bytes stored) const noexcept {
        const auto row = TaggedRow::parse(stored);
        return row && find(row->tag) != known_.size();
    }
    bool is_before(Bytes stored, Stage stage) const noexcept {
        const auto row = TaggedRow::parse(stored);
        const std::size_t schema = row ? find(row->tag) : known_.size();
        return schema != known_.size() && entry_.schemas[schema].stage() < stage;
    }
    Result<bool> supersedes_row(Bytes stored) const {
        KVILT_TRY_ASSIGN(found, locate(stored));
        return !found.route->lossy && (found.row.tag != tag() || !found.row.shape.empty());
    }

    // Converts a row to the ValueCodec encoding of the program's type. Fails with Errc::history_unavailable if the row
    // has a retired schema that the program can no longer convert, which can happen with rows from the change feed.
    // Fails with Errc::invalid_argument if a function changed the primary key.
    Result<std::string> upgrade(Bytes stored) const {
        std::string value, converted;
        KVILT_TRY(upgrade_into(value, converted, stored, nullptr));
        return value;
    }

    // Like upgrade(), but reuses the memory of the result `value` and of the scratch buffer `converted`.
    Result<void> upgrade_into(std::string& value, std::string& converted, Bytes stored,
                              const MigrationCall* call) const {
        KVILT_TRY_ASSIGN(found, locate(stored));
        value.reserve(2 * stored.size()); // enough for most rows
        Bytes body = found.row.body;
        for (const Route* route = found.route;;) {
            value.clear();
            coding::append(value, route->target_tag);
            if (route->copies || route == &*known_[own_].route)
                value.append(body);
            else if (!route->translation.run(body, value))
                return untranslatable(*route, body);
            if (route->conversion == nullptr)
                return route != found.route && key_ ? check_key_stays(found, Bytes(value).substr(tag_bytes))
                                                    : Result<void>();
            if (route->conversion->takes_transaction && call == nullptr)
                return failure(Errc::history_unavailable, "decode row",
                               entry_.name +
                                   ": the row predates a migration that takes a transaction and cannot run "
                                   "again: take a new snapshot, or copy the collection again; after a salvage, pass "
                                   "that migration as a function without the transaction parameter");
            converted.clear();
            converted.reserve(value.capacity());
            KVILT_TRY(convert(*route->conversion, value, converted, call));
            body = Bytes(converted).substr(tag_bytes);
            route = &onward_[static_cast<std::size_t>(route->conversion - program_->conversions.data())];
        }
    }

    // Returns the row that replaces `stored`: `written`, which has the program's schema, plus any unknown fields.
    Result<std::string> merge(Bytes stored, std::string written) const {
        KVILT_TRY_ASSIGN(found, locate(stored));
        if (!found.route->lossy) return written;
        KVILT_TRY_ASSIGN(as_read, upgrade(stored));
        const codec::SchemaPart& source = found.route->source.root();
        FieldMerger merged;
        KVILT_TRY(merged.merge({&source, found.row.body}, Bytes(as_read).substr(tag_bytes),
                               {&known_[own_].route->source.root(), Bytes(written).substr(tag_bytes)}));
        std::string row;
        if (merged.shape == source.text) {
            row = stored.substr(0, stored.size() - found.row.body.size());
        } else {
            coding::append(row, TaggedRow::merged_tag);
            coding::append(row, tag());
            coding::append_length_prefixed(row, merged.shape);
        }
        return std::move(row.append(merged.body));
    }

    // Returns the top-level fields of a stored row. They point into `stored` and into this object.
    Result<detail::LeanVector<Field>> fields_of(Bytes stored) const {
        KVILT_TRY_ASSIGN(found, locate(stored));
        return split_fields({&found.route->source.root(), found.row.body});
    }

private:
    static constexpr std::size_t tag_bytes = sizeof(std::uint32_t);

    struct Route {
        codec::SchemaTree source;
        codec::Translation translation;
        std::uint32_t target_tag;
        const Conversion* conversion; // applied to the translated value; nullptr if that is already final
        bool lossy;                   // the rows have unknown fields that no conversion removes
        bool copies; // the translation would only validate a value that a function has encoded or is about to decode
    };
    struct Known {
        std::uint32_t tag;
        Result<Route> route; // can hold an error only if the schema is retired
    };
    struct Located {
        TaggedRow row;
        const Route* route;
    };

    static std::unexpected<Error> refuse(std::string why) {
        return failure(Errc::incompatible, "open", std::move(why));
    }

    // A function runs under the rules of a transact() callback. A direct write would outlast a failed upgrade, and a
    // direct read would depend on which releases the store has skipped.
    Result<void> convert(const Conversion& migration, Bytes value, std::string& result,
                         const MigrationCall* call) const {
        if (!migration.edits.empty()) return migration.convert(value, result, nullptr);
        const detail::HookDeferral deferral;
        const detail::RunningTransaction running(program_->store);
        KVILT_TRY(migration.convert(value, result, call));
        if (running.has_refused()) return detail::RunningTransaction::bypasses(detail::Access::write);
        return {};
    }

    std::unexpected<Error> untranslatable(const Route& route, Bytes body) const {
        coding::Reader from(body);
        if (ValueWalker(from).walk(route.source.root()) && from.done())
            return failure(Errc::incompatible, "decode row",
                           "a row of " + entry_.name +
                               " has an enumerator or a time that this program's type cannot represent: convert it "
                               "with a migration function that takes the old type");
        return failure(Errc::corruption, "decode row",
                       std::to_string(body.size() + tag_bytes) + " bytes are not a valid value of type " +
                           std::string(route.source.root().text));
    }

    std::size_t find(std::uint32_t tag) const noexcept {
        std::size_t n = known_.size();
        while (n > 0 && known_[n - 1].tag != tag) --n;
        return n == 0 ? known_.size() : n - 1;
    }

    Result<Located> locate(Bytes stored) const {
        const auto row = TaggedRow::parse(stored);
        const std::size_t schema = row ? find(row->tag) : known_.size();
        if (schema == known_.size())
            return failure(Errc::incompatible, "decode row",
                           "the row's type is not in the catalogue entry of " + entry_.name);
        const Result<Route>* route = &known_[schema].route;
        if (!row->shape.empty()) {
            const std::lock_guard lock(mutex_);
            const Bytes header = stored.substr(0, stored.size() - row->body.size());
            auto cached = merged_.find(header);
            if (cached == merged_.end())
                cached =
                    merged_
                        .emplace(header, Known{row->tag, route_from(entry_.schemas[schema], std::string(row->shape))})
                        .first;
            route = &cached->second.route;
        }
        if (*route) return Located{*row, &**route};
        return failure(row->shape.empty() ? Errc::history_unavailable : route->error().code, "decode row",
                       route->error().subject);
    }

    // Fails if a conversion has changed a key field. The converted row stays under its old key, so it could then no
    // longer be found or updated.
    Result<void> check_key_stays(const Located& stored, Bytes converted) const {
        for (const codec::SchemaPart& member : key_->root().type->parts) {
            const auto old = extract_field({&stored.route->source.root(), stored.row.body}, member.name);
            const auto now = extract_field({&known_[own_].route->source.root(), converted}, member.name);
            if (old && now && old->value != now->value && old->part->text == now->part->text)
                return failure(Errc::invalid_argument, "convert row",
                               entry_.name + ": the migration changed the primary key field `" +
                                   std::string(member.name) +
                                   "`: leave it unchanged, or copy the rows into another table");
        }
        return {};
    }

    Result<void> add_routes() {
        const std::string& present = program_->type.text;
        if (program_->kind == "table" && !program_->conversions.empty()) {
            KVILT_TRY_ASSIGN(key, codec::SchemaTree::parse(program_->key));
            key_.emplace(std::move(key));
        }
        own_ = entry_.find_schema(present, program_->migration);
        KVILT_TRY_ASSIGN(own, translation_target(entry_, entry_.schemas[own_].stage(), program_->type));
        own_target_ = std::move(own.tree);
        for (const Conversion& conversion : program_->conversions) {
            const CatalogueSchema result{.migration = conversion.number};
            KVILT_TRY_ASSIGN(route, route_from(result, conversion.to.text, &conversion));
            onward_.push_back(std::move(route));
        }
        for (const CatalogueSchema& schema : entry_.schemas) {
            if (entry_.schemas.size() > 1 && (!is_tagged(schema.shape) || !is_tagged(present)) &&
                schema.shape != present)
                return refuse("the value type changed from " + schema.shape + " to " + present +
                              ", but one of these is stored without a schema tag, so old and new rows could not be "
                              "told apart: copy the rows into a new collection");
            const std::uint32_t tag = tag_of(schema.shape, schema.migration);
            if (tag == TaggedRow::merged_tag || find(tag) != known_.size())
                return refuse("the schema hash of " + schema.shape +
                              " collides with that of another type: rename or reorder one of its fields");
            Result<Route> route = route_from(schema, schema.shape);
            if (schema.state != SchemaState::retired) {
                if (!route) return std::unexpected(std::move(route).error());
                has_unknown_fields_ |= route->lossy;
                has_earlier_stages_ |= schema.stage() < entry_.schemas[own_].stage();
            }
            known_.push_back({tag, std::move(route)});
        }
        return {};
    }

    // Builds the route for values of type `shape` that are in the same stage as `schema`. They are results of
    // `producer`, or stored rows if that is null.
    Result<Route> route_from(const CatalogueSchema& schema, const std::string& shape,
                             const Conversion* producer = nullptr) const {
        KVILT_TRY_ASSIGN(source, codec::SchemaTree::parse(shape));
        KVILT_TRY_ASSIGN(conversion, conversion_for(schema));
        const codec::SchemaWithDefaults& type = conversion == nullptr ? program_->type : conversion->from;
        const bool is_direct = schema.stage() == entry_.schemas[own_].stage() && producer == nullptr;
        KVILT_TRY_ASSIGN(target,
                         is_direct ? Result<Outline>() : translation_target(entry_, schema.stage(), type, producer));
        codec::SchemaResolver resolver;
        auto translation = resolver.resolve(source, is_direct ? own_target_ : target.tree);
        if (!translation)
            return refuse(translation.error().subject +
                          ": open it with a migration function from the old type, which is " + shape);
        const auto is_function = [](const Conversion* one) { return one != nullptr && one->edits.empty(); };
        const bool copies = (is_function(producer) || is_function(conversion)) && translation->is_identity();
        return Route{std::move(source),
                     std::move(*translation),
                     conversion == nullptr ? tag_of(type.text) : conversion->tag,
                     conversion,
                     conversion == nullptr && resolver.drops_fields(),
                     copies};
    }

    // Returns nullptr if rows of this schema need no further migration.
    Result<const Conversion*> conversion_for(const CatalogueSchema& schema) const {
        const std::uint32_t applied = program_->applied_to(entry_, schema);
        if (applied < program_->placeholder)
            return refuse("rows of type " + schema.shape + " still need migration " +
                          std::to_string(program_->placeholder_order) +
                          ": pass it to open(), or keep its .formerly() on the placeholder");
        for (const CatalogueSchema& other : entry_.schemas)
            if (schema.migration == 0 && schema.conversion < other.conversion &&
                program_->applied_to(entry_, other) == applied)
                return refuse("rows of type " + schema.shape +
                              " still need the unnumbered function that an earlier open() was given: pass it as the "
                              "collection's first kvilt::migration<N>(), with the same parameter type");
        for (const Conversion& conversion : program_->conversions)
            if (conversion.number > applied) return &conversion;
        return nullptr;
    }

    CatalogueEntry entry_{};
    std::shared_ptr<const Declaration> program_{};
    std::size_t own_ = 0;                    // the position of the program's schema
    codec::SchemaTree own_target_{};         // the program's type, with the recorded defaults
    detail::LeanVector<Known> known_{};      // parallel to entry_.schemas
    detail::LeanVector<Route> onward_{};     // one per conversion, starting from its result
    std::optional<codec::SchemaTree> key_{}; // set only for a table with conversions
    bool has_unknown_fields_ = false;
    bool has_earlier_stages_ = false;
    mutable std::mutex mutex_{};
    mutable std::map<std::string, Known, std::less<>> merged_{}; // keyed by the header of a merged row
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
