# Tests that other projects can use kvilt, both as an installed package and as a copy of the source.
if(NOT KVILT_INSTALL)
    return()
endif()

set(package_dir ${CMAKE_CURRENT_BINARY_DIR}/package)
set(prefix ${package_dir}/prefix)
add_test(NAME package_clean COMMAND ${CMAKE_COMMAND} -E rm -rf ${package_dir})
add_test(NAME package_install COMMAND ${CMAKE_COMMAND} --install ${CMAKE_BINARY_DIR} --prefix ${prefix})
set_tests_properties(package_clean PROPERTIES FIXTURES_SETUP package_clean)
set_tests_properties(package_install PROPERTIES FIXTURES_REQUIRED package_clean FIXTURES_SETUP package)
set(package_tests package_clean package_install)

math(EXPR next_minor "${PROJECT_VERSION_MINOR} + 1")
set(components)
foreach(component IN LISTS kvilt_components)
    if(TARGET kvilt::${component})
        list(APPEND components ${component})
    endif()
endforeach()
foreach(use installed components compiled fetched)
    add_test(NAME package_${use}
        COMMAND ${CMAKE_CTEST_COMMAND}
            --build-and-test ${CMAKE_CURRENT_SOURCE_DIR}/package ${package_dir}/${use}
            --build-generator ${CMAKE_GENERATOR}
            --build-options --no-warn-unused-cli
                -D CMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER}
                -D CMAKE_PREFIX_PATH=${prefix}
                -D USE=${use}
                -D KVILT=${CMAKE_SOURCE_DIR}
                -D VERSION=${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR}
                -D NEXT_VERSION=${PROJECT_VERSION_MAJOR}.${next_minor}
                "-D COMPONENTS=${components}"
            --test-command consumer)
    set_tests_properties(package_${use} PROPERTIES FIXTURES_REQUIRED package)
    list(APPEND package_tests package_${use})
endforeach()

add_test(NAME package_extending
    COMMAND ${CMAKE_CTEST_COMMAND}
        --build-and-test ${CMAKE_CURRENT_SOURCE_DIR}/package/extending ${package_dir}/extending
        --build-generator ${CMAKE_GENERATOR}
        --build-options -D CMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER} -D CMAKE_PREFIX_PATH=${prefix}
        --test-command ${CMAKE_CTEST_COMMAND} --output-on-failure --no-tests=error)
set_tests_properties(package_extending PROPERTIES FIXTURES_REQUIRED package)
list(APPEND package_tests package_extending)

find_program(KVILT_CONAN conan)
mark_as_advanced(KVILT_CONAN)
if(KVILT_CONAN)
    add_test(NAME package_conan COMMAND ${CMAKE_COMMAND} -D CONAN=${KVILT_CONAN}
        -D OUT=${CMAKE_CURRENT_BINARY_DIR}/conan -P ${CMAKE_CURRENT_SOURCE_DIR}/package/conan.cmake)
    list(APPEND package_tests package_conan)
else()
    message(STATUS "Skipping the test of the Conan recipe: conan is not installed")
endif()

find_program(KVILT_VCPKG vcpkg HINTS ENV VCPKG_ROOT)
mark_as_advanced(KVILT_VCPKG)
if(KVILT_VCPKG AND DEFINED ENV{VCPKG_ROOT})
    add_test(NAME package_vcpkg COMMAND ${CMAKE_COMMAND} -D VCPKG=${KVILT_VCPKG} -D VCPKG_ROOT=$ENV{VCPKG_ROOT}
        -D OUT=${CMAKE_CURRENT_BINARY_DIR}/vcpkg -P ${CMAKE_CURRENT_SOURCE_DIR}/package/vcpkg.cmake)
    list(APPEND package_tests package_vcpkg)
else()
    message(STATUS "Skipping the test of the vcpkg port: vcpkg is not installed, or VCPKG_ROOT is not set")
endif()

set_tests_properties(${package_tests} PROPERTIES LABELS package TIMEOUT 900)
