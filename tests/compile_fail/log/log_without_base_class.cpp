// expect: kvilt: a log policy must derive from kvilt::ext::FileLog
#include <kvilt/store.hpp>

using namespace kvilt;

struct Standalone {
    using Options = NoOptions;
    static constexpr Slot slot = Slot::log;
    static constexpr std::string_view name = "Standalone";
    static constexpr std::string_view format = "standalone";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs};
    static Result<void> validate(const Options&);
};

using Refused = Store<memtable::Art<>, Standalone>;
