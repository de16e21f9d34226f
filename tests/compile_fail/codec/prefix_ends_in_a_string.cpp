// expect: kvilt: this key ends in a complete string or vector
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/core/range.hpp>

struct Name {
    int tenant = 0;
    std::string text;
};

kvilt::Range refused() { return kvilt::prefix(kvilt::key<Name>({7, "an"})); }
