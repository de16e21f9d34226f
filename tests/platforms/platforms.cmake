# The tests of what differs between platforms. The target `platform_tests` builds them, and their label is `platform`.
# See docs/design/testing.md.
add_custom_target(platform_tests)
set(here ${CMAKE_CURRENT_LIST_DIR})

# kvilt_platform_program(<name> <library> <sources>...)
function(kvilt_platform_program name library)
    list(TRANSFORM ARGN PREPEND ${here}/)
    add_executable(platform_${name} ${ARGN})
    target_link_libraries(platform_${name} PRIVATE ${library} doctest::doctest kvilt_warnings)
    target_compile_definitions(platform_${name} PRIVATE DOCTEST_CONFIG_SUPER_FAST_ASSERTS)
    add_dependencies(platform_tests platform_${name})
endfunction()

function(kvilt_platform_test name library)
    kvilt_platform_program(${ARGV})
    kvilt_test(platform_${name} platform 1200 platform_${name})
endfunction()

# One program has the tests that use the real file system and other processes, and the store that .ci/release passes
# from one platform to the next.
kvilt_platform_test(stores kvilt::compiled stores_test.cpp)
target_compile_definitions(platform_stores PRIVATE KVILT_GOLDEN_DIR="${here}/../golden")

if(WIN32)
    kvilt_platform_test(windows kvilt::compiled windows_test.cpp windows_header_test.cpp windows_plugin_test.cpp)
    add_library(platform_plugin MODULE ${here}/windows_plugin.cpp)
    target_link_libraries(platform_plugin PRIVATE kvilt::compiled kvilt_warnings)
    set_target_properties(platform_plugin PROPERTIES PREFIX "")
    add_dependencies(platform_windows platform_plugin)

    # These only have to compile.
    add_library(platform_headers OBJECT ${here}/windows_header_first.cpp ${here}/windows_header_last.cpp)
    target_link_libraries(platform_headers PRIVATE kvilt::kvilt kvilt_warnings)
    add_dependencies(platform_tests platform_headers)
    if(NOT MSVC)
        foreach(name postgres etcd redis)
            add_test(NAME platform_refuses_${name} COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only -x c++
                -I${CMAKE_SOURCE_DIR}/include ${CMAKE_SOURCE_DIR}/include/kvilt/${name}.hpp)
            set_tests_properties(platform_refuses_${name} PROPERTIES LABELS platform
                PASS_REGULAR_EXPRESSION "need Linux or macOS" FAIL_REGULAR_EXPRESSION "error: .*error: ")
        endforeach()
    endif()
elseif(is_linux_host)
    # Runs the code for macOS, and the code for compilers without builtins.
    kvilt_platform_test(macos_calls kvilt::kvilt macos_calls_test.cpp)
    target_compile_definitions(platform_macos_calls PRIVATE KVILT_MACOS KVILT_WITHOUT_BUILTINS)
    target_link_options(platform_macos_calls PRIVATE
        LINKER:--wrap=fcntl,--wrap=fstatfs,--wrap=fsync,--wrap=unlinkat,--wrap=pread)
endif()

find_package(Python3 COMPONENTS Interpreter QUIET)
find_path(KVILT_cli11_INCLUDE_DIR CLI/CLI.hpp)
if(KVILT_BUILD_EXAMPLES AND KVILT_cli11_INCLUDE_DIR AND Python3_Interpreter_FOUND AND NOT is_linux_host)
    add_dependencies(platform_tests kvilt_tool)
    add_test(NAME platform_tool COMMAND ${Python3_EXECUTABLE} -B ${here}/tool.py ${here}/../golden
        ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:kvilt_tool>)
    set_tests_properties(platform_tool PROPERTIES LABELS platform TIMEOUT 600)
endif()
