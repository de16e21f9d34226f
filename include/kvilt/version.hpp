// The library version. The build and packaging scripts read it from here; it is not defined anywhere else.
#pragma once

/// The major version of kvilt.
#define KVILT_VERSION_MAJOR 0
/// The minor version of kvilt.
#define KVILT_VERSION_MINOR 39
/// The patch version of kvilt.
#define KVILT_VERSION_PATCH 0

/// The inline namespace that holds all of kvilt. It changes with every minor release, so that libraries built with
/// different releases can share a program without violating the one-definition rule. Never spell it in your code.
#define KVILT_ABI v0_39
