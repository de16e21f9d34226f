// Part of kvilt::compiled: the store that open_mirrored() opens.
//
// This file's name must sort after templates.cpp. An optimized build defines some of the same templates here, and a
// linker takes each from the first member of the archive that has it, which would pull a ring into other programs.
#include <kvilt/ring/mirrored.hpp>

template kvilt::Result<kvilt::Database>
kvilt::open_mirrored<>(const kvilt::Path&, const kvilt::presets::Mirrored::Options&, const kvilt::Environment&);
