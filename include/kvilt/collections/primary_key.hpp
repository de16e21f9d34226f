// Declares which fields of a row are its key.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/key_fields.hpp>

#include <string>
#include <tuple>

namespace kvilt {

// The members of a row that are its key: PrimaryKey<&Order::user, &Order::id>. The first one is the partition key. Rows
// with the same partition key lie in the same shard, sorted by the other members. To have several members in the
// partition key, make them one: a tuple or a struct.
template <auto partition, auto... sort>
struct PrimaryKey {
    template <class Row>
    struct Of {
        static_assert(collections::members_of<Row, partition, sort...>,
                      "kvilt: a primary key consists of members of the row: PrimaryKey<&Order::user, &Order::id>.");
        static_assert((typed::ReadableKeyPart<collections::TypeOf<partition>> && ... &&
                       typed::ReadableKeyPart<collections::TypeOf<sort>>),
                      "kvilt: a member of this primary key cannot be part of a key. Integers, floats, strings, enums, "
                      "times, and optional, vector, array, pair, tuple and plain structs of them can.");
    };

    // Appends the names and types of the members. Returns false if one is not stored with the row.
    template <class Row>
    static bool append_shape(std::string& to) {
        return collections::append_members_shape<Row, partition, sort...>(to);
    }
};

} // namespace kvilt
