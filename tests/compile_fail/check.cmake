# Checks that SOURCE fails to compile with the diagnostic given on its first line, "// expect: <text>".
# cmake -D COMPILER=<compiler> -D SOURCE=<source> -D INCLUDE=<directory> -D HEADERS=<header> -P check.cmake
# HEADERS is a precompiled header that is included first. It contains everything that the sources include.
# OPTIONS optionally adds compiler flags.
file(READ ${SOURCE} text)
if(NOT text MATCHES "^// expect: ([^\n]+)")
    message(FATAL_ERROR "${SOURCE} does not begin with \"// expect: <text>\"")
endif()
set(expected "${CMAKE_MATCH_1}")

execute_process(
    COMMAND ${COMPILER} -std=c++23 ${OPTIONS} -fsyntax-only -I${INCLUDE} -include ${HEADERS} ${SOURCE}
    RESULT_VARIABLE result
    ERROR_VARIABLE errors)
string(FIND "${errors}" "${expected}" found)
if(result EQUAL 0)
    message(FATAL_ERROR "The file compiled, but should have failed with: ${expected}")
elseif(found EQUAL -1)
    message(FATAL_ERROR "Compilation failed, but without the expected message: ${expected}\n${errors}")
endif()
