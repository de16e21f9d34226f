// expect: this field of the struct has a type that cannot be stored
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/core/batch.hpp>

struct Session {
    std::string user;
    Session* next = nullptr;
};

void refused(kvilt::Batch& batch) { batch.put("key", Session{}); }
