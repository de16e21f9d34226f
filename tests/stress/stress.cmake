# kvilt_stress: a short run on each store, and the planted bugs that it must catch. See docs/design/stress.md.
add_executable(kvilt_stress ${CMAKE_CURRENT_LIST_DIR}/main.cpp ${CMAKE_CURRENT_LIST_DIR}/child.cpp)
target_link_libraries(kvilt_stress PRIVATE kvilt_test_databases)

foreach(store disk mirrored postgres)
    kvilt_test(stress_${store} stress 600 kvilt_stress --store ${store} --seconds 10)
endforeach()
set_tests_properties(stress_postgres PROPERTIES SKIP_RETURN_CODE 77)

# The run ends as soon as the bug is caught, and the test passes only on the complaint that fits the bug.
function(kvilt_stress_catches bug complaint)
    kvilt_test(stress_catches_${bug} stress 600 kvilt_stress --plant ${bug} --seconds 300)
    set_tests_properties(stress_catches_${bug} PROPERTIES
        PASS_REGULAR_EXPRESSION "${complaint}" FAIL_REGULAR_EXPRESSION "Sanitizer|runtime error")
endfunction()

kvilt_stress_catches(torn_batch "the data of worker [0-9]+ matches none")
kvilt_stress_catches(lost_update "the accounts do not add up")
kvilt_stress_catches(lost_wal "recovery: (the data of worker [0-9]+ matches none|a job is lost)")
