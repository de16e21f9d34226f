# Windows on x86-64, built with MinGW-w64 and run under Wine.
set(CMAKE_SYSTEM_NAME Windows)
set(CMAKE_SYSTEM_PROCESSOR AMD64)
set(CMAKE_CXX_COMPILER x86_64-w64-mingw32-g++-posix)
# Without inlining, the largest tests have more section names than the assembler of binutils 2.40 can store.
set(CMAKE_CXX_FLAGS_INIT -O1)
set(CMAKE_CROSSCOMPILING_EMULATOR ${CMAKE_CURRENT_LIST_DIR}/wine)
include(${CMAKE_CURRENT_LIST_DIR}/common.cmake)
