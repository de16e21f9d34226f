// Builds an etcd Txn request: a list of comparisons, and the operations to execute if they all hold.
// docs/decisions/0039-talk-to-etcd-without-generated-code.md
#pragma once

#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// By default, etcd allows 128 comparisons and 128 operations per transaction. An operation may itself be a transaction,
// though, as long as the sizes along each nesting path add up to at most 128. Three levels therefore fit 42 * 42 * 42.
//
// A failed comparison in one nested group cannot stop the operations in another. So the group's failure branch issues
// an `ignore_value` put for a key that never exists. etcd validates that before writing anything, and rejects the whole
// request with "key not found".
class TransactionRequest {
public:
    explicit TransactionRequest(const std::string& prefix) : prefix_(prefix) {}

    // Calls write(pbf_writer&) to fill in the comparison.
    template <class Write>
    void compare(Write write) {
        pbf_writer to(comparisons_.bytes);
        add_comparison(to, write);
        comparisons_.ends.push_back(comparisons_.bytes.size());
    }
    template <class Write>
    void then(Operation kind, Write write) {
        pbf_writer to(operations_.bytes);
        add_operation(to, kind, write);
        operations_.ends.push_back(operations_.bytes.size());
    }

    // Leaves room for an operation that is itself a transaction of `nested` operations.
    std::string encode(std::size_t nested = 0) const {
        const std::size_t together_max = 128 - nested;
        const std::size_t count = std::max(comparisons_.ends.size(), operations_.ends.size());
        if (count <= together_max) return comparisons_.bytes + operations_.bytes;
        const std::size_t all = comparisons_.ends.size() + operations_.ends.size();
        std::size_t group = 1;
        while (group * group < all) ++group;
        const bool twice = 2 * group + 1 > together_max; // comparisons and operations never share a group
        if (twice)
            for (group = 1; group * group * group < all;) ++group;
        Fields groups;
        add_groups(groups, comparisons_, group, true);
        add_groups(groups, operations_, group, false);
        if (!twice) return groups.bytes;
        Fields outer;
        add_groups(outer, groups, group, false);
        return outer.bytes;
    }

private:
    // A sequence of encoded transaction fields.
    struct Fields {
        std::string bytes{};
        std::vector<std::size_t> ends{};
    };

    // Wraps `fields` in nested transactions of `size` fields each.
    void add_groups(Fields& to, const Fields& fields, std::size_t size, bool refuses) const {
        for (std::size_t first = 0; first < fields.ends.size(); first += size) {
            const std::size_t begin = first == 0 ? 0 : fields.ends[first - 1];
            const std::size_t end = fields.ends[std::min(first + size, fields.ends.size()) - 1];
            pbf_writer message(to.bytes);
            add_operation(message, Operation::transaction, [&](pbf_writer& transaction) {
                append(transaction, Bytes(fields.bytes).substr(begin, end - begin));
                if (!refuses) return;
                add_otherwise(transaction, Operation::put, [&](pbf_writer& put) {
                    put.add_bytes(1, prefix_ + absent_key(to.ends.size()));
                    put.add_bool(5, true); // `ignore_value`, which requires the key to exist
                });
            });
            to.ends.push_back(to.bytes.size());
        }
    }

    // protozero cannot splice pre-encoded fields into a message, so this copies them one by one.
    static void append(pbf_writer& to, Bytes fields) {
        pbf_reader from(fields.data(), fields.size());
        while (from.next()) {
            const auto number = from.tag(); // get_view() clears the tag
            to.add_message(number, from.get_view());
        }
    }

    // Returns a key that never exists. It cannot collide with a row key, in which the 0xFF appended here would have to
    // be followed by an eight-byte collection number. Each group gets its own key, because etcd rejects duplicates.
    static std::string absent_key(std::size_t group) {
        std::string key(row_marker);
        key.push_back('\xff');
        return key + std::to_string(group);
    }

    const std::string& prefix_;
    Fields comparisons_{};
    Fields operations_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
