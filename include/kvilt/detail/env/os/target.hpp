// Identifies the operating system.
// docs/decisions/0100-keep-the-operating-system-and-the-compiler-in-one-layer.md
//
// This folder is the lowest layer of kvilt: it includes no other header of the library.
#pragma once

// A test may define KVILT_MACOS on Linux, and supply the system calls that only macOS has.
#if defined(_WIN32)
#define KVILT_WINDOWS
#elif defined(__APPLE__) || defined(KVILT_MACOS)
#undef KVILT_MACOS
#define KVILT_MACOS
#elif defined(__linux__)
#define KVILT_LINUX
#else
#error "kvilt runs on Linux, macOS and Windows, and has not been ported to this system"
#endif

#ifndef KVILT_WINDOWS
#define KVILT_HAS_SOCKETS // the POSIX interface, on which the remote backends are built
#endif
