# Checks that SOURCE fails to compile, and that the first error has the text on its first line, "// expect: <text>".
# cmake -D COMPILER=<compiler> -D SOURCE=<source> -D INCLUDE=<directory> -D HEADERS=<header> -P check.cmake
# HEADERS is a precompiled header that is included first. It contains everything that the sources include.
# OPTIONS optionally adds compiler flags.
file(READ ${SOURCE} text)
if(NOT text MATCHES "^// expect: ([^\n]+)")
    message(FATAL_ERROR "${SOURCE} does not begin with \"// expect: <text>\"")
endif()
set(expected "${CMAKE_MATCH_1}")

set(ENV{LC_ALL} C) # keeps "error:" in English
execute_process(
    COMMAND ${COMPILER} -std=c++23 ${OPTIONS} -fsyntax-only -I${INCLUDE} -include ${HEADERS} ${SOURCE}
    RESULT_VARIABLE result
    ERROR_VARIABLE errors)
# The first error is its own line, and the context that g++ prints before it. The notes that follow do not count,
# because they quote the library's source, with all of its messages.
# For a deleted function, the first note counts too: it quotes the declaration, whose comment has the advice.
string(REGEX MATCH "error: [^\n]*" first "${errors}")
if(first MATCHES "deleted (function|constructor)")
    string(REGEX MATCH "error: [^\n]*\n( [^\n]*\n|In file [^\n]*\n)*[^\n]*note: [^\n]*\n[^\n]*" first "${errors}")
endif()
string(FIND "${errors}" "error: " start)
string(SUBSTRING "${errors}" 0 ${start} context)
string(FIND "${context}${first}" "${expected}" found)
if(result EQUAL 0)
    message(FATAL_ERROR "The file compiled, but should have failed with: ${expected}")
elseif(found EQUAL -1)
    message(FATAL_ERROR "Compilation failed, but without this text in its first error: ${expected}\n${errors}")
endif()
