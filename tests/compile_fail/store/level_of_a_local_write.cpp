// expect: kvilt: this write cannot have a context or a consistency level
#include <kvilt/core/write_options.hpp>

kvilt::WriteOptions refused{.level = kvilt::ConsistencyLevel::all};
