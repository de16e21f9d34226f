# The kvilt command-line tool. See docs/reference/tool.md.
find_path(KVILT_cli11_INCLUDE_DIR CLI/CLI.hpp)
mark_as_advanced(KVILT_cli11_INCLUDE_DIR)
if(NOT KVILT_cli11_INCLUDE_DIR)
    message(STATUS "Skipping the kvilt tool: CLI11 is not installed (Debian: libcli11-dev)")
    return()
endif()

file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_executable(kvilt_tool ${sources})
set_target_properties(kvilt_tool PROPERTIES OUTPUT_NAME kvilt UNITY_BUILD ${KVILT_TESTS_TOGETHER}
    UNITY_BUILD_BATCH_SIZE 0)
set_source_files_properties(system.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON) # includes <windows.h>
target_include_directories(kvilt_tool SYSTEM PRIVATE ${KVILT_cli11_INCLUDE_DIR})
target_link_libraries(kvilt_tool PRIVATE ${kvilt_for_examples} kvilt_warnings)
foreach(component lz4 zstd)
    if(TARGET kvilt::${component})
        target_link_libraries(kvilt_tool PRIVATE kvilt::${component})
    endif()
endforeach()
foreach(engine etcd redis)
    if(TARGET kvilt::${engine})
        string(TOUPPER ${engine} upper)
        target_link_libraries(kvilt_tool PRIVATE kvilt::${engine})
        target_compile_definitions(kvilt_tool PRIVATE KVILT_TOOL_WITH_${upper})
    endif()
endforeach()
add_dependencies(examples kvilt_tool)

if(KVILT_INSTALL)
    # The tool is optional, so that the headers can be installed without building anything.
    install(TARGETS kvilt_tool RUNTIME COMPONENT tool OPTIONAL)
endif()

find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_Interpreter_FOUND)
    set(scripts ${CMAKE_SOURCE_DIR}/tests/tool)
    foreach(name edits features indexes mirrors upgrades)
        add_executable(tool_${name}_store ${scripts}/${name}.cpp)
        target_link_libraries(tool_${name}_store PRIVATE ${kvilt_for_examples} kvilt_warnings
            $<TARGET_NAME_IF_EXISTS:kvilt::lz4> $<TARGET_NAME_IF_EXISTS:kvilt::zstd>)
        add_dependencies(examples tool_${name}_store)
        add_test(NAME tool_${name} COMMAND Python3::Interpreter -B ${scripts}/${name}.py $<TARGET_FILE:kvilt_tool>
            $<TARGET_FILE:tool_${name}_store>)
        set_tests_properties(tool_${name} PROPERTIES LABELS example TIMEOUT 120)
    endforeach()
    target_link_libraries(tool_mirrors_store PRIVATE $<TARGET_NAME_IF_EXISTS:kvilt_test_mirror>)
    add_test(NAME tool_stores COMMAND Python3::Interpreter -B ${scripts}/stores.py $<TARGET_FILE:kvilt_tool>
        ${CMAKE_SOURCE_DIR}/tests/golden)
    add_test(NAME tool_page COMMAND Python3::Interpreter -B ${scripts}/page.py $<TARGET_FILE:kvilt_tool>
        $<TARGET_FILE:example_custom_store> ${CMAKE_SOURCE_DIR}/docs/reference/tool.md)
    add_test(NAME tool_import COMMAND Python3::Interpreter -B ${scripts}/import.py $<TARGET_FILE:kvilt_tool>
        $<TARGET_FILE:example_custom_store> $<TARGET_FILE:example_jobs> ${CMAKE_SOURCE_DIR}/tests/golden)
    add_test(NAME tool_export COMMAND Python3::Interpreter -B ${scripts}/export.py $<TARGET_FILE:kvilt_tool>
        ${CMAKE_SOURCE_DIR}/tests/golden)
    add_test(NAME tool_rings COMMAND Python3::Interpreter -B ${scripts}/rings.py $<TARGET_FILE:kvilt_tool>
        ${CMAKE_SOURCE_DIR}/tests/golden)
    set_tests_properties(tool_stores tool_page tool_import tool_export tool_rings PROPERTIES LABELS example TIMEOUT 120)
else()
    message(STATUS "Skipping the tests of the kvilt tool: python3 is not installed")
endif()
