// expect: kvilt: a table policy needs a class `Writer` with the constructor `Writer(TableOutput&, const Options&)`.
#include <kvilt/store.hpp>
#include <kvilt/table/custom.hpp>

struct Empty {
    using Options = kvilt::NoOptions;
    static constexpr kvilt::Slot slot = kvilt::Slot::table;
    static constexpr std::string_view name = "Empty";
    static constexpr std::string_view format = "empty/1";
    static constexpr kvilt::Capabilities provides{kvilt::Capability::sstables};
    static kvilt::Result<void> validate(const Options&) { return {}; }
};

using Refused = kvilt::assemble<Empty>;
