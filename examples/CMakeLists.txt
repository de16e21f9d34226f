# Every example is also a test. The `demo` target builds and runs package_index/.
include(${CMAKE_SOURCE_DIR}/tests/together.cmake)

# The test suite builds kvilt::compiled anyway. On their own, the examples use the header-only form.
set(kvilt_for_examples kvilt::kvilt)
if(KVILT_BUILD_TESTS)
    set(kvilt_for_examples kvilt::compiled)
endif()

function(kvilt_example_test name label)
    set(work_dir ${CMAKE_CURRENT_BINARY_DIR}/run/${name})
    file(MAKE_DIRECTORY ${work_dir})
    add_test(NAME example_${name} COMMAND example_${name} WORKING_DIRECTORY ${work_dir})
    set_tests_properties(example_${name} PROPERTIES LABELS ${label} TIMEOUT 300)
endfunction()

function(kvilt_example name label)
    add_executable(example_${name} ${ARGN})
    target_link_libraries(example_${name} PRIVATE ${kvilt_for_examples} kvilt_warnings)
    kvilt_example_test(${name} ${label})
endfunction()

# Builds every example except the demo.
add_custom_target(examples)

# Each entry has the form name=file=definition, so that one source file can be built for several stores.
file(GLOB sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *.cpp
    applications/*.cpp basics/*.cpp extending/*.cpp operations/*.cpp replication/*.cpp tutorial/*.cpp)
if(KVILT_BUILD_TESTS AND KVILT_INSTALL AND KVILT_TESTS_TOGETHER) # the test package_extending builds and runs these
    list(FILTER sources EXCLUDE REGEX "^extending/")
endif()
set(programs)
foreach(source IN LISTS sources)
    cmake_path(GET source STEM name)
    list(APPEND programs ${name}=${source}=)
endforeach()
list(APPEND programs settings_on_three_disks=applications/settings.cpp=ON_THREE_DISKS
    move_a_store_on_mirrored=operations/move_a_store.cpp=ON_MIRRORED)

# kvilt_bank_on(<store> <header> <expression>): adds the README's program, with only the line that opens the store
# replaced.
function(kvilt_bank_on store header expression)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS first_program.cpp)
    file(READ first_program.cpp original)
    string(REGEX REPLACE "[^\n]* bank = [^\n]*::open[^\n]*" "kvilt::Database bank = ${expression}.value();" text
        "${original}")
    if(text STREQUAL original)
        message(FATAL_ERROR "first_program.cpp has no line that opens the store `bank`")
    endif()
    file(CONFIGURE OUTPUT first_program_on_${store}.cpp CONTENT "#include <@header@>\n@text@" @ONLY)
    file(RELATIVE_PATH source ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR}/first_program_on_${store}.cpp)
    string(TOUPPER ON_${store} definition)
    set(programs ${programs} first_program_on_${store}=${source}=${definition} PARENT_SCOPE)
endfunction()

kvilt_bank_on(mirrored kvilt/ring/mirrored.hpp [[kvilt::open_mirrored("bank",
    {.partition = {.nodes = {{.directory = "disk1"}, {.directory = "disk2"}, {.directory = "disk3"}}}})]])
if(TARGET kvilt::etcd)
    list(APPEND programs settings_on_etcd=applications/settings.cpp=ON_ETCD
        leader_on_etcd=applications/leader.cpp=ON_ETCD)
endif()
if(TARGET kvilt::postgres)
    list(APPEND programs move_a_store_on_postgres=operations/move_a_store.cpp=ON_POSTGRES)
    kvilt_bank_on(postgres kvilt/postgres.hpp [[kvilt::remote::Postgres::open("postgresql://")]])
endif()

if(KVILT_TESTS_TOGETHER)
    kvilt_programs_together(example_ ${programs})
else()
    foreach(program IN LISTS programs)
        string(REGEX MATCH "^(.*)=(.*)=(.*)$" program ${program})
        add_executable(example_${CMAKE_MATCH_1} ${CMAKE_MATCH_2})
        target_compile_definitions(example_${CMAKE_MATCH_1} PRIVATE ${CMAKE_MATCH_3})
        target_link_libraries(example_${CMAKE_MATCH_1} PRIVATE ${kvilt_for_examples} kvilt_warnings)
        if(CMAKE_MATCH_3 STREQUAL "ON_POSTGRES")
            target_link_libraries(example_${CMAKE_MATCH_1} PRIVATE kvilt::postgres)
        elseif(CMAKE_MATCH_3 STREQUAL "ON_ETCD")
            target_link_libraries(example_${CMAKE_MATCH_1} PRIVATE kvilt::etcd)
        endif()
        add_dependencies(examples example_${CMAKE_MATCH_1})
        if(KVILT_BUILD_TESTS AND program MATCHES "^([^=]*mirrored[^=]*)=")
            target_link_libraries(example_${CMAKE_MATCH_1} PRIVATE kvilt_test_mirror)
        endif()
    endforeach()
endif()
foreach(program IN LISTS programs)
    string(REGEX REPLACE "=.*" "" name ${program})
    if(NOT name MATCHES "_on_(etcd|postgres)$")
        kvilt_example_test(${name} example)
    endif()
endforeach()

# The etcd examples run under with_etcd, which starts a server for them.
if(TARGET kvilt::etcd)
    add_executable(with_etcd ${CMAKE_SOURCE_DIR}/tests/remote/with_etcd.cpp)
    target_compile_features(with_etcd PRIVATE cxx_std_23)
    target_link_libraries(with_etcd PRIVATE kvilt_warnings)
    add_dependencies(examples with_etcd)
    foreach(name IN ITEMS settings leader)
        add_test(NAME example_${name}_on_etcd COMMAND with_etcd $<TARGET_FILE:example_${name}_on_etcd>)
        set_tests_properties(example_${name}_on_etcd PROPERTIES LABELS example TIMEOUT 300)
    endforeach()
endif()

# kvilt_postgres_test(<name> <label> <command>...): runs the command under with_postgres, which starts a server for it.
function(kvilt_postgres_test name label)
    set(work_dir ${CMAKE_CURRENT_BINARY_DIR}/run/${name})
    file(MAKE_DIRECTORY ${work_dir})
    add_test(NAME ${name} COMMAND with_postgres ${ARGN} WORKING_DIRECTORY ${work_dir})
    set_tests_properties(${name} PROPERTIES LABELS ${label} TIMEOUT 600 SKIP_RETURN_CODE 77)
endfunction()

if(TARGET kvilt::postgres)
    add_executable(with_postgres ${CMAKE_SOURCE_DIR}/tests/remote/with_postgres.cpp)
    target_compile_features(with_postgres PRIVATE cxx_std_23)
    target_link_libraries(with_postgres PRIVATE kvilt::postgres kvilt_warnings)
    kvilt_postgres_test(example_move_a_store_on_postgres example $<TARGET_FILE:example_move_a_store_on_postgres>)
    kvilt_postgres_test(example_first_program_on_postgres example $<TARGET_FILE:example_first_program_on_postgres>)
    add_dependencies(examples with_postgres)
endif()

foreach(name IN ITEMS custom_store first_program first_program_on_mirrored first_program_on_postgres)
    if(TEST example_${name})
        set_tests_properties(example_${name} PROPERTIES PASS_REGULAR_EXPRESSION "^ann 100\nbob 97\n$")
    endif()
endforeach()

file(GLOB sources CONFIGURE_DEPENDS store_in_one_file/*.cpp)
kvilt_example(store_in_one_file example ${sources})
add_dependencies(examples example_store_in_one_file)

kvilt_example(asio example asio/orders.cpp)
add_dependencies(examples example_asio)

add_subdirectory(build_cache)
add_subdirectory(codecs)
add_subdirectory(issue_tracker)
add_subdirectory(leveldb)
add_subdirectory(tool)

option(KVILT_BUILD_DEMO "Build examples/package_index" ON)
if(KVILT_BUILD_DEMO)
    file(GLOB sources CONFIGURE_DEPENDS package_index/*.cpp)
    kvilt_example(package_index demo ${sources})
    set_target_properties(example_package_index PROPERTIES UNITY_BUILD ${KVILT_TESTS_TOGETHER})
    if(NOT KVILT_BUILD_TESTS) # the README's command: two units, which compile in parallel and stay below 2 GB each
        set_source_files_properties(package_index/ring.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
        set_target_properties(example_package_index PROPERTIES KVILT_SMALL_HEAP ON)
    endif()
    target_compile_options(example_package_index PRIVATE ${KVILT_LONG_TEST_OPTIONS})
    add_custom_target(demo
        COMMAND example_package_index
        WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/run/package_index
        USES_TERMINAL)
    add_test(NAME example_package_index_generated COMMAND example_package_index 500)
    set_tests_properties(example_package_index_generated PROPERTIES LABELS demo TIMEOUT 300)
    find_package(Python3 COMPONENTS Interpreter QUIET)
    if(TARGET kvilt_tool AND Python3_Interpreter_FOUND)
        add_test(NAME tool_demo COMMAND Python3::Interpreter -B ${CMAKE_SOURCE_DIR}/tests/tool/page.py
            $<TARGET_FILE:kvilt_tool> $<TARGET_FILE:example_package_index> ${CMAKE_SOURCE_DIR}/docs/reference/tool.md
            ${CMAKE_SOURCE_DIR}/tests/tool/packages)
        set_tests_properties(tool_demo PROPERTIES LABELS demo TIMEOUT 300)
    endif()
endif()
