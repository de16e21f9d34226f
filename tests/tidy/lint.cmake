# The `lint` target runs clang-tidy with the checks in .clang-tidy.
#
# It checks one file that includes every header. Checks that depend on types see a template only where it is
# instantiated, so it also checks the quick tests, which use every policy. The examples and benchmarks are checked only
# for function length, by function_size.py.
find_program(KVILT_CLANG_TIDY clang-tidy-19)
mark_as_advanced(KVILT_CLANG_TIDY)
if(NOT KVILT_CLANG_TIDY)
    return()
endif()

set(includes ${usable_headers}) # from headers_alone.cmake
list(TRANSFORM includes REPLACE "^.*/include/(kvilt/.+)$" "#include <\\1>\n")
list(JOIN includes "" includes)
set(unit ${CMAKE_CURRENT_BINARY_DIR}/lint/all_headers.cpp)
file(CONFIGURE OUTPUT ${unit} CONTENT "${includes}" @ONLY)

file(GLOB quick CONFIGURE_DEPENDS quick/*_test.cpp)
set(tidy ${KVILT_CLANG_TIDY} --quiet --config-file=${CMAKE_SOURCE_DIR}/.clang-tidy)
set(flags -std=c++23 -I${CMAKE_SOURCE_DIR}/include)
add_custom_target(lint
    COMMAND ${tidy} ${unit} -- ${flags}
    # The first command has covered the .ipp files.
    COMMAND ${tidy} ${quick} ${CMAKE_SOURCE_DIR}/examples/first_program.cpp -- ${flags} -DKVILT_SEPARATE_COMPILATION
    VERBATIM)

# The configuration itself is tested on planted bugs.
string(REPEAT "    (void)0;\n" 61 body)
set(planted_long_function "void f() {\n${body}}\n")
set(planted_unsequenced_move "#include <string>
void f(std::string, std::string);
void g(std::string name) { f(name, std::move(name)); }\n")
foreach(row long_function=readability-function-size unsequenced_move=bugprone-use-after-move)
    string(REGEX MATCH "^(.*)=(.*)$" row ${row})
    set(source ${CMAKE_CURRENT_BINARY_DIR}/lint/${CMAKE_MATCH_1}.cpp)
    file(WRITE ${source} "${planted_${CMAKE_MATCH_1}}")
    add_test(NAME lint_finds_${CMAKE_MATCH_1} COMMAND ${tidy} ${source} -- ${flags})
    set_tests_properties(lint_finds_${CMAKE_MATCH_1} PROPERTIES LABELS house PASS_REGULAR_EXPRESSION ${CMAKE_MATCH_2})
endforeach()

find_package(Python3 COMPONENTS Interpreter QUIET)
find_program(KVILT_DOXYGEN doxygen)
mark_as_advanced(KVILT_DOXYGEN)
if(NOT Python3_Interpreter_FOUND OR NOT KVILT_DOXYGEN)
    message(STATUS "The lint target will skip examples/ and bench/: it needs python3 and doxygen to check them")
    return()
endif()
set(function_size ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_LIST_DIR}/function_size.py ${KVILT_DOXYGEN}
    ${CMAKE_SOURCE_DIR}/.clang-tidy)
add_custom_target(lint_programs
    COMMAND ${function_size} ${CMAKE_SOURCE_DIR}/examples ${CMAKE_SOURCE_DIR}/bench VERBATIM)
add_dependencies(lint lint_programs)

set(planted ${CMAKE_CURRENT_BINARY_DIR}/lint/programs)
file(WRITE ${planted}/long_member.cpp "void Elsewhere::f() {\n${body}}\n")
add_test(NAME lint_finds_long_function_in_program COMMAND ${function_size} ${planted})
set_tests_properties(lint_finds_long_function_in_program PROPERTIES LABELS house
    PASS_REGULAR_EXPRESSION "'Elsewhere::f' has 62 lines")
