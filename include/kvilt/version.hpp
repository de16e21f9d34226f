// The version. The build and the packages read it from these lines; it is stated nowhere else.
#pragma once

#define KVILT_VERSION_MAJOR 0
#define KVILT_VERSION_MINOR 8
#define KVILT_VERSION_PATCH 1
