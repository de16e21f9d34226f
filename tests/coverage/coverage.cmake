# The `coverage` target runs the tests and examples, and prints the library's line coverage by folder. It exists only in
# the `coverage` preset, whose workflow builds everything else first.
if(NOT CMAKE_CXX_FLAGS MATCHES "-fcoverage-mapping")
    return()
endif()
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_custom_target(coverage
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_LIST_DIR}/report.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}
    USES_TERMINAL)
