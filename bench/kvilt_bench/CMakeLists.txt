# Each engine's source files start with the engine's name. Engines that are not installed are skipped.
file(GLOB sources CONFIGURE_DEPENDS *.cpp engines/all.cpp engines/reference_caches.cpp)
add_library(kvilt_bench_harness OBJECT ${sources})
target_link_libraries(kvilt_bench_harness PUBLIC kvilt::kvilt kvilt_warnings)

option(KVILT_BENCH_DATABASE_ONLY "Leave all of kvilt's engines except kvilt-database out of kvilt_bench" OFF)
if(KVILT_BENCH_DATABASE_ONLY)
    set_property(SOURCE engines/all.cpp APPEND PROPERTY COMPILE_DEFINITIONS KVILT_BENCH_DATABASE_ONLY)
endif()

# kvilt_bench_program(<name>) links the harness and the other stores with kvilt's compositions.
function(kvilt_bench_program name)
    add_executable(${name} engines/kvilt_database.cpp)
    target_link_libraries(${name} PRIVATE kvilt_bench_harness)
    if(KVILT_BENCH_DATABASE_ONLY)
        return()
    endif()
    file(GLOB sources CONFIGURE_DEPENDS engines/kvilt_*.cpp)
    list(FILTER sources EXCLUDE REGEX "_(database|lz4|zstd)[.]cpp$")
    target_sources(${name} PRIVATE ${sources})
    foreach(component lz4 zstd)
        if(TARGET kvilt::${component})
            string(TOUPPER ${component} upper)
            target_sources(${name} PRIVATE engines/kvilt_lsm_${component}.cpp)
            target_compile_definitions(${name} PRIVATE KVILT_BENCH_${upper})
            target_link_libraries(${name} PRIVATE kvilt::${component})
        endif()
    endforeach()
endfunction()
kvilt_bench_program(kvilt_bench)

set(KVILT_BENCH_BASELINE "" CACHE PATH "The include directory of another kvilt version, for kvilt_bench --baseline")
if(KVILT_BENCH_BASELINE)
    kvilt_bench_program(kvilt_bench_baseline)
    target_include_directories(kvilt_bench_baseline BEFORE PRIVATE ${KVILT_BENCH_BASELINE})
endif()

# Only this file sees the newer Boost. kvilt itself keeps the version that the project found.
find_path(KVILT_BENCH_BOOST_INCLUDE_DIR boost/unordered/concurrent_flat_map.hpp)
if(KVILT_BENCH_BOOST_INCLUDE_DIR)
    target_sources(kvilt_bench_harness PRIVATE engines/boost.cpp)
    target_compile_definitions(kvilt_bench_harness PRIVATE KVILT_BENCH_BOOST)
    if(NOT KVILT_BENCH_BOOST_INCLUDE_DIR IN_LIST CMAKE_CXX_IMPLICIT_INCLUDE_DIRECTORIES)
        set_property(SOURCE engines/boost.cpp PROPERTY COMPILE_OPTIONS -isystem ${KVILT_BENCH_BOOST_INCLUDE_DIR})
    endif()
else()
    message(STATUS "kvilt_bench: skipping Boost's hash maps; set KVILT_BENCH_BOOST_INCLUDE_DIR to Boost 1.83 or later")
endif()

set(KVILT_BENCH_ROCKSDB_ROOT "" CACHE PATH
    "RocksDB's installation prefix, such as a conda environment, or its build directory (default: the system's)")
if(NOT KVILT_BENCH_ROCKSDB_ROOT STREQUAL "${KVILT_BENCH_ROCKSDB_ROOT_BEFORE}")
    unset(KVILT_BENCH_ROCKSDB_INCLUDE_DIR CACHE)
    unset(KVILT_BENCH_ROCKSDB_LIBRARY CACHE)
    set(KVILT_BENCH_ROCKSDB_ROOT_BEFORE "${KVILT_BENCH_ROCKSDB_ROOT}" CACHE INTERNAL "")
endif()
if(KVILT_BENCH_ROCKSDB_ROOT)
    find_path(KVILT_BENCH_ROCKSDB_INCLUDE_DIR rocksdb/db.h NO_DEFAULT_PATH REQUIRED
        PATHS ${KVILT_BENCH_ROCKSDB_ROOT}/include ${KVILT_BENCH_ROCKSDB_ROOT}/../include)
    find_library(KVILT_BENCH_ROCKSDB_LIBRARY rocksdb NO_DEFAULT_PATH REQUIRED
        PATHS ${KVILT_BENCH_ROCKSDB_ROOT} ${KVILT_BENCH_ROCKSDB_ROOT}/lib)
endif()

# kvilt_peer(<name> <header> <library> <package>) adds the sources for another store, if that store is installed.
function(kvilt_peer name header library package)
    string(TOUPPER ${name} upper)
    find_path(KVILT_BENCH_${upper}_INCLUDE_DIR ${header})
    find_library(KVILT_BENCH_${upper}_LIBRARY ${library})
    mark_as_advanced(KVILT_BENCH_${upper}_INCLUDE_DIR KVILT_BENCH_${upper}_LIBRARY)
    if(NOT KVILT_BENCH_${upper}_INCLUDE_DIR OR NOT KVILT_BENCH_${upper}_LIBRARY)
        message(STATUS "kvilt_bench: skipping ${name}, which is not installed (Debian: ${package})")
        return()
    endif()
    file(GLOB sources CONFIGURE_DEPENDS engines/${name}.cpp engines/${name}_*.cpp)
    target_sources(kvilt_bench_harness PRIVATE ${sources})
    target_compile_definitions(kvilt_bench_harness PRIVATE KVILT_BENCH_${upper})
    target_include_directories(kvilt_bench_harness SYSTEM PRIVATE ${KVILT_BENCH_${upper}_INCLUDE_DIR})
    target_link_libraries(kvilt_bench_harness PUBLIC ${KVILT_BENCH_${upper}_LIBRARY})
endfunction()
kvilt_peer(rocksdb rocksdb/db.h rocksdb librocksdb-dev)
kvilt_peer(leveldb leveldb/db.h leveldb libleveldb-dev)
kvilt_peer(lmdb lmdb.h lmdb liblmdb-dev)
kvilt_peer(tkrzw tkrzw_dbm_hash.h tkrzw libtkrzw-dev)
kvilt_peer(wiredtiger wiredtiger.h wiredtiger libwiredtiger-dev)
kvilt_peer(sqlite sqlite3.h sqlite3 libsqlite3-dev)

if(KVILT_BENCH_ROCKSDB_LIBRARY)
    # Detect a library that was built with assertions by looking for a call to the assertion failure handler.
    set(dynamic)
    if(NOT KVILT_BENCH_ROCKSDB_LIBRARY MATCHES "[.]a$")
        set(dynamic -D)
    endif()
    execute_process(COMMAND ${CMAKE_NM} ${dynamic} --undefined-only ${KVILT_BENCH_ROCKSDB_LIBRARY}
        OUTPUT_VARIABLE symbols ERROR_QUIET)
    if(symbols MATCHES "__assert_fail")
        message(STATUS "kvilt_bench: ${KVILT_BENCH_ROCKSDB_LIBRARY} was built with assertions; "
            "set KVILT_BENCH_ROCKSDB_ROOT to use a release build")
        set_property(SOURCE engines/rocksdb.cpp APPEND PROPERTY COMPILE_DEFINITIONS KVILT_BENCH_ROCKSDB_ASSERTS)
    endif()
    if(EXISTS ${KVILT_BENCH_ROCKSDB_ROOT}/lib/libstdc++.so.6) # conda-forge's build needs its own, newer runtime
        target_link_libraries(kvilt_bench_harness PUBLIC ${KVILT_BENCH_ROCKSDB_ROOT}/lib/libstdc++.so.6)
    endif()
    if(NOT dynamic) # a static library must be linked with its own dependencies
        foreach(library lz4 zstd snappy z bz2 gflags)
            find_library(KVILT_BENCH_${library}_LIBRARY ${library})
            mark_as_advanced(KVILT_BENCH_${library}_LIBRARY)
            if(KVILT_BENCH_${library}_LIBRARY)
                target_link_libraries(kvilt_bench_harness PUBLIC ${KVILT_BENCH_${library}_LIBRARY})
            endif()
        endforeach()
        target_link_libraries(kvilt_bench_harness PUBLIC ${CMAKE_DL_LIBS})
    endif()
endif()

add_test(NAME bench_kvilt_bench COMMAND kvilt_bench --entries 2000 --synced 16 --rounds 1
    --without-limits)
set_tests_properties(bench_kvilt_bench PROPERTIES LABELS bench TIMEOUT 300)
if(KVILT_BENCH_DATABASE_ONLY)
    return()
endif()
add_test(NAME bench_kvilt_bench_by_name COMMAND kvilt_bench --engines kvilt-lsm-cached,kvilt-cache,lru,s3-fifo
    --workloads readsmallcache,readurls,scanurls,scanurlsreverse,cachetraces --entries 2000 --operations 10k --rounds 1
    --without-limits)
add_test(NAME bench_kvilt_bench_time_slices COMMAND kvilt_bench --engines kvilt-lsm,kvilt-lsm@baseline
    --baseline $<TARGET_FILE:kvilt_bench> --time-slice-ms 4 --workloads fillrandom,readrandom --entries 20k --rounds 1
    --without-limits)
set_tests_properties(bench_kvilt_bench_by_name bench_kvilt_bench_time_slices PROPERTIES LABELS bench TIMEOUT 300)
