// expect: kvilt: only Database and DefaultStore have the option .metrics
#include <kvilt/store.hpp>

using namespace kvilt;

Store<>::Options refused{.metrics = true};
