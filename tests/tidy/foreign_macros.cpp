// Must compile: kvilt after the macros of other libraries, which must still be defined afterwards.
#include <netdb.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/sysmacros.h>
#include <syslog.h>
#include <termios.h>
#include <version>

#if __has_include(<term.h>)
#include <curses.h>
#include <term.h>
#endif

#if __has_include(<X11/Xutil.h>)
#include <X11/Xutil.h>
#else
#define None 0L
#define Always 2
#define Bool int
#endif

// Qt
#define emit
#define forever for (;;)
#define signals public
#define slots

// windows.h
#define far
#define interface struct
#define max(a, b) ((a) > (b) ? (a) : (b))
#define min(a, b) ((a) < (b) ? (a) : (b))
#define near
#define small char

// Apple
#define check(condition)
#define nil nullptr
#define require(condition, label) goto label
#define verify(condition)

#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/ring/mirrored.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#if !defined(slots) || !defined(small) || !defined(check)
#error "a macro was not restored"
#endif
static_assert(max(None, Always) == 2);

kvilt::Result<int> uses_kvilts_macros(kvilt::Result<int> given) {
    KVILT_TRY_ASSIGN(number, given);
    return number;
}
