// expect: this type cannot be a value
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/core/batch.hpp>

class Account {
public:
    explicit Account(int number) : number_(number) {}

private:
    int number_;
};

void refused(kvilt::Batch& batch) { batch.put("key", Account(7)); }
