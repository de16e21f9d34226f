// expect: kvilt: only a backend has an ext::Trait
#include <kvilt/store.hpp>

static_assert(kvilt::ext::Provides<kvilt::Store<>, kvilt::ext::Trait::embedded>);
