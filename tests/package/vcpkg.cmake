# Builds the vcpkg port of this source, and builds header-only and compiled programs against it. The test needs no
# network, because empty ports stand in for the dependencies, which are installed on the system.
# cmake -D VCPKG=<vcpkg> -D VCPKG_ROOT=<its directory with ports> -D OUT=<directory> -P vcpkg.cmake
cmake_minimum_required(VERSION 3.23...4.4)
cmake_path(SET root NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../..)
set(ENV{VCPKG_ROOT} ${VCPKG_ROOT})
set(ENV{VCPKG_FORCE_SYSTEM_BINARIES} 1) # use the system's CMake

function(run)
    execute_process(COMMAND ${ARGN} WORKING_DIRECTORY ${OUT} COMMAND_ERROR_IS_FATAL ANY)
endfunction()

file(REMOVE_RECURSE ${OUT})
file(COPY ${root}/CMakeLists.txt ${root}/LICENSE ${root}/docs ${root}/include DESTINATION ${OUT}/kvilt)
run(${CMAKE_COMMAND} -E tar czf kvilt.tar.gz kvilt)
run(${CMAKE_COMMAND} -D OUT=${OUT}/ports -D ARCHIVE=file://${OUT}/kvilt.tar.gz -P ${CMAKE_CURRENT_LIST_DIR}/ports.cmake)

file(MAKE_DIRECTORY ${OUT}/downloads)
foreach(library boost-hana xxhash lz4 zstd libpq grpc protozero hiredis openssl)
    file(WRITE ${OUT}/system/${library}/vcpkg.json "{\"name\": \"${library}\", \"version\": \"0\"}")
    file(WRITE ${OUT}/system/${library}/portfile.cmake "set(VCPKG_POLICY_EMPTY_PACKAGE enabled)")
endforeach()

set(triplet x64-linux)
if(CMAKE_HOST_SYSTEM_PROCESSOR MATCHES "aarch64|arm64")
    set(triplet arm64-linux)
endif()
# vcpkg uses the nearest manifest, which would otherwise be kvilt's own if OUT is inside the source tree.
file(WRITE ${OUT}/vcpkg.json [[{"name": "consumer", "version": "0",
    "dependencies": [{"name": "kvilt", "features": ["lz4", "zstd", "postgres", "etcd", "redis"]}]}]])
execute_process(COMMAND ${VCPKG} install --triplet ${triplet} --binarysource=clear
    --overlay-ports=ports/vcpkg --overlay-ports=system --downloads-root=downloads --x-buildtrees-root=buildtrees
    --x-packages-root=packages --x-install-root=installed
    WORKING_DIRECTORY ${OUT} OUTPUT_VARIABLE output ERROR_VARIABLE output RESULT_VARIABLE code)
message("${output}")
if(NOT code EQUAL 0 OR output MATCHES "post-build check problem")
    message(FATAL_ERROR "vcpkg rejected the port")
endif()

run(${CMAKE_COMMAND} -S ${CMAKE_CURRENT_LIST_DIR}/test_package -B program -D CMAKE_CXX_STANDARD=23
    -D CMAKE_PREFIX_PATH=${OUT}/installed/${triplet})
run(${CMAKE_COMMAND} --build program)
foreach(program test_package test_header_only test_compiled)
    run(program/${program})
endforeach()
