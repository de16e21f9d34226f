// Codecs for sequences, sets and maps, from the standard library or with a compatible interface.
#pragma once

#include <kvilt/detail/codec/value_parts.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

template <class T>
concept Container = std::default_initializable<T> && !BytesLike<T> && requires(T& container) {
    typename T::value_type;
    { container.size() } -> std::convertible_to<std::size_t>;
    container.begin();
    container.clear();
};

// Whether T may be the element type of a container. For class types, this does not check that T can be stored: a struct
// may contain itself through a container, and the concept would then depend on itself. write_schema() makes that check
// later.
template <class T>
concept ElementOfValue = std::default_initializable<T> && ((std::is_class_v<T> && !BytesLike<T>) || PartOfValue<T>);

template <class T>
concept Sequence = Container<T> && ElementOfValue<typename T::value_type> &&
                   requires(T& container, typename T::value_type element) { container.push_back(std::move(element)); };

// insert() must report whether the key was new, because a duplicate key indicates corruption.
template <class T>
concept Set = Container<T> && std::same_as<typename T::key_type, typename T::value_type> &&
              ElementOfValue<typename T::key_type> && requires(T& container, typename T::key_type key) {
                  { container.insert(std::move(key)).second } -> std::convertible_to<bool>;
              };

template <class T>
concept Map = Container<T> && ElementOfValue<typename T::key_type> && ElementOfValue<typename T::mapped_type> &&
              requires(T& container, typename T::key_type key, typename T::mapped_type mapped) {
                  { container.emplace(std::move(key), std::move(mapped)).second } -> std::convertible_to<bool>;
              };

// Reads an element count. Fails if the remaining bytes cannot hold that many elements, so that corrupt input cannot
// trigger a huge allocation.
template <std::size_t element_bytes_min>
std::optional<std::size_t> read_count(ValueReader& from) {
    static_assert(element_bytes_min > 0, "kvilt: each element of a container must encode to at least one byte.");
    const std::uint64_t count = from.varint();
    if (!from.ok() || count > from.rest().size() / element_bytes_min) return std::nullopt;
    return static_cast<std::size_t>(count);
}

template <Sequence T>
struct ValuePart<T> {
    using Element = typename T::value_type;
    static constexpr bool overwrites = std::same_as<T, std::vector<Element>>; // others may have more state
    static constexpr std::size_t bytes_min = 1;
    static constexpr void write_schema(auto& to) {
        static_cast<void>(NeedsValueCodec<Element>());
        to += "sequence(";
        Part<Element>::write_schema(to);
        to += ')';
    }

    // Whether the in-memory layout matches the encoding, so that all elements can be copied at once.
    static constexpr bool contiguous = requires(T& value) {
        value.resize(value.size());
        value.data();
    } && Scalar<Element> && stored_bytes<Element> == sizeof(Element) && !is_bool<Element> && !UserValue<Element>;

    static void append(auto& to, const T& value) {
        coding::append_varint(to, value.size());
        if constexpr (contiguous) {
            to.append(reinterpret_cast<const char*>(value.data()), value.size() * sizeof(Element));
        } else {
            for (const auto& element : value) Part<Element>::append(to, element);
        }
    }
    static bool read(ValueReader& from, T& value) {
        value.clear();
        const auto count = read_count<Part<Element>::bytes_min>(from);
        if (!count) return false;
        if constexpr (contiguous) {
            value.resize(*count);
            const Bytes bytes = from.bytes(*count * sizeof(Element));
            if (*count > 0) std::memcpy(value.data(), bytes.data(), bytes.size());
        } else {
            for (std::size_t i = 0; i < *count; ++i) {
                Element element{};
                if (!Part<Element>::read(from, element)) return false;
                value.push_back(std::move(element));
            }
        }
        return true;
    }
};

template <Set T>
struct ValuePart<T> {
    using Key = typename T::key_type;
    static constexpr std::size_t bytes_min = 1;
    static constexpr void write_schema(auto& to) {
        static_cast<void>(NeedsValueCodec<Key>());
        to += "set(";
        Part<Key>::write_schema(to);
        to += ')';
    }
    static void append(auto& to, const T& value) {
        coding::append_varint(to, value.size());
        for (const Key& key : value) Part<Key>::append(to, key);
    }
    static bool read(ValueReader& from, T& value) {
        value.clear();
        const auto count = read_count<Part<Key>::bytes_min>(from);
        if (!count) return false;
        for (std::size_t i = 0; i < *count; ++i) {
            Key key{};
            if (!Part<Key>::read(from, key) || !value.insert(std::move(key)).second) return false;
        }
        return true;
    }
};

template <Map T>
struct ValuePart<T> {
    using Key = typename T::key_type;
    using Mapped = typename T::mapped_type;
    static constexpr std::size_t bytes_min = 1;
    static constexpr void write_schema(auto& to) {
        static_cast<void>(NeedsValueCodec<Key>());
        static_cast<void>(NeedsValueCodec<Mapped>());
        to += "map(";
        Part<Key>::write_schema(to);
        to += ' ';
        Part<Mapped>::write_schema(to);
        to += ')';
    }
    static void append(auto& to, const T& value) {
        coding::append_varint(to, value.size());
        for (const auto& [key, mapped] : value) {
            Part<Key>::append(to, key);
            Part<Mapped>::append(to, mapped);
        }
    }
    static bool read(ValueReader& from, T& value) {
        value.clear();
        const auto count = read_count<Part<Key>::bytes_min + Part<Mapped>::bytes_min>(from);
        if (!count) return false;
        for (std::size_t i = 0; i < *count; ++i) {
            Key key{};
            Mapped mapped{};
            if (!Part<Key>::read(from, key) || !Part<Mapped>::read(from, mapped)) return false;
            if (!value.emplace(std::move(key), std::move(mapped)).second) return false;
        }
        return true;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::codec
