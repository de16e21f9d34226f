// expect: kvilt: write std::optional<Descending<T>>
#include <kvilt/codec/descending.hpp>

kvilt::Descending<std::optional<int>> refused;
