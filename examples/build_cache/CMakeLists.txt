# A build cache that many processes use at once. See docs/guides/build_cache.md.
add_executable(example_build_cache main.cpp)
set_target_properties(example_build_cache PROPERTIES OUTPUT_NAME build_cache)
target_link_libraries(example_build_cache PRIVATE ${kvilt_for_examples} kvilt_warnings)
add_dependencies(examples example_build_cache)

find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_Interpreter_FOUND)
    add_test(NAME example_build_cache COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/stress.py
        $<TARGET_FILE:example_build_cache>)
    set_tests_properties(example_build_cache PROPERTIES LABELS example TIMEOUT 1200)
else()
    message(STATUS "Skipping the test of the build cache: python3 is not installed")
endif()
