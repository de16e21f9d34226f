# The test files of an executable share most of their templates. Compiling them as one translation unit, each in its own
# namespace, takes a third of the time, but any edit then recompiles them all.
option(KVILT_TESTS_TOGETHER "Compile the tests as unity builds, which speeds up a full build" OFF)

# Larger units build faster but need more memory. One unit of fifteen files takes half as long as three units of five,
# but the largest unit needs about 8 GB with g++, and two units are compiled at once.
set(KVILT_FILES_PER_UNIT "" CACHE STRING "Maximum test files per unity build (default: based on the machine's RAM)")

# kvilt_files_at_most(<variable>): sets <variable> to the maximum number of files per unit.
function(kvilt_files_at_most variable)
    cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
    if(KVILT_FILES_PER_UNIT)
        set(${variable} ${KVILT_FILES_PER_UNIT} PARENT_SCOPE)
    elseif(memory_mib LESS 16000)
        set(${variable} 6 PARENT_SCOPE)
    elseif(memory_mib LESS 22000)
        set(${variable} 13 PARENT_SCOPE)
    elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
        set(${variable} 50 PARENT_SCOPE)
    else() # clang needs about half as much memory
        set(${variable} 80 PARENT_SCOPE)
    endif()
endfunction()

# kvilt_test_units(<name> <variable> <sources>...): sets <variable> to the translation units of the executable <name>.
function(kvilt_test_units name variable)
    set(units ${ARGN})
    if(KVILT_TESTS_TOGETHER)
        set(units)
        set(sources)
        foreach(source IN LISTS ARGN)
            # A file that specializes a library template cannot be wrapped in a namespace.
            file(STRINGS ${source} specialized REGEX "^(template <>|BOOST_HANA_ADAPT_STRUCT)")
            if(specialized)
                list(APPEND units ${source})
            else()
                list(APPEND sources ${source})
            endif()
        endforeach()
        list(LENGTH sources count)
        kvilt_files_at_most(at_most)
        math(EXPR batches "(${count} + ${at_most} - 1) / ${at_most}")
        set(begin 0)
        while(begin LESS count)
            list(LENGTH units number)
            math(EXPR length "(${count} - ${begin} + ${batches} - 1) / ${batches}")
            list(SUBLIST sources ${begin} ${length} batch)
            kvilt_together(${CMAKE_CURRENT_BINARY_DIR}/together/${name}_${number}.cpp ${batch})
            list(APPEND units ${CMAKE_CURRENT_BINARY_DIR}/together/${name}_${number}.cpp)
            math(EXPR begin "${begin} + ${length}")
            math(EXPR batches "${batches} - 1")
        endwhile()
    endif()
    set(${variable} ${units} PARENT_SCOPE)
endfunction()

# kvilt_together(<unit> <sources>...): generates a unit that includes the sources. Their own #include lines, and any
# conditionals around them, are hoisted to the top of the unit, outside all namespaces.
function(kvilt_together unit)
    set(includes)
    set(bodies)
    foreach(source IN LISTS ARGN)
        file(RELATIVE_PATH name ${CMAKE_CURRENT_SOURCE_DIR} ${source})
        string(MAKE_C_IDENTIFIER ${name} name)
        cmake_path(GET source PARENT_PATH folder)
        set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${source})
        file(STRINGS ${source} lines REGEX "^#(include|if|endif)")
        list(TRANSFORM lines REPLACE "^#include \"" "#include \"${folder}/")
        list(APPEND includes ${lines})
        string(APPEND bodies "namespace in_${name} {\n#include \"${source}\"\n}\n")
    endforeach()
    list(JOIN includes "\n" includes)
    file(CONFIGURE OUTPUT ${unit} CONTENT "${includes}\n${bodies}" @ONLY)
endfunction()

# kvilt_programs_together(<prefix> <programs>...): compiles the programs into one executable, or two if memory is short.
# Each program gets a link to the executable, which picks a main() based on the name it was run as. Each program is
# given as name=file=definition.
function(kvilt_programs_together prefix)
    list(LENGTH ARGN count)
    kvilt_files_at_most(at_most)
    set(length ${count})
    set(beginnings 0)
    if(count GREATER at_most)
        math(EXPR length "(${count} + 1) / 2")
        list(APPEND beginnings ${length})
    endif()
    foreach(begin IN LISTS beginnings)
        set(together ${prefix}programs_from_${begin})
        list(SUBLIST ARGN ${begin} ${length} programs)
        set(includes)
        set(bodies)
        set(calls)
        set(links)
        foreach(program IN LISTS programs)
            string(REGEX MATCH "^(.*)=(.*)=(.*)$" program ${program})
            set(name ${CMAKE_MATCH_1})
            set(source ${CMAKE_CURRENT_SOURCE_DIR}/${CMAKE_MATCH_2})
            set(definition ${CMAKE_MATCH_3})
            set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${source})
            file(STRINGS ${source} lines REGEX "^#include ")
            list(TRANSFORM lines REPLACE "\"[.][.]/" "\"") # the unit finds "../expect.hpp" on its include path
            list(APPEND includes ${lines})
            # Only the real main() may omit its return statement.
            file(READ ${source} text)
            string(REPLACE "#include \"../" "#include \"" text "${text}")
            string(REGEX REPLACE "}\n$" "    return 0;\n}\n" text "${text}")
            set(text "#line 1 \"${source}\"\n${text}")
            if(definition)
                set(text "#define ${definition}\n${text}#undef ${definition}\n")
            endif()
            string(APPEND bodies "namespace in_${name} {\n${text}}\n")
            string(APPEND calls "    if (name == \"${prefix}${name}\") return call(in_${name}::main);\n")
            set(link ${CMAKE_CURRENT_BINARY_DIR}/${prefix}${name})
            list(APPEND links COMMAND ${CMAKE_COMMAND} -E create_symlink ${together} ${link})
            add_executable(${prefix}${name} IMPORTED GLOBAL)
            set_target_properties(${prefix}${name} PROPERTIES IMPORTED_LOCATION ${link})
        endforeach()
        list(REMOVE_DUPLICATES includes)
        set(components)
        foreach(component postgres etcd)
            if(TARGET kvilt::${component})
                list(APPEND components kvilt::${component})
            else()
                list(REMOVE_ITEM includes "#include <kvilt/${component}.hpp>")
            endif()
        endforeach()
        list(JOIN includes "\n" includes)
        set(unit ${CMAKE_CURRENT_BINARY_DIR}/together/${together}.cpp)
        set(text "${includes}\n#include <string_view>\n${bodies}
int main(int count, char** arguments) {
    struct Call {
        int operator()(int (*run)()) const { return run(); }
        int operator()(int (*run)(int, char**)) const { return run(count, arguments); }
        int count;
        char** arguments;
    } const call{count, arguments};
    std::string_view name = arguments[0];
    name.remove_prefix(name.rfind('/') + 1);
${calls}    return 1;
}
")
        file(GENERATE OUTPUT ${unit} CONTENT "${text}")
        add_executable(${together} ${unit})
        target_include_directories(${together} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
        target_link_libraries(${together} PRIVATE ${kvilt_for_examples} kvilt_warnings ${components}
            $<TARGET_NAME_IF_EXISTS:kvilt_test_mirror>)
        add_custom_command(TARGET ${together} POST_BUILD ${links} VERBATIM)
        add_dependencies(examples ${together})
    endforeach()
endfunction()
