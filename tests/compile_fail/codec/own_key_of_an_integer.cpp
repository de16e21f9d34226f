// expect: kvilt: a store's own keys are byte strings
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/core/batch.hpp>

using namespace kvilt;

void refused(Batch& batch) { batch.put(7, "seven"); }
