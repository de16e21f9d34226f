# The `lint` target runs clang-tidy with the checks in .clang-tidy.
#
# It checks one file that includes every header. Checks that depend on types see a template only where it is
# instantiated, so it also checks the quick tests, which use every policy.
find_program(KVILT_CLANG_TIDY clang-tidy-19)
mark_as_advanced(KVILT_CLANG_TIDY)
if(NOT KVILT_CLANG_TIDY)
    return()
endif()

# `names` and `missing` come from headers_alone.cmake: all headers, and the components that are not installed.
set(includes ${names})
if(missing)
    list(FILTER includes EXCLUDE REGEX "[/_](${missing})[/.]")
endif()
list(TRANSFORM includes REPLACE "(.+)" "#include <\\1>\n")
list(JOIN includes "" includes)
set(unit ${CMAKE_CURRENT_BINARY_DIR}/lint/all_headers.cpp)
file(CONFIGURE OUTPUT ${unit} CONTENT "${includes}" @ONLY)

file(GLOB quick CONFIGURE_DEPENDS quick/*_test.cpp)
set(tidy ${KVILT_CLANG_TIDY} --quiet --config-file=${CMAKE_SOURCE_DIR}/.clang-tidy)
set(flags -std=c++23 -I${CMAKE_SOURCE_DIR}/include)
add_custom_target(lint
    COMMAND ${tidy} ${unit} ${quick} ${CMAKE_SOURCE_DIR}/examples/first_program.cpp -- ${flags} VERBATIM)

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
