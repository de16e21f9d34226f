# An issue tracker behind HTTP. See docs/guides/issue_tracker.md.
find_package(nlohmann_json QUIET)
find_package(PkgConfig QUIET)
if(PkgConfig_FOUND)
    pkg_check_modules(KVILT_httplib QUIET IMPORTED_TARGET cpp-httplib)
endif()
if(NOT nlohmann_json_FOUND OR NOT KVILT_httplib_FOUND)
    message(STATUS "Skipping the issue tracker: it needs cpp-httplib, nlohmann/json and pkg-config "
        "(Debian: libcpp-httplib-dev nlohmann-json3-dev pkgconf)")
    return()
endif()

set(scripts ${CMAKE_SOURCE_DIR}/tests/issue_tracker)
add_library(issue_tracker_common OBJECT handlers.cpp json.cpp main.cpp tracker.cpp)
target_link_libraries(issue_tracker_common PUBLIC kvilt::compiled kvilt_warnings PkgConfig::KVILT_httplib
    nlohmann_json::nlohmann_json)
add_library(issue_tracker_first OBJECT ${scripts}/first_release.cpp)
target_link_libraries(issue_tracker_first PUBLIC kvilt::compiled kvilt_warnings)
add_executable(issue_tracker_restore ${scripts}/restore.cpp)
target_link_libraries(issue_tracker_restore PRIVATE kvilt::compiled kvilt_warnings)
add_dependencies(examples issue_tracker_restore)

find_package(Python3 COMPONENTS Interpreter QUIET)
if(NOT Python3_Interpreter_FOUND)
    message(STATUS "Skipping the tests of the issue tracker: python3 is not installed")
endif()

# kvilt_issue_tracker(<name> <file that opens the store> [LIBRARIES ...] [UNDER <program>] [OPTIONS ...]): builds the
# tracker for one kind of store, and tests it with clients.py, which gets the OPTIONS.
function(kvilt_issue_tracker name opener)
    cmake_parse_arguments(PARSE_ARGV 2 store "" UNDER "LIBRARIES;OPTIONS")
    add_library(${name}_store OBJECT ${opener})
    target_link_libraries(${name}_store PUBLIC kvilt::compiled kvilt_warnings ${store_LIBRARIES})
    add_executable(${name})
    target_link_libraries(${name} PRIVATE issue_tracker_common ${name}_store)
    add_executable(${name}_first_release)
    target_link_libraries(${name}_first_release PRIVATE issue_tracker_first ${name}_store)
    add_dependencies(examples ${name} ${name}_first_release)
    if(Python3_Interpreter_FOUND)
        add_test(NAME example_${name} COMMAND ${store_UNDER} ${Python3_EXECUTABLE} -B ${scripts}/clients.py
            $<TARGET_FILE:${name}> $<TARGET_FILE:${name}_first_release> $<TARGET_FILE:issue_tracker_restore>
            ${store_OPTIONS})
        set_tests_properties(example_${name} PROPERTIES LABELS example TIMEOUT 600 SKIP_RETURN_CODE 77)
    endif()
endfunction()

kvilt_issue_tracker(issue_tracker on_disk.cpp)
kvilt_issue_tracker(issue_tracker_on_mirrored on_mirrored.cpp OPTIONS --refuses changes)
if(TARGET kvilt::postgres)
    kvilt_issue_tracker(issue_tracker_on_postgres on_postgres.cpp LIBRARIES kvilt::postgres UNDER with_postgres
        OPTIONS --store postgresql:// --refuses changes backups metrics)
endif()
