# kvilt_soak, the oracle for cost; see docs/design/soak.md. It needs /proc and the linker's --wrap.
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
    return()
endif()

set(soak_sources rings.cpp life.cpp main.cpp scheduler.cpp)
list(TRANSFORM soak_sources PREPEND ${CMAKE_CURRENT_LIST_DIR}/)
add_executable(kvilt_soak ${soak_sources})
target_link_libraries(kvilt_soak PRIVATE kvilt_test_databases)
# For all files, because the linker prefers their copies of inline functions to the library's optimized ones.
target_compile_options(kvilt_soak PRIVATE ${KVILT_LONG_TEST_OPTIONS})
set_source_files_properties(${CMAKE_CURRENT_LIST_DIR}/main.cpp PROPERTIES
    COMPILE_DEFINITIONS KVILT_SOAK_KNOWN_FAILURES="${CMAKE_CURRENT_LIST_DIR}/known_failures.txt")
# The blocking calls that scheduler.cpp replaces.
foreach(call pthread_mutex_lock pthread_mutex_clocklock pthread_mutex_unlock pthread_cond_clockwait
        _ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE sched_yield nanosleep syscall)
    target_link_options(kvilt_soak PRIVATE LINKER:--wrap=${call})
endforeach()
kvilt_test(soak_short soak 1800 kvilt_soak)
set_tests_properties(soak_short PROPERTIES COST 1000) # the longest test starts first

add_executable(soak_laws ${CMAKE_CURRENT_LIST_DIR}/laws_test.cpp)
target_link_libraries(soak_laws PRIVATE kvilt_test_main kvilt_warnings)
kvilt_test(soak_laws soak 120 soak_laws)
