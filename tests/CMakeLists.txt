# CMake finds every test by its location:
#   quick/*_test.cpp            smoke tests of every policy and preset; the core of the quick suite
#   unit/<area>/**/*_test.cpp   mirrors include/kvilt/; one executable and one test per area (but see `unit_groups`)
#   conformance/                one suite for all front ends, run by unit/front, unit/ring and remote/
#   golden/                     stores in each format version, and an independent reader
#   compositions/**/*_test.cpp  one executable per first word of the file name, and one test per file
#   simulation/**/*_test.cpp    crash, fault and ring simulations, grouped like compositions/
#   remote/**/*_test.cpp        tests with real servers, grouped likewise; skipped if their component is missing
#   pairwise/                   the `pairwise` target, which runs the conformance suite on a sample of all policies
#   fuzz/*_fuzz.cpp             libFuzzer targets, each with a test that replays its corpus
#   compile_fail/**/*.cpp       code that must fail to compile with a given diagnostic
#   tidy/                       checks of the source text, and the `lint` target
#   coverage/                   the `coverage` target
#   objects/                    checks of the generated object code
#   instructions/               instruction counts per operation
#   compile_cost/               the cost of compiling a program that uses a store
#   platforms/                  what differs between operating systems and compilers; see .ci/platforms
#   package/                    installation and packaging
#   tool/                       the kvilt tool (examples/tool/), run on golden stores and on its documented sessions
# With KVILT_TESTS_TOGETHER, the tests keep their names but share fewer executables. See `joined`.
find_package(doctest REQUIRED)

add_library(kvilt_test_main OBJECT main.cpp)
target_compile_features(kvilt_test_main PUBLIC cxx_std_23)
target_link_libraries(kvilt_test_main PUBLIC doctest::doctest PRIVATE kvilt::kvilt)
# Compile each assertion to a single call instead of a try block. An exception thrown inside an assertion still fails
# the test case, but also ends it.
target_compile_definitions(kvilt_test_main PUBLIC DOCTEST_CONFIG_SUPER_FAST_ASSERTS)

# Most tests take longer to compile than to run, so only the long-running ones get these options.
set(KVILT_LONG_TEST_OPTIONS "" CACHE STRING "Extra compiler options for long-running tests")
set(KVILT_LONG_TESTS "^unit_(memtable|testing)$|^compositions_(budget|large|space)$|^simulation_(ring|stores)$"
    CACHE STRING "Regular expression that matches the long-running test executables")
target_compile_options(kvilt_test_main PRIVATE ${KVILT_LONG_TEST_OPTIONS})
target_compile_options(kvilt_compiled PRIVATE ${KVILT_LONG_TEST_OPTIONS}) # simulations spend most of their time here

# The sanitizer presets use this to select the tests in which sanitizers can find more than assertions do.
set(KVILT_ONLY_TESTS "" CACHE STRING "Compile only the test files whose path under tests/ matches this regex")

include(together.cmake)

# Each translation unit recompiles the standard templates and the common stores, which takes about 25 s with g++. To
# save that time, KVILT_TESTS_TOGETHER merges the matching executables into the ones below. Each row has the form
# <executable>=<regex>, and the first match wins.
# See docs/decisions/0064-offer-optional-separate-compilation-of-cold-functions.md.
set(joined
    "simulation_ring=^simulation_ring$"
    "long_tests=${KVILT_LONG_TESTS}"
    "unit_documented_rings=^unit_presets$"
    "unit_store=^unit_allocations$"
    "unit_parts=^unit_(bench|codec|compose|conflict|core|env|log|partition|table|tool)$"
    "compositions=^(compositions|simulation)_"
    "remote=^remote_")
if(KVILT_ONLY_TESTS) # a selection has few files for each executable, so more of them fit into one unit
    list(INSERT joined 2
        "unit_ring=^unit_(ring|documented_rings)$"
        "unit_store=^unit_(store|collections|golden)$|^compositions_")
endif()

# The quick suite. No process that builds it may need 2 GB of memory, which .ci/run checks. That limits a translation
# unit to about a minute of g++'s time, so the files that match a row of `quick_units` form a unit of their own.
set(quick_names "^quick_|^unit_(collections|golden)$")
set(quick_units
    "/unit/txn/"
    "/unit/collections/(older_rows|upgrade)_test"
    "/unit/collections/(index|oversized_entries|table)_test")

# kvilt_add_test_files(<name> <variable> <sources>...): adds the sources to the executable <name>, or to the executable
# that replaces it, and sets <variable> to that executable.
function(kvilt_add_test_files name variable)
    set(executable ${name})
    foreach(row IN LISTS joined)
        string(REPLACE "=" ";" row "${row}")
        list(GET row 1 names)
        if(KVILT_TESTS_TOGETHER AND name MATCHES "${names}")
            list(GET row 0 executable)
            break()
        endif()
    endforeach()
    set(${variable} ${executable} PARENT_SCOPE)
    set(executables ${executables} ${executable} PARENT_SCOPE)
    set(files_in_${executable} ${files_in_${executable}} ${ARGN} PARENT_SCOPE)
endfunction()

# kvilt_test_executable(<name> <sources>...)
function(kvilt_test_executable name)
    set(sources ${ARGN})
    add_executable(${name})
    if(name MATCHES "${quick_names}")
        set_target_properties(${name} PROPERTIES KVILT_SMALL_HEAP ON)
        foreach(row IN LISTS quick_units)
            set(own ${sources})
            list(FILTER own INCLUDE REGEX ${row})
            list(FILTER sources EXCLUDE REGEX ${row})
            list(FIND quick_units ${row} part)
            kvilt_test_units(${name}_part${part} units ${own})
            target_sources(${name} PRIVATE ${units})
        endforeach()
    endif()
    kvilt_test_units(${name} units ${sources})
    target_sources(${name} PRIVATE ${units})
    if(name STREQUAL "quick_stores") # tests the header-only form, which is slower to compile
        target_link_libraries(${name} PRIVATE kvilt::kvilt)
    else()
        target_link_libraries(${name} PRIVATE kvilt::compiled)
    endif()
    target_link_libraries(${name} PRIVATE kvilt_test_main kvilt_warnings)
    target_compile_definitions(${name} PRIVATE
        KVILT_SOURCE_DIR="${CMAKE_SOURCE_DIR}"
        KVILT_GOLDEN_DIR="${CMAKE_CURRENT_SOURCE_DIR}/golden")
    set(components lz4 zstd)
    if(name MATCHES "^remote")
        list(APPEND components postgres etcd redis)
    endif()
    foreach(component IN LISTS components)
        if(TARGET kvilt::${component})
            target_link_libraries(${name} PRIVATE kvilt::${component})
        endif()
    endforeach()
    if(name MATCHES "^long_tests$|${KVILT_LONG_TESTS}")
        target_compile_options(${name} PRIVATE ${KVILT_LONG_TEST_OPTIONS})
    endif()
    if("${ARGN}" MATCHES "/unit/allocations/")
        target_sources(${name} PRIVATE unit/allocations/allocations.cpp)
    endif()
    if("${ARGN}" MATCHES "/unit/store/plugin_test")
        add_library(test_plugin MODULE unit/store/plugin.cpp)
        target_link_libraries(test_plugin PRIVATE kvilt::kvilt kvilt_warnings)
        # Unique symbols would keep the plugin loaded without kvilt's help.
        target_compile_options(test_plugin PRIVATE -fvisibility=hidden $<$<CXX_COMPILER_ID:GNU>:-fno-gnu-unique>)
        target_compile_definitions(${name} PRIVATE KVILT_TEST_PLUGIN="$<TARGET_FILE:test_plugin>")
        target_link_libraries(${name} PRIVATE ${CMAKE_DL_LIBS})
        add_dependencies(${name} test_plugin)
    endif()
    if(NOT name MATCHES "^remote") # remote tests spend most of their time in the servers
        add_dependencies(behaviour_tests ${name})
    endif()
endfunction()

# kvilt_test(<name> <label> <timeout in seconds> <command>...)
function(kvilt_test name label timeout_s)
    add_test(NAME ${name} COMMAND ${ARGN})
    # Fail the test if its filter matches no test cases.
    set_tests_properties(${name} PROPERTIES LABELS "${label}" TIMEOUT ${timeout_s}
        FAIL_REGULAR_EXPRESSION "test cases: +0 ")
endfunction()

# The tests that run library code, as opposed to checking its source. The sanitizer presets build only this target.
add_custom_target(behaviour_tests)

# kvilt_test_files(<variable> <glob>): the test files to compile, including those in subfolders. They are sorted by file
# name, so moving a file to another folder does not change the files that it is compiled with.
function(kvilt_test_files variable glob)
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${glob})
    list(SORT sources COMPARE FILE_BASENAME)
    if(KVILT_ONLY_TESTS)
        list(FILTER sources INCLUDE REGEX "/tests/${KVILT_ONLY_TESTS}")
    endif()
    set(${variable} ${sources} PARENT_SCOPE)
endfunction()

# Folders under unit/ whose tests instantiate the same stores share an executable, so that those stores are compiled
# only once. Each row has the form <executable>=<folders or files>, and the last match wins. Every other folder gets an
# executable named after it.
set(unit_groups
    "store=backend|backup|database|engine|expiry|front|monitoring|salvage|shards|transfer"
    "store=codec/alternatives|codec/time|secondary"
    "store=collections/field_types|collections/multi_valued|collections/sequence"
    "store=collections/atomic_upgrade"
    "store=collections/edits|codec/portable_schemas"
    "ring=allocations/ring_hot_path|transfer/dual_store"
    "documented_rings=ring/(client|commit|disk_faults|durability|golden_rings|metrics|storage_errors|ttl_formats)"
    "documented_rings=ring/(isolation/stalls|membership/consistent_hashing|open/first_disk|open/restored_ring)"
    "documented_rings=ring/(membership/bad_disk_during_move|repair/admin_races|repair/damage_repair)"
    "collections=txn"
    "env=testing/memory_world")

kvilt_test_files(sources unit/*_test.cpp)
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize") # the sanitizers and these tests both replace operator new
    list(FILTER sources EXCLUDE REGEX "/unit/allocations/")
endif()
set(unit_names)
foreach(source IN LISTS sources)
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/unit OUTPUT_VARIABLE path)
    string(REGEX REPLACE "/.*" "" name ${path})
    foreach(group IN LISTS unit_groups)
        string(REPLACE "=" ";" group "${group}")
        list(GET group 1 folders)
        if(path MATCHES "^(${folders})(/|_test[.]cpp$)")
            list(GET group 0 name)
        endif()
    endforeach()
    list(APPEND unit_names unit_${name})
    list(APPEND files_unit_${name} ${source})
endforeach()
list(REMOVE_DUPLICATES unit_names)
set(executables)
foreach(name IN LISTS unit_names)
    kvilt_add_test_files(${name} executable_of_${name} ${files_${name}})
endforeach()

# Removes the sources that need a component that is not installed.
function(kvilt_remove_without_engine variable)
    set(sources ${${variable}})
    foreach(source IN LISTS sources)
        file(STRINGS ${source} engines REGEX "^#include <kvilt/(postgres|etcd|redis)[.]hpp>")
        string(REGEX MATCHALL "postgres|etcd|redis" engines "${engines}")
        foreach(engine IN LISTS engines)
            if(NOT TARGET kvilt::${engine})
                list(REMOVE_ITEM sources ${source})
            endif()
        endforeach()
    endforeach()
    set(${variable} ${sources} PARENT_SCOPE)
endfunction()

foreach(kind compositions simulation remote)
    kvilt_test_files(sources ${kind}/*_test.cpp)
    kvilt_remove_without_engine(sources)
    set(names ${sources})
    list(TRANSFORM names REPLACE "^.*/([a-z]+)(_[a-z_]+)?_test.cpp$" "\\1")
    list(REMOVE_DUPLICATES names)
    foreach(name IN LISTS names)
        set(own ${sources})
        list(FILTER own INCLUDE REGEX "/${name}_[a-z_]*test.cpp$")
        kvilt_add_test_files(${kind}_${name} executable ${own})
        foreach(source IN LISTS own)
            cmake_path(GET source FILENAME file)
            string(REGEX REPLACE "_test.cpp$" "" test ${kind}_${file})
            kvilt_test(${test} ${kind} 1200 ${executable} --source-file=*/tests/${kind}*/${file})
        endforeach()
    endforeach()
endforeach()

# One executable per file, so that the files compile in parallel and within the quick suite's memory.
kvilt_test_files(sources quick/*_test.cpp)
set(quick_files)
foreach(source IN LISTS sources)
    cmake_path(GET source STEM name)
    string(REGEX REPLACE "^(.*)_test$" "quick_\\1" name ${name})
    set(files_${name} ${source})
    kvilt_add_test_files(${name} executable_of_${name} ${source})
    list(APPEND quick_files ${name})
endforeach()

list(REMOVE_DUPLICATES executables)
foreach(executable IN LISTS executables)
    kvilt_test_executable(${executable} ${files_in_${executable}})
endforeach()

# The README's test command builds the target `quick_tests`, runs the label `quick`, and builds `quick_summary`.
add_custom_target(quick_tests)
add_custom_target(quick_summary COMMAND ${CMAKE_COMMAND} -D LOG=${CMAKE_BINARY_DIR}/Testing/Temporary/LastTest.log
    -P ${CMAKE_CURRENT_SOURCE_DIR}/quick/summary.cmake)
foreach(name IN LISTS unit_names quick_files)
    set(executable ${executable_of_${name}})
    set(labels unit)
    if(name STREQUAL "unit_allocations")
        set(labels allocations)
    elseif(name IN_LIST quick_files)
        set(labels compositions)
    endif()
    if(name MATCHES "${quick_names}")
        list(APPEND labels quick)
        add_dependencies(quick_tests ${executable})
    endif()
    # Excludes the other files instead of selecting its own, so that test cases defined in headers still run.
    set(others ${files_in_${executable}})
    list(REMOVE_ITEM others ${files_${name}})
    string(REPLACE "${CMAKE_CURRENT_SOURCE_DIR}/" "*/" others "${others}")
    list(JOIN others "," others)
    list(TRANSFORM others PREPEND --source-file-exclude=)
    kvilt_test(${name} "${labels}" 1200 ${executable} ${others})
    if(name MATCHES "^unit_(ring|documented_rings|store|table)$") # the longest tests start first
        set_tests_properties(${name} PROPERTIES COST 200)
    endif()
    if(name STREQUAL "unit_ring") # has taken 15 minutes on a slow machine
        set_tests_properties(${name} PROPERTIES TIMEOUT 1800)
    endif()
endforeach()

set(is_linux_host OFF)
if(CMAKE_SYSTEM_NAME STREQUAL "Linux" AND NOT CMAKE_CROSSCOMPILING)
    set(is_linux_host ON)
endif()
include(platforms/platforms.cmake)
if(NOT is_linux_host) # the remaining tests need its tools
    return()
endif()

include(fuzz/fuzz.cmake)

# ---- Checks of the sources, the compiler output and the packages.

add_executable(tidy tidy/tidy_test.cpp)
target_link_libraries(tidy PRIVATE kvilt_test_main kvilt_warnings)
target_compile_definitions(tidy PRIVATE
    KVILT_SOURCE_DIR="${CMAKE_SOURCE_DIR}"
    KVILT_VERSION="${PROJECT_VERSION}")
add_test(NAME tidy COMMAND tidy)
set_tests_properties(tidy PROPERTIES LABELS house)

add_executable(fast_math fast_math/fast_math_test.cpp)
target_link_libraries(fast_math PRIVATE kvilt::kvilt kvilt_test_main kvilt_warnings)
target_compile_options(fast_math PRIVATE -O2 -ffast-math)
target_link_options(fast_math PRIVATE -ffast-math)
kvilt_test(fast_math house 60 fast_math)

include(headers_alone.cmake)
include(tidy/lint.cmake)
include(coverage/coverage.cmake)

# The sanitizer presets use clang, so check g++ here: its -fsanitize=undefined changes what counts as a constant
# expression.
file(CONFIGURE OUTPUT nested_structs.cpp CONTENT [[
#include <kvilt/codec/value_codec.hpp>
#include <vector>
struct Leaf { int x; };
struct Tree { Leaf leaf; std::vector<Tree> children; };
struct Forest { Leaf a; Leaf b; Tree t; };
static_assert(kvilt::ValueCodec<Forest>::schema == 289069642);
]])
add_test(NAME schema_hash_with_ubsan
    COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsanitize=undefined -fsyntax-only -I${CMAKE_SOURCE_DIR}/include
        ${CMAKE_CURRENT_BINARY_DIR}/nested_structs.cpp)
set_tests_properties(schema_hash_with_ubsan PROPERTIES LABELS house)

add_test(NAME foreign_macros
    COMMAND ${CMAKE_CXX_COMPILER} -std=c++23 -fsyntax-only -I${CMAKE_SOURCE_DIR}/include
        ${CMAKE_CURRENT_SOURCE_DIR}/tidy/foreign_macros.cpp)
set_tests_properties(foreign_macros PROPERTIES LABELS house)

# Compile-fail tests. They run with the main compiler, and also with clang if the main compiler is g++.
set(compilers ${CMAKE_CXX_COMPILER})
find_program(KVILT_SECOND_COMPILER clang++-19)
mark_as_advanced(KVILT_SECOND_COMPILER)
if(KVILT_SECOND_COMPILER AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    list(APPEND compilers ${KVILT_SECOND_COMPILER})
endif()
option(KVILT_COMPILE_FAIL_IN_TURNS "Run each compile-failure test with one compiler only (g++ gets every 16th)" OFF)
set(compile_fail_dir ${CMAKE_CURRENT_BINARY_DIR}/compile_fail)
set(compile_fail_options -DKVILT_SEPARATE_COMPILATION) # the .ipp files take most of the time, and see no user types
function(kvilt_compile_fail name compiler source)
    cmake_path(GET compiler FILENAME compiler_name)
    set(headers ${compile_fail_dir}/${compiler_name}/headers.hpp)
    if(name MATCHES "_without_.*_header$") # the precompiled header would supply the missing include
        set(headers kvilt/version.hpp)
    endif()
    add_test(NAME compile_fail_${name}_${compiler_name}
        COMMAND ${CMAKE_COMMAND} -D COMPILER=${compiler} -D SOURCE=${source} -D INCLUDE=${CMAKE_SOURCE_DIR}/include
            -D OPTIONS=${compile_fail_options} -D HEADERS=${headers}
            -P ${CMAKE_CURRENT_SOURCE_DIR}/compile_fail/check.cmake)
    set_tests_properties(compile_fail_${name}_${compiler_name} PROPERTIES LABELS compile_fail TIMEOUT 120
        FIXTURES_REQUIRED compile_fail_headers_${compiler_name})
endfunction()

# Precompile every header that these tests include, so that each test takes about a second.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS compile_fail/*.cpp)
kvilt_remove_without_engine(sources)
set(includes)
foreach(source IN LISTS sources)
    file(STRINGS ${source} lines REGEX "^#include <kvilt/")
    list(APPEND includes ${lines})
endforeach()
list(REMOVE_DUPLICATES includes)
list(JOIN includes "\n" includes)
foreach(compiler IN LISTS compilers)
    cmake_path(GET compiler FILENAME compiler_name)
    set(header ${compile_fail_dir}/${compiler_name}/headers.hpp)
    file(CONFIGURE OUTPUT ${header} CONTENT "#pragma once\n${includes}\n")
    set(options ${compile_fail_options})
    if(compiler_name MATCHES "clang") # saves each test a second of instantiating the headers' templates
        list(APPEND options -fpch-instantiate-templates)
    endif()
    add_test(NAME compile_fail_headers_${compiler_name}
        COMMAND ${compiler} -std=c++23 ${options} -I${CMAKE_SOURCE_DIR}/include -x c++-header ${header}
            -o ${header}.gch)
    set_tests_properties(compile_fail_headers_${compiler_name} PROPERTIES LABELS compile_fail TIMEOUT 300
        FIXTURES_SETUP compile_fail_headers_${compiler_name})
endforeach()
foreach(source IN LISTS sources)
    cmake_path(GET source STEM name)
    set(judges ${compilers})
    if(KVILT_COMPILE_FAIL_IN_TURNS)
        math(EXPR turn "(0${turn} + 1) % 16")
        list(GET compilers -1 judges) # clang, which is twice as fast
        if(turn EQUAL 0)
            list(GET compilers 0 judges)
        endif()
    endif()
    foreach(compiler IN LISTS judges)
        kvilt_compile_fail(${name} ${compiler} ${source})
    endforeach()
endforeach()

# Test the checker itself, on a source that compiles, one with the wrong diagnostic, and one that has it too late.
set(planted_dir ${CMAKE_CURRENT_BINARY_DIR}/planted)
file(CONFIGURE OUTPUT ${planted_dir}/accepted.cpp CONTENT "// expect: these words\nint main() {}\n")
file(CONFIGURE OUTPUT ${planted_dir}/misnamed.cpp CONTENT "// expect: these words\nstatic_assert(false, \"b\");\n")
file(CONFIGURE OUTPUT ${planted_dir}/late.cpp
    CONTENT "// expect: these words\nstatic_assert(false, \"b\"); static_assert(false, \"these words\");\n")
kvilt_compile_fail(check_sees_acceptance ${CMAKE_CXX_COMPILER} ${planted_dir}/accepted.cpp)
kvilt_compile_fail(check_sees_another_reason ${CMAKE_CXX_COMPILER} ${planted_dir}/misnamed.cpp)
kvilt_compile_fail(check_sees_an_earlier_error ${CMAKE_CXX_COMPILER} ${planted_dir}/late.cpp)
cmake_path(GET CMAKE_CXX_COMPILER FILENAME compiler_name)
set_tests_properties(compile_fail_check_sees_acceptance_${compiler_name}
    PROPERTIES PASS_REGULAR_EXPRESSION "The file compiled, but should")
set_tests_properties(compile_fail_check_sees_another_reason_${compiler_name}
    compile_fail_check_sees_an_earlier_error_${compiler_name}
    PROPERTIES PASS_REGULAR_EXPRESSION "Compilation failed, but without")

# Each call must be refused unless the front end claims its capability. See conformance/claims.hpp.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS conformance/calls.def)
file(STRINGS ${CMAKE_CURRENT_SOURCE_DIR}/conformance/calls.def calls REGEX "^CALL")
list(GET compilers -1 fastest)
foreach(call IN LISTS calls)
    string(REGEX MATCH "^CALL[(]([a-z_]+), ([a-z_]+), (.*)[)]$" match "${call}")
    set(source ${compile_fail_dir}/unclaimed_${CMAKE_MATCH_1}.cpp)
    file(CONFIGURE OUTPUT ${source} @ONLY CONTENT [[
// expect: static assertion failed
#include "@CMAKE_CURRENT_SOURCE_DIR@/conformance/claims.hpp"
auto refused(conformance::Claiming<kvilt::Capability::@CMAKE_MATCH_2@, false>& front_end) { return @CMAKE_MATCH_3@; }
]])
    kvilt_compile_fail(unclaimed_${CMAKE_MATCH_1} ${fastest} ${source})
endforeach()

# An unsupported platform or language standard must produce a clear message before any other compiler error.
set(platforms "a 64-bit system=-m32" "C++23=-std=c++20")
if(NOT CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|AMD64")
    list(POP_FRONT platforms)
endif()
foreach(platform IN LISTS platforms)
    string(REGEX MATCH "^(.*)=(-.*)$" match ${platform})
    set(source ${planted_dir}/platform${CMAKE_MATCH_2}.cpp)
    file(CONFIGURE OUTPUT ${source} CONTENT "// expect: kvilt needs @CMAKE_MATCH_1@\n" @ONLY)
    add_test(NAME compile_fail_platform${CMAKE_MATCH_2}
        COMMAND ${CMAKE_COMMAND} -D COMPILER=${CMAKE_CXX_COMPILER} -D OPTIONS=${CMAKE_MATCH_2} -D SOURCE=${source}
            -D INCLUDE=${CMAKE_SOURCE_DIR}/include -D HEADERS=${CMAKE_SOURCE_DIR}/include/kvilt/core/bytes.hpp
            -P ${CMAKE_CURRENT_SOURCE_DIR}/compile_fail/check.cmake)
    set_tests_properties(compile_fail_platform${CMAKE_MATCH_2} PROPERTIES LABELS compile_fail TIMEOUT 120)
endforeach()

# Inspect the symbols of one composition to check that it contains no code for features that it does not use.
add_library(object_hash_cache OBJECT objects/hash_cache.cpp)
target_link_libraries(object_hash_cache PRIVATE kvilt::kvilt kvilt_warnings)
target_compile_options(object_hash_cache PRIVATE -O1 -UKVILT_ENABLE_ASSERTS)
add_test(NAME object_hash_cache COMMAND ${CMAKE_COMMAND} -D NM=${CMAKE_NM}
    -D OBJECT=$<TARGET_OBJECTS:object_hash_cache> -P ${CMAKE_CURRENT_SOURCE_DIR}/objects/check.cmake)
set_tests_properties(object_hash_cache PROPERTIES LABELS house)

# Check that prefetches survive optimization. Compilers readily drop a call that only prefetches, and no other test
# would notice.
if(CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|AMD64" AND CMAKE_OBJDUMP)
    add_library(object_prefetches OBJECT objects/prefetches.cpp)
    target_link_libraries(object_prefetches PRIVATE kvilt::kvilt kvilt_warnings)
    target_compile_options(object_prefetches PRIVATE -O2 -UKVILT_ENABLE_ASSERTS)
    add_test(NAME object_prefetches COMMAND ${CMAKE_COMMAND} -D OBJDUMP=${CMAKE_OBJDUMP} -D COUNT=7
        -D OBJECT=$<TARGET_OBJECTS:object_prefetches> -P ${CMAKE_CURRENT_SOURCE_DIR}/objects/prefetches.cmake)
    set_tests_properties(object_prefetches PROPERTIES LABELS house)
endif()

# Instruction counts for a put, a get, a scan step and the recovery of one record. The expected counts are valid only
# for g++ 12 with these flags.
find_package(Python3 COMPONENTS Interpreter QUIET)
find_program(KVILT_VALGRIND valgrind)
find_path(KVILT_VALGRIND_INCLUDE_DIR valgrind/callgrind.h)
mark_as_advanced(KVILT_VALGRIND KVILT_VALGRIND_INCLUDE_DIR)
if(NOT KVILT_VALGRIND OR NOT KVILT_VALGRIND_INCLUDE_DIR OR NOT Python3_Interpreter_FOUND)
    message(STATUS "Skipping the instruction counts: they need valgrind and python3")
elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION MATCHES "^12[.]")
    add_executable(instructions instructions/main.cpp instructions/database.cpp instructions/rings.cpp)
    # mold adds instructions to each call into a shared library. Listed last, this flag overrides kvilt_warnings.
    target_link_libraries(instructions PRIVATE kvilt::kvilt kvilt_warnings -fuse-ld=bfd)
    target_include_directories(instructions SYSTEM PRIVATE ${KVILT_VALGRIND_INCLUDE_DIR})
    set_target_properties(instructions PROPERTIES UNITY_BUILD ON) # shared code is optimized only once
    # g++ inlines less in large files. Lift that limit, so that one store's counts do not depend on the other stores.
    target_compile_options(instructions PRIVATE -O2 -g0 -DNDEBUG -UKVILT_ENABLE_ASSERTS --param=inline-unit-growth=1000)
    add_test(NAME instructions COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/instructions/compare.py
        $<TARGET_FILE:instructions> ${CMAKE_CURRENT_SOURCE_DIR}/instructions/expected.txt)
    set_tests_properties(instructions PROPERTIES LABELS house TIMEOUT 300)
endif()

if(Python3_Interpreter_FOUND AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION MATCHES "^12[.]")
    add_test(NAME compile_cost COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/compile_cost/compare.py
        ${CMAKE_CXX_COMPILER} ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/compile_cost/expected.txt)
    set_tests_properties(compile_cost PROPERTIES LABELS house TIMEOUT 600 COST 100) # long, so start it early
endif()

# Too slow for every change, because each composition is a program of its own.
if(Python3_Interpreter_FOUND)
    add_custom_target(pairwise USES_TERMINAL VERBATIM
        COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/pairwise/run.py ${CMAKE_CXX_COMPILER}
            $<TARGET_OBJECTS:kvilt_test_main> $<TARGET_FILE:kvilt_compiled>)
    add_dependencies(pairwise kvilt_test_main kvilt_compiled)
endif()

# The size of the public API, and the checked-in list of its stable names.
find_program(KVILT_DOXYGEN doxygen)
if(Python3_Interpreter_FOUND AND KVILT_DOXYGEN)
    add_test(NAME stable_names
        COMMAND Python3::Interpreter -B ${CMAKE_SOURCE_DIR}/docs/site/surface.py ${KVILT_DOXYGEN})
    set_tests_properties(stable_names PROPERTIES LABELS house)
endif()

# Formatting differs between versions of clang-format, so only version 19 is used.
find_program(KVILT_CLANG_FORMAT clang-format-19)
mark_as_advanced(KVILT_CLANG_FORMAT)
file(GLOB_RECURSE sources CONFIGURE_DEPENDS
    ${CMAKE_SOURCE_DIR}/include/*.[chi]pp ${CMAKE_SOURCE_DIR}/tests/*.[ch]pp
    ${CMAKE_SOURCE_DIR}/examples/*.[ch]pp ${CMAKE_SOURCE_DIR}/bench/*.[ch]pp)
if(KVILT_CLANG_FORMAT)
    add_test(NAME format COMMAND ${KVILT_CLANG_FORMAT} --dry-run -Werror --ferror-limit=1 ${sources})
    set_tests_properties(format PROPERTIES LABELS house)
endif()

if(Python3_Interpreter_FOUND)
    add_test(NAME conanfile_syntax COMMAND Python3::Interpreter -c
        "compile(open('${CMAKE_SOURCE_DIR}/conanfile.py').read(), 'conanfile.py', 'exec')")
    add_test(NAME vcpkg_syntax COMMAND Python3::Interpreter -m json.tool ${CMAKE_SOURCE_DIR}/vcpkg.json)
    add_test(NAME benchmark_report COMMAND Python3::Interpreter -B ${CMAKE_SOURCE_DIR}/bench/report --check)
    set_tests_properties(conanfile_syntax vcpkg_syntax benchmark_report PROPERTIES LABELS house)

    # Read the golden stores with an independent implementation that shares no code with kvilt.
    file(GLOB stores CONFIGURE_DEPENDS golden/*/*.txt golden/*/custom/*.txt)
    foreach(expected IN LISTS stores)
        cmake_path(REMOVE_EXTENSION expected OUTPUT_VARIABLE store)
        cmake_path(RELATIVE_PATH store BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/golden OUTPUT_VARIABLE name)
        add_test(NAME golden_reader_${name}
            COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/golden/reader.py ${store} ${expected})
        set_tests_properties(golden_reader_${name} PROPERTIES LABELS house TIMEOUT 60)
    endforeach()
else()
    message(STATUS "Skipping the independent reader of the golden stores: python3 is not installed")
endif()

include(package/package.cmake)
