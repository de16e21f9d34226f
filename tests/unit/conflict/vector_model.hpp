// A simple set-based model of VectorClock cells, against which the tests compare the real implementation. It reads and
// writes the format described in docs/formats/stamps.md.
#pragma once

#include <kvilt/testing/detail/laws/conflict_harness.hpp>

#include <map>
#include <string>
#include <utility>

// An actor of a vector: a node and its incarnation.
using Writer = std::pair<std::uint64_t, std::uint64_t>;

struct VectorModel {
    using Sibling = std::pair<std::string, kvilt::Deadline>;
    static constexpr std::uint64_t deadline_flag = 1 << 14;

    std::map<Writer, std::uint64_t> vector{};
    std::map<std::pair<Writer, std::uint64_t>, Sibling> siblings{};

    bool knows(const Writer& writer, std::uint64_t counter) const {
        const auto found = vector.find(writer);
        return found != vector.end() && counter <= found->second;
    }

    static std::uint64_t take(kvilt::Bytes& from) {
        std::uint64_t value = 0;
        for (int shift = 0;; shift += 7) {
            const auto byte = static_cast<unsigned char>(from.front());
            from.remove_prefix(1);
            value |= std::uint64_t{byte & 0x7fu} << shift;
            if (byte < 0x80) return value;
        }
    }

    static VectorModel of(const kvilt::Cell& cell) {
        VectorModel model;
        kvilt::Bytes rest = cell.stamp;
        const std::uint64_t vector_bytes = take(rest);
        kvilt::Bytes entries = rest.substr(0, vector_bytes);
        rest.remove_prefix(vector_bytes);
        while (!entries.empty()) {
            const std::uint64_t node = take(entries), incarnation = take(entries);
            model.vector[{node, incarnation}] = take(entries);
        }
        for (kvilt::Bytes values = cell.value; !rest.empty();) {
            const std::uint64_t index = take(rest), behind = take(rest), bytes = take(rest);
            const auto entry = std::next(model.vector.begin(), static_cast<std::ptrdiff_t>(index % deadline_flag));
            kvilt::Deadline deadline = kvilt::no_deadline;
            if (index >= deadline_flag) {
                deadline = kvilt::detail::coding::load<kvilt::Deadline>(rest.data());
                rest.remove_prefix(sizeof deadline);
            }
            model.siblings[{entry->first, entry->second - behind}] = Sibling(values.substr(0, bytes), deadline);
            values.remove_prefix(bytes);
        }
        return model;
    }

    static void put(std::string& to, std::uint64_t value) {
        for (; value >= 0x80; value >>= 7) to += static_cast<char>(value | 0x80);
        to += static_cast<char>(value);
    }

    std::string context() const {
        std::string bytes;
        for (const auto& [writer, counter] : vector)
            for (const std::uint64_t part : {writer.first, writer.second, counter}) put(bytes, part);
        return bytes;
    }

    kvilt::testing::laws::detail::OwnedCell cell() const {
        kvilt::testing::laws::detail::OwnedCell made;
        put(made.stamp, context().size());
        made.stamp += context();
        for (const auto& [dot, sibling] : siblings) {
            const auto& [value, deadline] = sibling;
            const auto entry = vector.find(dot.first);
            const auto index = static_cast<std::uint64_t>(std::distance(vector.begin(), entry));
            put(made.stamp, deadline == kvilt::no_deadline ? index : index + deadline_flag);
            put(made.stamp, entry->second - dot.second);
            put(made.stamp, value.size());
            made.stamp += kvilt::ext::DeadlineStamp(deadline).bytes();
            made.value += value;
        }
        return made;
    }

    // Writes the cell into `scratch`, where a join also writes its result.
    kvilt::Cell written(std::string& scratch) const {
        const kvilt::testing::laws::detail::OwnedCell made = cell();
        scratch = made.stamp + made.value;
        return {kvilt::RecordKind::put, kvilt::Bytes(scratch).substr(0, made.stamp.size()),
                kvilt::Bytes(scratch).substr(made.stamp.size())};
    }

    static VectorModel join(const VectorModel& a, const VectorModel& b) {
        VectorModel joined;
        for (const VectorModel* side : {&a, &b})
            for (const auto& [writer, counter] : side->vector)
                joined.vector[writer] = std::max(joined.vector[writer], counter);
        for (const auto& [one, other] : {std::pair(&a, &b), std::pair(&b, &a)})
            for (const auto& [dot, value] : one->siblings) {
                const bool both = other->siblings.contains(dot);
                if (both) joined.siblings[dot] = std::max(value, other->siblings.at(dot));
                if (!both && !other->knows(dot.first, dot.second)) joined.siblings[dot] = value;
            }
        return joined;
    }

    // A random vector with random dots, also such as no history can produce.
    static VectorModel random(kvilt::testing::laws::detail::TestRandom& random) {
        VectorModel model;
        const std::uint64_t counters = random.one_in(3) ? 300 : 4;
        for (std::size_t entries = random.below(5); entries > 0; --entries)
            model.vector[{random.one_in(4) ? 200 + random.below(2) : random.below(3), random.below(2)}] =
                1 + random.below(counters);
        for (const auto& [writer, counter] : model.vector)
            for (std::size_t dots = random.below(3); dots > 0; --dots) {
                const std::uint64_t dot = 1 + random.below(counter);
                std::string value = "v" + std::to_string(dot) + std::string(random.one_in(9) ? 130 : 0, '-');
                if (random.one_in(6)) value = std::string(random.below(2), '?');
                model.siblings[{writer, dot}] = {std::move(value),
                                                 random.one_in(4) ? 1 + random.below(2) : kvilt::no_deadline};
            }
        return model;
    }
};
