# CMake finds every test by its location:
#   quick/*_test.cpp            smoke tests of every policy and preset; the core of the quick suite
#   unit/<area>/**/*_test.cpp   mirrors include/kvilt/
#   databases/                  the stores on which TEST_CASE_ON runs a test
#   conformance/                one suite for all front ends, run by unit/ and remote/
#   golden/                     stores in each format version, and an independent reader
#   compositions/**/*_test.cpp  whole stores against models, and under many threads
#   simulation/**/*_test.cpp    crash, fault and ring simulations
#   remote/**/*_test.cpp        tests with real servers; skipped if their component is missing
#   stress/, soak/              kvilt_stress, a kill test with many threads, and kvilt_soak, an oracle for cost
#   pairwise/                   the `pairwise` target, which runs the conformance suite on a sample of all policies
#   fuzz/*_fuzz.cpp             libFuzzer targets, each with a test that replays its corpus
#   compile_fail/**/*.cpp       code that must fail to compile with a given diagnostic
#   tidy/                       checks of the source text, and the `lint` target
#   coverage/                   the `coverage` target
#   objects/                    checks of the generated object code
#   instructions/               instruction counts per operation
#   compile_cost/               the cost of compiling a program that uses a store
#   platforms/                  what differs between operating systems and compilers; see .ci/release
#   package/                    installation and packaging
#   tool/                       the kvilt tool (examples/tool/), run on golden stores and on its documented sessions
# Each *_test.cpp is one test, named after its path. The first two words of that name are its executable, unless the
# file includes databases/every_store.hpp or KVILT_TESTS_TOGETHER is on.
find_package(doctest REQUIRED)

add_library(kvilt_test_main OBJECT main.cpp)
target_compile_features(kvilt_test_main PUBLIC cxx_std_23)
target_link_libraries(kvilt_test_main PUBLIC doctest::doctest PRIVATE kvilt::kvilt)
# Compile each assertion to a single call instead of a try block. An exception thrown inside an assertion still fails
# the test case, but also ends it.
target_compile_definitions(kvilt_test_main PUBLIC DOCTEST_CONFIG_SUPER_FAST_ASSERTS)

add_library(kvilt_test_options INTERFACE)
target_link_libraries(kvilt_test_options INTERFACE kvilt_warnings
    $<TARGET_NAME_IF_EXISTS:kvilt::lz4> $<TARGET_NAME_IF_EXISTS:kvilt::zstd>)

# Most tests take longer to compile than to run, so only the long-running ones get these options.
set(KVILT_LONG_TEST_OPTIONS "" CACHE STRING "Extra compiler options for long-running tests")
target_compile_options(kvilt_test_main PRIVATE ${KVILT_LONG_TEST_OPTIONS})
target_compile_options(kvilt_compiled PRIVATE ${KVILT_LONG_TEST_OPTIONS}) # simulations spend most of their time here

set(KVILT_TEST_TIMEOUT 1200 CACHE STRING "The time limit in seconds for the tests of one file")

set(is_linux_host OFF)
if(CMAKE_SYSTEM_NAME STREQUAL "Linux" AND NOT CMAKE_CROSSCOMPILING)
    set(is_linux_host ON)
endif()

include(selection.cmake)
include(together.cmake)
include(databases/databases.cmake)

# Much of the library's build time goes into the templates that its sources share. The test package_compiled builds them
# separately, as users do.
if(KVILT_TESTS_TOGETHER AND is_linux_host)
    set_target_properties(kvilt_compiled PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0 KVILT_SMALL_HEAP ON)
    target_compile_definitions(kvilt_compiled PRIVATE KVILT_INSTANTIATE_TEMPLATES=) # must precede every #include
    set_source_files_properties(${PROJECT_SOURCE_DIR}/include/kvilt/src/database_in_memory.cpp
        ${PROJECT_SOURCE_DIR}/include/kvilt/src/collections.cpp ${PROJECT_SOURCE_DIR}/include/kvilt/src/ring_control.cpp
        TARGET_DIRECTORY kvilt_compiled PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON) # that unit is near its memory limit
endif()

# With KVILT_TESTS_TOGETHER, tests that instantiate the same stores share an executable, so that those stores are
# compiled only once. Each row has the form <executable>=<start of a test's name>, and the first match wins. Executables
# named long_* get KVILT_LONG_TEST_OPTIONS.
# See docs/decisions/0064-offer-optional-separate-compilation-of-cold-functions.md.
set(shared_executables
    "quick_golden_and_simulation=unit_golden|quick_ring_simulation"
    "parts=unit_(bench|codec|compose|conflict|core|env|log|partition|table|testing_memory_world|tool)"
    "long_rings=simulation_ring"
    "long_stores=unit_(memtable|testing)|compositions_(budget|large|space)|simulation_stores"
    "documented_rings=unit_presets|unit_ring_(client|commit|disk_faults|durability|golden|metrics|storage|stories|ttl)"
    "documented_rings=unit_ring_.*(stalls|consistent_hashing|first_disk|restored|bad_disk|admin_races|damage_repair)"
    "documented_rings=unit_ring_(full_disks|open_recent|restore_(interrupted|mirror))"
    "rings=unit_(ring|allocations_ring|transfer_dual_store)"
    "stores=unit_"
    "compositions=compositions_|simulation_"
    "remote=remote_")

# kvilt_test(<name> <label> <timeout in seconds> <command>...)
function(kvilt_test name label timeout_s)
    add_test(NAME ${name} COMMAND ${ARGN})
    # Fail the test if its filter matches no test cases.
    set_tests_properties(${name} PROPERTIES LABELS "${label}" TIMEOUT ${timeout_s}
        FAIL_REGULAR_EXPRESSION "test cases: +0 ")
endfunction()

# kvilt_test_executable(<name> <sources>...)
function(kvilt_test_executable name)
    kvilt_test_units(${name} units ${ARGN})
    add_executable(${name} ${units})
    if(name STREQUAL "quick_stores" AND NOT is_linux_host) # on Linux, other tests cover the header-only form
        target_link_libraries(${name} PRIVATE kvilt::kvilt)
    else()
        target_link_libraries(${name} PRIVATE kvilt::compiled)
    endif()
    target_link_libraries(${name} PRIVATE kvilt_test_main kvilt_test_options)
    target_compile_definitions(${name} PRIVATE
        KVILT_SOURCE_DIR="${CMAKE_SOURCE_DIR}"
        KVILT_GOLDEN_DIR="${CMAKE_CURRENT_SOURCE_DIR}/golden")
    if(name MATCHES "^(quick_|unit_golden)") # no process that builds the quick suite may need 2 GB; .ci/run checks that
        set_target_properties(${name} PROPERTIES KVILT_SMALL_HEAP ON)
        add_dependencies(quick_tests ${name})
    elseif(name STREQUAL "every_store")
        target_link_libraries(${name} PRIVATE kvilt_test_sites $<TARGET_NAME_IF_EXISTS:SQLite3::SQLite3>)
    elseif(name MATCHES "^remote")
        foreach(component postgres etcd redis)
            target_link_libraries(${name} PRIVATE $<TARGET_NAME_IF_EXISTS:kvilt::${component}>)
        endforeach()
    elseif(name MATCHES "^long_")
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
endfunction()

# Removes the sources that need a component that is not installed.
function(kvilt_remove_without_engine variable)
    set(sources ${${variable}})
    if(NOT SQLite3_FOUND)
        list(FILTER sources EXCLUDE REGEX "/sqlite_test[.]cpp$")
    endif()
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

# kvilt_place_test(<path under tests/> <name variable> <executable variable>)
function(kvilt_place_test path name_variable executable_variable)
    string(REGEX REPLACE "_test[.]cpp$" "" name ${path})
    if(NOT name MATCHES "^unit/") # elsewhere, a file's name repeats its folder
        string(REGEX REPLACE "/.*/" "/" name ${name})
    endif()
    string(REPLACE "/" "_" name ${name})
    string(REGEX MATCH "^quick_.*|^[a-z]+_[a-z]+" executable ${name})
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
    file(STRINGS ${path} runs_on_every_store REGEX "^#include .*/every_store[.]hpp")
    if(runs_on_every_store)
        set(executable every_store)
    elseif(KVILT_TESTS_TOGETHER)
        foreach(row IN LISTS shared_executables)
            string(REGEX REPLACE "^.*=" "" names "${row}")
            if(name MATCHES "^(${names})")
                string(REGEX REPLACE "=.*" "" executable "${row}")
                break()
            endif()
        endforeach()
    endif()
    set(${name_variable} ${name} PARENT_SCOPE)
    set(${executable_variable} ${executable} PARENT_SCOPE)
endfunction()

# The README's test command builds the target `quick_tests`, runs the label `quick`, and builds `quick_summary`.
add_custom_target(quick_tests)
add_custom_target(quick_summary COMMAND ${CMAKE_COMMAND} -D LOG=${CMAKE_BINARY_DIR}/Testing/Temporary/LastTest.log
    -P ${CMAKE_CURRENT_SOURCE_DIR}/quick/summary.cmake)

set(executables)
foreach(kind unit compositions simulation remote quick)
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${kind}/*_test.cpp)
    list(SORT sources COMPARE FILE_BASENAME)
    kvilt_remove_without_engine(sources)
    foreach(source IN LISTS sources)
        cmake_path(RELATIVE_PATH source OUTPUT_VARIABLE path)
        kvilt_place_test(${path} name executable)
        kvilt_is_selected(selected ${name} ${executable})
        if(NOT selected)
            continue()
        endif()
        set_property(GLOBAL APPEND PROPERTY KVILT_SELECTED ${name} ${executable})
        list(APPEND executables ${executable})
        list(APPEND files_of_${executable} ${source})
        set(labels ${kind} ${executable})
        if(name MATCHES "^unit_golden")
            list(APPEND labels quick)
        endif()
        kvilt_test(${name} "${labels}" ${KVILT_TEST_TIMEOUT} ${executable} --source-file=*/tests/${path})
    endforeach()
endforeach()
list(REMOVE_DUPLICATES executables)
foreach(executable IN LISTS executables)
    kvilt_test_executable(${executable} ${files_of_${executable}})
endforeach()

# ASan's fake stacks belong to a thread, and this test's fibers outlive theirs.
if(TEST unit_store_fiber)
    set_tests_properties(unit_store_fiber PROPERTIES ENVIRONMENT ASAN_OPTIONS=detect_stack_use_after_return=0)
endif()

# The quick suite runs the main tests of every_store on one disk.
set(sources collections/map collections/index collections/atomic_upgrade txn/explicit_transaction)
list(TRANSFORM sources REPLACE ".+" "${CMAKE_CURRENT_SOURCE_DIR}/unit/\\0_test.cpp")
kvilt_test_executable(quick_collections ${sources})
target_sources(quick_collections PRIVATE databases/every_store.cpp)
target_compile_definitions(quick_collections PRIVATE KVILT_TEST_ONLY_DISK)
kvilt_test(quick_collections quick 1200 quick_collections)

include(platforms/platforms.cmake)
if(NOT is_linux_host) # the remaining tests need its tools
    return()
endif()

include(fuzz/fuzz.cmake)
include(stress/stress.cmake)
include(soak/soak.cmake)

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
# for g++ 16 with these flags.
find_package(Python3 COMPONENTS Interpreter QUIET)
find_program(KVILT_VALGRIND valgrind)
find_path(KVILT_VALGRIND_INCLUDE_DIR valgrind/callgrind.h)
mark_as_advanced(KVILT_VALGRIND KVILT_VALGRIND_INCLUDE_DIR)
if(NOT KVILT_VALGRIND OR NOT KVILT_VALGRIND_INCLUDE_DIR OR NOT Python3_Interpreter_FOUND)
    message(STATUS "Skipping the instruction counts: they need valgrind and python3")
elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION MATCHES "^16[.]")
    add_executable(instructions instructions/main.cpp instructions/database.cpp instructions/rings.cpp)
    # mold adds instructions to each call into a shared library. Listed last, this flag overrides kvilt_warnings.
    target_link_libraries(instructions PRIVATE kvilt::kvilt kvilt_warnings -fuse-ld=bfd)
    target_include_directories(instructions SYSTEM PRIVATE ${KVILT_VALGRIND_INCLUDE_DIR})
    set_target_properties(instructions PROPERTIES UNITY_BUILD ON) # shared code is optimized only once
    # g++ inlines less in large files. Lift that limit, so that one store's counts do not depend on the other stores.
    target_compile_options(instructions PRIVATE -O2 -g0 -DNDEBUG -UKVILT_ENABLE_ASSERTS --param=inline-unit-growth=1000)
    add_test(NAME instructions COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/instructions/compare.py
        $<TARGET_FILE:instructions> ${CMAKE_CURRENT_SOURCE_DIR}/instructions/expected.txt)
    add_executable(tenant_scaling instructions/tenants.cpp)
    target_link_libraries(tenant_scaling PRIVATE kvilt::compiled kvilt_warnings)
    target_include_directories(tenant_scaling SYSTEM PRIVATE ${KVILT_VALGRIND_INCLUDE_DIR})
    add_test(NAME tenant_scaling COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/instructions/scaling.py
        $<TARGET_FILE:tenant_scaling>)
    set_tests_properties(instructions tenant_scaling PROPERTIES LABELS house TIMEOUT 300)
endif()

if(Python3_Interpreter_FOUND AND KVILT_TESTS_TOGETHER AND CMAKE_CXX_FLAGS STREQUAL "-O0") # nothing is inlined
    list(TRANSFORM executables REPLACE ".+" "\\0=$<JOIN:$<TARGET_OBJECTS:\\0>,$<COMMA>>" OUTPUT_VARIABLE objects)
    set(script ${CMAKE_CURRENT_SOURCE_DIR}/objects/instantiations)
    kvilt_test(instantiations house 300 Python3::Interpreter -B ${script}.py ${CMAKE_NM} ${script}.txt ${objects})
endif()

if(Python3_Interpreter_FOUND AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION MATCHES "^16[.]")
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

# Replaces one object of kvilt::compiled, so the library must not be a unity build.
if(Python3_Interpreter_FOUND AND NOT KVILT_TESTS_TOGETHER)
    set(stories ${CMAKE_CURRENT_SOURCE_DIR}/unit/ring/stories)
    add_custom_target(planted_bugs USES_TERMINAL VERBATIM
        COMMAND Python3::Interpreter -B ${stories}/planted_bugs.py ${CMAKE_CXX_COMPILER} ${stories}/model_check_test.cpp
            ${stories}/outages_test.cpp ${stories}/../repair/change_log_test.cpp ${stories}/../full_disks_test.cpp
            ${stories}/../restore/interrupted_rebuild_test.cpp
            $<TARGET_OBJECTS:kvilt_test_main> $<TARGET_FILE:kvilt_compiled>)
    add_dependencies(planted_bugs kvilt_test_main kvilt_compiled)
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
