// expect: kvilt: a log policy must keep the `format` that it inherits
#include <kvilt/log/file_log.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

struct Encrypted : ext::FileLog {
    static constexpr std::string_view name = "Encrypted";
    static constexpr std::string_view format = "encrypted";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs};
};

using Refused = Store<memtable::Art<>, Encrypted>;
