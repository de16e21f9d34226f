# The stores that tests reach through a Database. They are compiled once, for all test programs.
set(here ${CMAKE_CURRENT_LIST_DIR})

# In this build, kvilt::open_mirrored() is a library of its own, so that the quick suite does not compile it. The test
# package_compiled builds kvilt::compiled in one piece, as users do.
set(mirror ${PROJECT_SOURCE_DIR}/include/kvilt/src/three_disks.cpp)
set_source_files_properties(${mirror} TARGET_DIRECTORY kvilt_compiled PROPERTIES HEADER_FILE_ONLY ON)
add_library(kvilt_test_mirror STATIC EXCLUDE_FROM_ALL ${mirror})
target_link_libraries(kvilt_test_mirror PUBLIC kvilt::compiled PRIVATE kvilt_warnings)
target_compile_options(kvilt_test_mirror PRIVATE ${KVILT_LONG_TEST_OPTIONS})

add_library(kvilt_test_databases STATIC EXCLUDE_FROM_ALL ${here}/mirrored.cpp)
target_link_libraries(kvilt_test_databases PUBLIC kvilt_test_mirror kvilt_test_options)
target_compile_options(kvilt_test_databases PRIVATE ${KVILT_LONG_TEST_OPTIONS})
if(TARGET kvilt::postgres AND is_linux_host)
    target_sources(kvilt_test_databases PRIVATE ${here}/postgres.cpp)
    target_link_libraries(kvilt_test_databases PUBLIC kvilt::postgres)
    target_compile_definitions(kvilt_test_databases PUBLIC KVILT_TEST_POSTGRES)
endif()

add_library(kvilt_test_sites STATIC EXCLUDE_FROM_ALL ${here}/every_store.cpp ${here}/shards.cpp)
target_link_libraries(kvilt_test_sites PUBLIC kvilt_test_databases doctest::doctest)
