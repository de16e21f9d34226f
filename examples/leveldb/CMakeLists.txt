# LevelDB's interface on kvilt, and an importer for LevelDB directories. See docs/guides/leveldb.md.
find_path(KVILT_leveldb_INCLUDE_DIR leveldb/db.h)
find_library(KVILT_leveldb_SHARED_LIBRARY libleveldb.so)
mark_as_advanced(KVILT_leveldb_INCLUDE_DIR KVILT_leveldb_SHARED_LIBRARY)
if(NOT KVILT_leveldb_INCLUDE_DIR OR NOT KVILT_leveldb_SHARED_LIBRARY)
    message(STATUS "Skipping the leveldb example: LevelDB is not installed (Debian: libleveldb-dev)")
    return()
endif()

add_library(kvilt_leveldb SHARED db.cpp)
target_include_directories(kvilt_leveldb SYSTEM PUBLIC ${KVILT_leveldb_INCLUDE_DIR})
# Exports only what LevelDB's headers mark, so that calls within the library are direct.
set_target_properties(kvilt_leveldb PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
target_compile_definitions(kvilt_leveldb PRIVATE LEVELDB_SHARED_LIBRARY LEVELDB_COMPILE_LIBRARY)
target_link_libraries(kvilt_leveldb
    PUBLIC ${KVILT_leveldb_SHARED_LIBRARY}
    PRIVATE ${kvilt_for_examples} kvilt_warnings ${CMAKE_DL_LIBS})

add_executable(kvilt_leveldb_import import.cpp)
target_compile_features(kvilt_leveldb_import PRIVATE cxx_std_23)
target_link_libraries(kvilt_leveldb_import PRIVATE kvilt_leveldb kvilt_warnings)
add_dependencies(examples kvilt_leveldb_import)

# Debian installs plyvel for its own Python, which need not be the first on the PATH.
find_program(KVILT_PYTHON_WITH_PLYVEL python3 HINTS /usr/bin)
mark_as_advanced(KVILT_PYTHON_WITH_PLYVEL)
execute_process(COMMAND ${KVILT_PYTHON_WITH_PLYVEL} -c "import plyvel" RESULT_VARIABLE status OUTPUT_QUIET ERROR_QUIET)
if(status EQUAL 0)
    add_test(NAME example_leveldb_plyvel
        COMMAND ${KVILT_PYTHON_WITH_PLYVEL} -B ${CMAKE_SOURCE_DIR}/tests/leveldb/plyvel_test.py
            $<TARGET_FILE:kvilt_leveldb> $<TARGET_FILE:kvilt_leveldb_import>)
    set_tests_properties(example_leveldb_plyvel PROPERTIES LABELS example TIMEOUT 600)
else()
    message(STATUS "Skipping the test of the leveldb example: plyvel is not installed (Debian: python3-plyvel)")
endif()
