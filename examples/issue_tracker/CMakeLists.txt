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

add_executable(issue_tracker handlers.cpp json.cpp main.cpp tracker.cpp)
target_link_libraries(issue_tracker PRIVATE kvilt::compiled kvilt_warnings PkgConfig::KVILT_httplib
    nlohmann_json::nlohmann_json)
add_dependencies(examples issue_tracker)

find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_Interpreter_FOUND)
    set(scripts ${CMAKE_SOURCE_DIR}/tests/issue_tracker)
    foreach(name first_release restore)
        add_executable(issue_tracker_${name} ${scripts}/${name}.cpp)
        target_link_libraries(issue_tracker_${name} PRIVATE kvilt::compiled kvilt_warnings)
        add_dependencies(examples issue_tracker_${name})
    endforeach()
    add_test(NAME example_issue_tracker COMMAND Python3::Interpreter -B ${scripts}/clients.py
        $<TARGET_FILE:issue_tracker> $<TARGET_FILE:issue_tracker_first_release>
        $<TARGET_FILE:issue_tracker_restore>)
    set_tests_properties(example_issue_tracker PROPERTIES LABELS example TIMEOUT 600)
else()
    message(STATUS "Skipping the test of the issue tracker: python3 is not installed")
endif()
