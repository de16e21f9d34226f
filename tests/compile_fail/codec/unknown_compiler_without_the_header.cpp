// expect: kvilt: this compiler spells names in an unknown way
#define __PRETTY_FUNCTION__ "a signature without template arguments"
#include <kvilt/codec/value_codec.hpp>
