// The interface between plugin_test.cpp and the shared library that it loads.
#pragma once

#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>

#include <functional>

struct Plugin {
    using Numbers = kvilt::Map<int, int>;

    const void* (*own_process_state)();
    void (*while_pinned)(kvilt::ext::Epochs<kvilt::threads::Many>&, const std::function<void()>&);
    Numbers (*open_numbers)(kvilt::Database&);
    kvilt::Result<void> (*put)(Numbers&);
    kvilt::Result<void> (*close)(kvilt::Database&);
    std::error_code (*error_code)(kvilt::Errc);
};
