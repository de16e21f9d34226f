// expect: kvilt: this type cannot be a value
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/core/batch.hpp>

#include <vector>

class Account {
public:
    int number() const { return number_; }

private:
    int number_ = 0;
};

void refused(kvilt::Batch& batch) { batch.put("key", std::vector<Account>(7)); }
