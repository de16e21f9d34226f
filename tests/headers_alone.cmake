# The `headers_alone` test checks that each header compiles on its own without warnings. It needs clang.
#
# Compiling the headers one by one would parse most of the library hundreds of times. Instead, each header becomes a
# submodule of one clang module. With local submodule visibility, a header sees only what it includes, although all of
# them are parsed once, in a single run. That is equivalent as long as includes form no cycle, which `tidy` checks.
# The headers for Windows are left out.
set(missing ${kvilt_components})
foreach(component IN LISTS kvilt_components)
    if(TARGET kvilt::${component})
        list(REMOVE_ITEM missing ${component})
    endif()
endforeach()
list(JOIN missing "|" missing)

set(usable_headers ${headers})
list(FILTER usable_headers INCLUDE REGEX "[.]hpp$")
list(FILTER usable_headers EXCLUDE REGEX "/env/(windows/|os/win32)")
if(missing)
    list(FILTER usable_headers EXCLUDE REGEX "/include/kvilt(/.*)?[/_](${missing})[/.]")
endif()

if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    return()
endif()

# kvilt_check_alone(<variable> <name> <headers>...): sets <variable> to the command that checks the headers.
function(kvilt_check_alone variable name)
    set(submodules)
    foreach(header IN LISTS ARGN)
        string(MAKE_C_IDENTIFIER ${header} submodule)
        string(APPEND submodules "    module ${submodule} { header \"${header}\" export * }\n")
    endforeach()
    set(map ${CMAKE_CURRENT_BINARY_DIR}/alone/${name}.modulemap)
    file(CONFIGURE OUTPUT ${map} CONTENT "module ${name} {\n${submodules}}\n" @ONLY)
    # The warning that is turned off concerns the anonymous enums of C headers, which several submodules include.
    set(${variable} ${CMAKE_CXX_COMPILER} -std=c++23 -I${CMAKE_SOURCE_DIR}/include -DKVILT_ENABLE_ASSERTS
        "$<TARGET_PROPERTY:kvilt_warnings,INTERFACE_COMPILE_OPTIONS>" -Wno-modules-ambiguous-internal-linkage
        -fmodules -fno-implicit-modules -fno-implicit-module-maps -fmodule-name=${name}
        -Xclang -fmodules-local-submodule-visibility -Xclang -emit-module -x c++ -c ${map} -o ${map}.pcm
        PARENT_SCOPE)
endfunction()

kvilt_check_alone(check kvilt ${usable_headers})
add_test(NAME headers_alone COMMAND ${check} COMMAND_EXPAND_LISTS)
set_tests_properties(headers_alone PROPERTIES LABELS house)

# The check itself is tested on headers that would compile after the first one, but not alone.
set(planted ${CMAKE_CURRENT_BINARY_DIR}/alone)
file(CONFIGURE OUTPUT ${planted}/first.hpp CONTENT "#include <kvilt/core/result.hpp>\n#include <vector>\n")
file(CONFIGURE OUTPUT ${planted}/lacks_kvilt.hpp CONTENT "kvilt::Error planted();\n")
file(CONFIGURE OUTPUT ${planted}/lacks_std.hpp CONTENT "#include <cstddef>\nstd::vector<int> planted();\n")
foreach(name lacks_kvilt lacks_std)
    kvilt_check_alone(check ${name} ${planted}/first.hpp ${planted}/${name}.hpp)
    add_test(NAME headers_alone_finds_${name} COMMAND ${check} COMMAND_EXPAND_LISTS)
    set_tests_properties(headers_alone_finds_${name} PROPERTIES LABELS house
        PASS_REGULAR_EXPRESSION "${name}.hpp:[0-9:]+ error: ")
endforeach()
