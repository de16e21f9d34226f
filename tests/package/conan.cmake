# Packages this source with the ConanCenter recipe, and builds header-only and compiled programs against it. The test
# needs no network, because stand_in.py replaces kvilt's dependencies.
# cmake -D CONAN=<conan> -D OUT=<directory> -P conan.cmake
cmake_minimum_required(VERSION 3.23)
set(ENV{CONAN_HOME} ${OUT}/home)
cmake_path(SET root NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../..)

function(run)
    execute_process(COMMAND ${ARGN} WORKING_DIRECTORY ${OUT} COMMAND_ERROR_IS_FATAL ANY)
endfunction()

file(REMOVE_RECURSE ${OUT})
file(COPY ${root}/include ${root}/LICENSE DESTINATION ${OUT}/kvilt)
run(${CMAKE_COMMAND} -E tar czf kvilt.tar.gz kvilt)
run(${CMAKE_COMMAND} -D OUT=${OUT}/ports -D ARCHIVE=file://${OUT}/kvilt.tar.gz -P ${CMAKE_CURRENT_LIST_DIR}/ports.cmake)

run(${CONAN} profile detect)
run(${CONAN} remote disable *)
set(settings -s compiler.cppstd=23 -s build_type=Debug) # Debug compiles twice as fast
file(STRINGS ${root}/conanfile.py requirements REGEX "self.requires\\(")
foreach(requirement IN LISTS requirements)
    string(REGEX MATCH "\"([a-z0-9]+)/[^0-9]*([0-9.]+)" match "${requirement}")
    run(${CONAN} create ${CMAKE_CURRENT_LIST_DIR}/stand_in.py --name ${CMAKE_MATCH_1} --version ${CMAKE_MATCH_2}
        --test-folder= ${settings})
endforeach()

file(STRINGS ${OUT}/ports/conan/kvilt/config.yml version REGEX "\"")
string(REGEX MATCH "[0-9.]+[0-9]" version "${version}")
run(${CONAN} create ports/conan/kvilt/all/conanfile.py --version ${version} ${settings}
    -o "&:with_lz4=True" -o "&:with_zstd=True" -o "&:with_postgres=True" -o "&:with_etcd=True"
    -o "&:with_redis=True")
run(${CONAN} export ${root}) # the same recipe, without an archive
