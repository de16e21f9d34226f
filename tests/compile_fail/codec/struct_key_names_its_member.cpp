// expect: {"device"}, Device>
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/core/range.hpp>

struct Device {
    const void* address = nullptr;
};
struct Session {
    std::string user;
    Device device;
};

kvilt::Range refused() { return kvilt::prefix(kvilt::key<Session>({})); }
