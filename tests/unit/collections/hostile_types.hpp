// Types from a namespace whose functions have the same names as kvilt's helpers. If argument-dependent lookup (ADL) so
// much as considers one of these functions, compilation fails.
#pragma once

#include <chrono>
#include <string>

namespace hostile {

template <class... Arguments>
struct Trap {
    static_assert(sizeof...(Arguments) == 0, "kvilt has made an unqualified call with a user's type");
    using type = void;
};

#define KVILT_TRAP(name)                                                                                               \
    template <class..., class... Arguments>                                                                            \
    typename Trap<Arguments...>::type name(Arguments&&...)
KVILT_TRAP(add_function);
KVILT_TRAP(append_key_members);
KVILT_TRAP(append_key_part);
KVILT_TRAP(call_visitor);
KVILT_TRAP(conversion_by);
KVILT_TRAP(convert_key);
KVILT_TRAP(count_of);
KVILT_TRAP(fit_first_members);
KVILT_TRAP(fit_key);
KVILT_TRAP(fit_part);
KVILT_TRAP(flatten);
KVILT_TRAP(for_each_member);
KVILT_TRAP(is_empty);
KVILT_TRAP(read_key_members);
KVILT_TRAP(read_key_part);
KVILT_TRAP(refuse_member);
KVILT_TRAP(run_change);
KVILT_TRAP(side_of);
KVILT_TRAP(to_bits);
KVILT_TRAP(to_sortable);
KVILT_TRAP(view_value);
KVILT_TRAP(wants_more);
#undef KVILT_TRAP

enum class Color : std::uint8_t { red, green };

struct Label {
    Color color{};
    std::string text{};
    bool operator==(const Label&) const = default;
};

struct Callback {
    void operator()(const auto&...) const {}
    void operator&() const = delete;
};

} // namespace hostile
