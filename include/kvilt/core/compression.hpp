// Names the block compression algorithms, and lists those that a build links.
// docs/decisions/0093-give-database-one-engine-with-run-time-switches.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/reflection/enumerators.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::compression {

/// Identifies the algorithm that compressed a block. The numeric values are part of the SSTable format.
enum class Kind : std::uint8_t {
    none = 0, ///< The block is not compressed.
    lz4 = 1,  ///< The block is compressed with LZ4.
    zstd = 2, ///< The block is compressed with Zstandard.
};

/// The number of enumerators in Kind.
inline constexpr std::uint8_t kinds = 3;

/// Returns the lowercase name of an algorithm, such as `"lz4"`.
constexpr std::string_view name_of(Kind kind) noexcept { return detail::reflection::enumerator_name(kind); }

/// A set of compression algorithms, for code that chooses among them at run time. See Libraries.
class Codecs {
public:
    /// The functions of one algorithm, as compression::Lz4 describes them.
    struct Codec {
        bool (*compress)(Bytes from, std::string& to) = nullptr;               ///< Compresses one block.
        bool (*decompress)(Bytes from, char* to, std::size_t bytes) = nullptr; ///< Decompresses one block.
    };

    /// Returns the set of the given compression policies.
    template <class... Policies>
    static constexpr Codecs of() noexcept {
        Codecs set;
        ((set.codecs_[static_cast<std::size_t>(Policies::kind)] = {&Policies::compress, &Policies::decompress}), ...);
        return set;
    }

    /// Returns true if blocks of this kind can be read and written. That is always so for Kind::none.
    constexpr bool has(Kind kind) const noexcept {
        return kind == Kind::none || (static_cast<std::size_t>(kind) < kinds && (*this)[kind].compress != nullptr);
    }
    /// Returns the functions for `kind`, which must be in the set and must not be Kind::none.
    constexpr const Codec& operator[](Kind kind) const noexcept { return codecs_[static_cast<std::size_t>(kind)]; }

private:
    Codec codecs_[kinds]{};
};

/// Names a set of compression policies as a type, such as `Libraries<Lz4, Zstd>`. Their headers must be included.
template <class... Policies>
struct Libraries {
    /// The set, which has static storage duration.
    static constexpr Codecs codecs = Codecs::of<Policies...>();
};

struct Lz4;
struct Zstd;

/// The compression libraries of this build: LZ4 if `KVILT_WITH_LZ4` is defined, and Zstandard if `KVILT_WITH_ZSTD` is.
///
/// The CMake targets `kvilt::lz4` and `kvilt::zstd` define these macros. They affect only this alias, which is the
/// default template argument of the functions that open a Database. The source files of a program may therefore differ
/// in them, and `kvilt::compiled` needs neither library.
#if defined(KVILT_WITH_LZ4) && defined(KVILT_WITH_ZSTD)
using Linked = Libraries<Lz4, Zstd>;
#elif defined(KVILT_WITH_LZ4)
using Linked = Libraries<Lz4>;
#elif defined(KVILT_WITH_ZSTD)
using Linked = Libraries<Zstd>;
#else
using Linked = Libraries<>;
#endif

} // namespace kvilt::inline KVILT_ABI::compression

namespace kvilt::inline KVILT_ABI::detail {

// Says how to make an algorithm available, for an error message.
[[KVILT_COLD]] inline const char* how_to_link(compression::Kind kind) noexcept {
    return kind == compression::Kind::lz4 ? "link the CMake target kvilt::lz4, or build with -DKVILT_WITH_LZ4 -llz4"
                                          : "link the CMake target kvilt::zstd, or build with -DKVILT_WITH_ZSTD -lzstd";
}

} // namespace kvilt::inline KVILT_ABI::detail

#include <kvilt/detail/core/restore_macros.def>
