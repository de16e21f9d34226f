# Packages this source with the ConanCenter recipe, and builds header-only and compiled programs against it. The test
# needs no network, because stand_in.py replaces kvilt's dependencies.
# cmake -D CONAN=<conan> -D OUT=<directory> -P conan.cmake
# With -D MINGW=ON, it builds for Windows instead, and runs the programs under Wine.
cmake_minimum_required(VERSION 3.23...4.4)
set(ENV{CONAN_HOME} ${OUT}/home)
cmake_path(SET root NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../..)

function(run)
    execute_process(COMMAND ${ARGN} WORKING_DIRECTORY ${OUT} COMMAND_ERROR_IS_FATAL ANY)
endfunction()

file(REMOVE_RECURSE ${OUT})
file(COPY ${root}/include ${root}/LICENSE DESTINATION ${OUT}/kvilt)
run(${CMAKE_COMMAND} -E tar czf kvilt.tar.gz kvilt)
run(${CMAKE_COMMAND} -D OUT=${OUT}/ports -D ARCHIVE=file://${OUT}/kvilt.tar.gz -P ${CMAKE_CURRENT_LIST_DIR}/ports.cmake)

file(WRITE $ENV{CONAN_HOME}/settings_user.yml "compiler: {gcc: {version: ['16']}}\n") # Conan 2.26 predates g++ 16
run(${CONAN} profile detect)
run(${CONAN} remote disable *)
set(settings -s compiler.cppstd=23 -s build_type=Debug) # Debug compiles twice as fast
set(components lz4 zstd postgres etcd redis)
if(MINGW)
    set(components)
    file(MAKE_DIRECTORY ${OUT}/include) # see ../platforms/toolchains/common.cmake
    foreach(name boost xxhash.h)
        file(CREATE_LINK /usr/include/${name} ${OUT}/include/${name} SYMBOLIC)
    endforeach()
    set(ENV{KVILT_STAND_IN_INCLUDE} ${OUT}/include)
    file(WRITE ${OUT}/mingw [=[
[settings]
os=Windows
arch=x86_64
compiler=gcc
compiler.version=12
compiler.libcxx=libstdc++11
compiler.threads=posix
compiler.exception=seh
[conf]
tools.build:compiler_executables={"cpp": "x86_64-w64-mingw32-g++-posix", "rc": "x86_64-w64-mingw32-windres"}
tools.cmake.cmaketoolchain:generator=Unix Makefiles
]=])
    list(APPEND settings -pr:h ${OUT}/mingw)
endif()
file(STRINGS ${root}/conanfile.py requirements REGEX "self.requires\\(")
foreach(requirement IN LISTS requirements)
    string(REGEX MATCH "\"([a-z0-9]+)/[^0-9]*([0-9.]+)" match "${requirement}")
    run(${CONAN} create ${CMAKE_CURRENT_LIST_DIR}/stand_in.py --name ${CMAKE_MATCH_1} --version ${CMAKE_MATCH_2}
        --test-folder= ${settings})
endforeach()

file(STRINGS ${OUT}/ports/conan/kvilt/config.yml version REGEX "\"")
string(REGEX MATCH "[0-9.]+[0-9]" version "${version}")
list(TRANSFORM components REPLACE ".+" "-o;&:with_\\0=True")
run(${CONAN} create ports/conan/kvilt/all/conanfile.py --version ${version} ${settings} ${components})
if(MINGW)
    file(GLOB programs ${OUT}/ports/conan/kvilt/all/test_package/build/*/test_*.exe)
    list(LENGTH programs count)
    if(NOT count EQUAL 3)
        message(FATAL_ERROR "Expected three programs, but found: ${programs}")
    endif()
    foreach(program IN LISTS programs)
        run(${root}/tests/platforms/toolchains/wine ${program})
    endforeach()
endif()
run(${CONAN} export ${root}) # the same recipe, without an archive
