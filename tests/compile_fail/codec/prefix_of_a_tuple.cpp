// expect: kvilt: a store's own keys are byte strings
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/core/batch.hpp>

using namespace kvilt;

Range refused() { return prefix(std::tuple("eu", 7)); }
