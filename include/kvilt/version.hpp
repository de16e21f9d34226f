// The library version. The build and packaging scripts read it from here; it is not defined anywhere else.
#pragma once

/// The major version of kvilt.
#define KVILT_VERSION_MAJOR 0
/// The minor version of kvilt.
#define KVILT_VERSION_MINOR 20
/// The patch version of kvilt.
#define KVILT_VERSION_PATCH 0
