// expect: kvilt: each element of a container must encode to at least one byte.
#include <kvilt/codec/value_codec.hpp>

#include <vector>

auto refused() { return kvilt::ValueCodec<std::vector<std::monostate>>::decode(""); }
