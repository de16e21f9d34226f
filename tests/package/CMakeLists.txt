# A consumer project. USE selects how it uses kvilt:
#   installed    the installed package, in a program without exceptions
#   components   the installed package with component libraries, through a CMake without file sets and pkg-config
#   compiled     the installed kvilt::compiled, in a program that also has a header-only file
#   fetched      a copy of the source, in a project that has its own Boost
cmake_minimum_required(VERSION 3.20...4.4)
project(consumer LANGUAGES CXX)

function(must_refuse reason)
    find_package(kvilt ${ARGN} QUIET)
    if(kvilt_FOUND)
        message(FATAL_ERROR "find_package(kvilt ${ARGN}) should have failed")
    elseif(NOT "${kvilt_CONSIDERED_VERSIONS} ${kvilt_NOT_FOUND_MESSAGE}" MATCHES "${reason}")
        message(FATAL_ERROR "find_package(kvilt ${ARGN}) did not report \"${reason}\": ${kvilt_NOT_FOUND_MESSAGE}")
    endif()
endfunction()

add_executable(consumer test_package/test_package.cpp)

if(USE STREQUAL "installed")
    must_refuse("^${VERSION}" 0.0.9)
    must_refuse("^${VERSION}" ${NEXT_VERSION})
    must_refuse("there is no such component" ${VERSION} COMPONENTS snappy)
    find_package(kvilt ${VERSION} REQUIRED)
    set_target_properties(consumer PROPERTIES SOURCES main.cpp)
    target_compile_options(consumer PRIVATE -fno-exceptions -fno-rtti)
elseif(USE STREQUAL "components")
    set(CMAKE_VERSION 3.20.0)
    find_package(kvilt ${VERSION} REQUIRED COMPONENTS ${COMPONENTS})
    foreach(component IN LISTS COMPONENTS)
        string(TOUPPER ${component} upper)
        target_compile_definitions(consumer PRIVATE WITH_${upper})
        target_link_libraries(consumer PRIVATE kvilt::${component})
    endforeach()

    find_package(PkgConfig)
    if(PkgConfig_FOUND)
        pkg_check_modules(kvilt_pc REQUIRED IMPORTED_TARGET kvilt>=${VERSION})
        add_executable(by_pkg_config test_package/test_package.cpp)
        target_compile_features(by_pkg_config PRIVATE cxx_std_23)
        target_link_libraries(by_pkg_config PRIVATE PkgConfig::kvilt_pc)
    else()
        message(STATUS "Skipping the test of kvilt.pc: pkg-config is not installed")
    endif()
elseif(USE STREQUAL "compiled")
    find_package(kvilt ${VERSION} REQUIRED)
    find_package(kvilt ${VERSION} REQUIRED) # large projects find a package more than once
    add_library(header_only STATIC mixed_header_only.cpp)
    target_compile_options(header_only PRIVATE -O1)
    target_link_libraries(header_only PRIVATE kvilt::kvilt)
    set_target_properties(consumer PROPERTIES SOURCES mixed_main.cpp)
    target_link_libraries(consumer PRIVATE header_only kvilt::compiled)

    # A library that links kvilt::compiled can be exported.
    add_library(exported INTERFACE)
    target_link_libraries(exported INTERFACE kvilt::compiled)
    install(TARGETS exported EXPORT exported)
    install(EXPORT exported DESTINATION cmake)
elseif(USE STREQUAL "fetched")
    find_path(boost_dir boost/hana.hpp REQUIRED)
    add_library(boost_headers INTERFACE)
    add_library(Boost::headers ALIAS boost_headers)
    target_include_directories(boost_headers SYSTEM INTERFACE ${boost_dir})
    set(CMAKE_DISABLE_FIND_PACKAGE_Boost ON)

    include(FetchContent)
    FetchContent_Declare(kvilt SOURCE_DIR ${KVILT})
    FetchContent_MakeAvailable(kvilt)
    if(TARGET kvilt_warnings)
        message(FATAL_ERROR "kvilt builds its tests, examples or benchmarks inside another project")
    endif()
endif()

target_link_libraries(consumer PRIVATE kvilt::kvilt)

# kvilt::compiled is available in every scenario, but it is built only if the project links it.
if(NOT TARGET kvilt::compiled)
    message(FATAL_ERROR "kvilt does not define the target kvilt::compiled")
elseif(NOT USE STREQUAL "compiled")
    target_compile_options(kvilt_compiled PRIVATE --built-although-nothing-links-it)
endif()
