cmake_minimum_required(VERSION 3.23...4.4) # the presets need 3.25, which is the version in Debian 12

# The version is defined only in include/kvilt/version.hpp.
foreach(part MAJOR MINOR PATCH)
    file(STRINGS include/kvilt/version.hpp line REGEX "define KVILT_VERSION_${part} ")
    string(REGEX MATCH "[0-9]+$" version_${part} "${line}")
endforeach()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS include/kvilt/version.hpp)

project(kvilt
    VERSION ${version_MAJOR}.${version_MINOR}.${version_PATCH}
    DESCRIPTION "A key-value store assembled from policies at compile time"
    LANGUAGES CXX)

include(CMakePackageConfigHelpers)
include(GNUInstallDirs)

set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # kvilt has no modules, and the scan would preprocess every file a second time

# Users who only configure and install kvilt should not need the test framework.
set(build_tests ${PROJECT_IS_TOP_LEVEL})
if(PROJECT_IS_TOP_LEVEL AND NOT DEFINED KVILT_BUILD_TESTS)
    find_package(doctest QUIET)
    if(NOT doctest_FOUND)
        set(build_tests OFF)
        message(STATUS "Skipping the tests: doctest is not installed (Debian: doctest-dev). "
            "Install it and configure with -D KVILT_BUILD_TESTS=ON")
    endif()
endif()

option(KVILT_INSTALL "Install the headers and the CMake package" ${PROJECT_IS_TOP_LEVEL})
option(KVILT_BUILD_TESTS "Build the tests" ${build_tests})
option(KVILT_BUILD_EXAMPLES "Build the examples" ${PROJECT_IS_TOP_LEVEL})
option(KVILT_WARNINGS_AS_ERRORS "Treat warnings as errors when building the tests" ON)
option(KVILT_BUILD_BENCH "Build the benchmarks" ${PROJECT_IS_TOP_LEVEL})

# ---- Dependencies. This build and the installed package use the same code to find them.

set(package_dir ${CMAKE_CURRENT_BINARY_DIR}/package)
file(CONFIGURE OUTPUT ${package_dir}/kviltFind.cmake @ONLY CONTENT [=[
# kvilt_find(<name> <header> [<library>...]) defines the target kvilt::<name> if the header and libraries exist.
function(kvilt_find name header)
    if(TARGET kvilt::${name})
        return()
    endif()
    find_path(KVILT_${name}_INCLUDE_DIR ${header} PATH_SUFFIXES postgresql) # where Debian has libpq-fe.h
    mark_as_advanced(KVILT_${name}_INCLUDE_DIR)
    if(NOT KVILT_${name}_INCLUDE_DIR)
        return()
    endif()
    set(libraries)
    foreach(library IN LISTS ARGN)
        if(TARGET gRPC::${library}) # prefer the project's own gRPC target, which may be static and need more libraries
            list(APPEND libraries gRPC::${library})
            continue()
        endif()
        if(library STREQUAL "pq" AND TARGET PostgreSQL::PostgreSQL) # likewise
            list(APPEND libraries PostgreSQL::PostgreSQL)
            continue()
        endif()
        find_library(KVILT_${library}_LIBRARY ${library})
        mark_as_advanced(KVILT_${library}_LIBRARY)
        if(NOT KVILT_${library}_LIBRARY)
            return()
        endif()
        list(APPEND libraries ${KVILT_${library}_LIBRARY})
    endforeach()
    add_library(kvilt::${name} INTERFACE IMPORTED GLOBAL)
    target_include_directories(kvilt::${name} SYSTEM INTERFACE ${KVILT_${name}_INCLUDE_DIR})
    target_link_libraries(kvilt::${name} INTERFACE ${libraries})
    if(name MATCHES "^(lz4|zstd)$") # makes the algorithm available to a Database
        string(TOUPPER KVILT_WITH_${name} macro)
        target_compile_definitions(kvilt::${name} INTERFACE ${macro})
    endif()
endfunction()

kvilt_find(xxhash xxhash.h) # used header-only, so there is nothing to link

# Components are the optional dependencies. A kvilt header that needs one has the component's name in its path. For each
# component, we list the header and libraries to find, and the Debian packages that provide them.
set(kvilt_components lz4 zstd postgres etcd redis)
set(kvilt_lz4_files lz4.h lz4)
set(kvilt_zstd_files zstd.h zstd)
set(kvilt_postgres_files libpq-fe.h pq)
set(kvilt_etcd_files protozero/pbf_reader.hpp grpc gpr)
set(kvilt_redis_files hiredis/read.h hiredis ssl crypto)
set(kvilt_lz4_debian liblz4-dev)
set(kvilt_zstd_debian libzstd-dev)
set(kvilt_postgres_debian libpq-dev)
set(kvilt_etcd_debian "libgrpc-dev libprotozero-dev")
set(kvilt_redis_debian "libhiredis-dev libssl-dev")
]=])
include(${package_dir}/kviltFind.cmake)

find_package(Threads REQUIRED)
if(NOT TARGET Boost::headers) # the target already exists if the project includes Boost as a subdirectory
    find_package(Boost 1.74 REQUIRED CONFIG)
endif()
if(NOT TARGET kvilt::xxhash)
    message(FATAL_ERROR "kvilt needs xxhash.h: install xxHash (Debian: libxxhash-dev) or add its location "
        "to CMAKE_PREFIX_PATH")
endif()

# ---- The library.

file(GLOB_RECURSE headers CONFIGURE_DEPENDS include/kvilt/*.[hi]pp include/kvilt/*.def include/kvilt/src/*)

add_library(kvilt INTERFACE)
add_library(kvilt::kvilt ALIAS kvilt)
target_sources(kvilt INTERFACE FILE_SET HEADERS BASE_DIRS include FILES ${headers})
# CMake before 3.23 ignores the file sets of installed packages, so it needs an explicit include directory.
target_include_directories(kvilt INTERFACE $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
target_compile_features(kvilt INTERFACE cxx_std_23)
target_link_libraries(kvilt INTERFACE Boost::headers kvilt::xxhash Threads::Threads)
# The object files of a program with stores have more sections than Windows' default format can count. MSVC's
# traditional preprocessor passes __VA_ARGS__ on as one argument.
target_compile_options(kvilt INTERFACE
    "$<$<AND:$<PLATFORM_ID:Windows>,$<COMPILE_LANG_AND_ID:CXX,GNU>>:-Wa,-mbig-obj>"
    "$<$<COMPILE_LANG_AND_ID:CXX,MSVC>:/bigobj;/Zc:preprocessor>")

include(include/kvilt/src/compiled.cmake)

foreach(component IN LISTS kvilt_components)
    kvilt_find(${component} ${kvilt_${component}_files})
endforeach()

# ---- The package.

if(KVILT_INSTALL)
    set(install_dir ${CMAKE_INSTALL_DATADIR}/cmake/kvilt)
    file(CONFIGURE OUTPUT ${package_dir}/kviltConfig.cmake @ONLY CONTENT [=[
include(CMakeFindDependencyMacro)
find_dependency(Threads)
if(NOT TARGET Boost::headers)
    find_dependency(Boost 1.74 CONFIG)
endif()
include(${CMAKE_CURRENT_LIST_DIR}/kviltFind.cmake)
if(NOT TARGET kvilt::xxhash)
    set(kvilt_FOUND FALSE)
    set(kvilt_NOT_FOUND_MESSAGE "kvilt needs xxhash.h: install xxHash (Debian: libxxhash-dev).")
    return()
endif()
include(${CMAKE_CURRENT_LIST_DIR}/kviltTargets.cmake)
get_target_property(kvilt_include_dirs kvilt::kvilt INTERFACE_INCLUDE_DIRECTORIES)
list(GET kvilt_include_dirs 0 kvilt_INCLUDE_DIR)
include(${kvilt_INCLUDE_DIR}/kvilt/src/compiled.cmake)

foreach(component IN LISTS kvilt_FIND_COMPONENTS)
    if(component IN_LIST kvilt_components)
        kvilt_find(${component} ${kvilt_${component}_files})
        set(kvilt_reason "its libraries are not installed (Debian: ${kvilt_${component}_debian})")
    else()
        list(JOIN kvilt_components ", " kvilt_reason)
        set(kvilt_reason "there is no such component, only ${kvilt_reason}")
    endif()
    set(kvilt_${component}_FOUND FALSE)
    if(component IN_LIST kvilt_components AND TARGET kvilt::${component})
        set(kvilt_${component}_FOUND TRUE)
    elseif(kvilt_FIND_REQUIRED_${component})
        set(kvilt_FOUND FALSE)
        set(kvilt_NOT_FOUND_MESSAGE "kvilt's component ${component}: ${kvilt_reason}.")
    endif()
endforeach()
]=])
    write_basic_package_version_file(${package_dir}/kviltConfigVersion.cmake
        COMPATIBILITY SameMinorVersion ARCH_INDEPENDENT)
    install(TARGETS kvilt EXPORT kviltTargets FILE_SET HEADERS)
    install(EXPORT kviltTargets NAMESPACE kvilt:: DESTINATION ${install_dir})
    install(DIRECTORY ${package_dir}/ DESTINATION ${install_dir})
    install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR})

    # The pkg-config file, for builds without CMake. It does not link xxHash, because only the header is used. It does
    # not list Boost, which has no pkg-config file.
    file(RELATIVE_PATH include_dir ${CMAKE_INSTALL_FULL_DATADIR}/pkgconfig ${CMAKE_INSTALL_FULL_INCLUDEDIR})
    file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/kvilt.pc @ONLY CONTENT [=[
includedir=${pcfiledir}/@include_dir@

Name: kvilt
Description: @PROJECT_DESCRIPTION@
Version: @PROJECT_VERSION@
Requires.private: libxxhash
Cflags: -I${includedir}
Libs: -pthread
]=])
    install(FILES ${CMAKE_CURRENT_BINARY_DIR}/kvilt.pc DESTINATION ${CMAKE_INSTALL_DATADIR}/pkgconfig)
endif()

if(PROJECT_IS_TOP_LEVEL)
    add_subdirectory(docs)
endif()

# ---- Tests, examples and benchmarks.

if(KVILT_BUILD_TESTS OR KVILT_BUILD_EXAMPLES OR KVILT_BUILD_BENCH)
    set(CMAKE_CXX_EXTENSIONS OFF)
    add_library(kvilt_warnings INTERFACE)
    if(MSVC) # includes clang-cl
        target_compile_options(kvilt_warnings INTERFACE /W3 /utf-8)
        target_compile_definitions(kvilt_warnings INTERFACE _CRT_SECURE_NO_WARNINGS)
    else()
        target_compile_options(kvilt_warnings INTERFACE -Wall -Wextra -Wpedantic -Wshadow -Wconversion)
    endif()
    if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
        target_compile_options(kvilt_warnings INTERFACE -Wthread-safety)
    endif()
    # The demo must still build with a newer compiler that has more warnings.
    if(KVILT_BUILD_TESTS AND KVILT_WARNINGS_AS_ERRORS AND NOT MSVC)
        target_compile_options(kvilt_warnings INTERFACE -Werror)
    endif()
    if(KVILT_BUILD_TESTS) # Release builds are for benchmarks
        target_compile_definitions(kvilt_warnings INTERFACE $<$<NOT:$<CONFIG:Release>>:KVILT_ENABLE_ASSERTS>)
    endif()
    # g++ collects garbage when its heap exceeds ggc-min-heapsize (in KiB), or the live data if that is larger, by
    # ggc-min-expand percent. The defaults collect from 256 MiB on, which frees little and takes an eighth of the
    # compile time, and then let the heap grow to twice the live data.
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
        # The README's commands promise that no process needs 2 GB. Their large targets set KVILT_SMALL_HEAP.
        set(small_heap --param=ggc-min-heapsize=1000000 --param=ggc-min-expand=20)
        set(large_heap)
        cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
        if(memory_mib GREATER_EQUAL 16000)
            set(large_heap --param=ggc-min-heapsize=3000000 --param=ggc-min-expand=40)
        endif()
        target_compile_options(kvilt_warnings INTERFACE
            "$<IF:$<BOOL:$<TARGET_PROPERTY:KVILT_SMALL_HEAP>>,${small_heap},${large_heap}>")
    endif()
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU") # inlining std::move and std::forward removes 5% of the emitted functions
        target_compile_options(kvilt_warnings INTERFACE -ffold-simple-inlines)
    endif()
    # GNU ld is slow on the test objects, which have over 100,000 sections each.
    if(KVILT_BUILD_TESTS AND CMAKE_SYSTEM_NAME STREQUAL "Linux" AND NOT CMAKE_CROSSCOMPILING)
        include(CheckLinkerFlag)
        check_linker_flag(CXX -fuse-ld=mold KVILT_HAS_MOLD)
        if(KVILT_HAS_MOLD)
            target_link_options(kvilt_warnings INTERFACE -fuse-ld=mold)
        endif()
    endif()
    target_link_libraries(kvilt_compiled PRIVATE kvilt_warnings)
    find_package(SQLite3 QUIET) # the oracle for queries, and a peer in benchmarks
    if(SQLite3_FOUND AND NOT TARGET SQLite3::SQLite3) # its name before CMake 4.3
        add_library(SQLite3::SQLite3 ALIAS SQLite::SQLite3)
    endif()
    enable_testing()
endif()
if(KVILT_BUILD_TESTS)
    add_subdirectory(tests)
endif()
if(KVILT_BUILD_EXAMPLES)
    add_subdirectory(examples)
endif()
if(KVILT_BUILD_BENCH)
    add_subdirectory(bench)
endif()
