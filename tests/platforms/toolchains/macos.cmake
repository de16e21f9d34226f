# macOS on Apple silicon, built with the clang and the system headers that Zig ships. The programs cannot be run here.
set(CMAKE_SYSTEM_NAME Darwin)
set(CMAKE_SYSTEM_PROCESSOR arm64)
set(CMAKE_CXX_COMPILER ${CMAKE_CURRENT_LIST_DIR}/zig_for_macos)
set(CMAKE_CROSSCOMPILING_EMULATOR false)
find_program(CMAKE_AR llvm-ar-19 REQUIRED)
find_program(CMAKE_RANLIB llvm-ranlib-19 REQUIRED)
find_program(CMAKE_INSTALL_NAME_TOOL llvm-install-name-tool-19 REQUIRED)
include(${CMAKE_CURRENT_LIST_DIR}/common.cmake)
