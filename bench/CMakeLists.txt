# The contents of this directory:
#   parts/*.cpp    one executable of Google Benchmark microbenchmarks. For machine-readable output, use
#                  --benchmark_format=json, because CSV requires every benchmark to have the same counters.
#   kvilt_bench/   compares kvilt with the other embedded stores that are installed
#   measure        runs kvilt_bench for every result in docs/benchmarks.md, and then runs `report`
#   report         regenerates the tables and charts of docs/benchmarks.md from docs/results/
#   compile_time   measures how long the programs in compiled/ take to compile
#   *.cpp          one executable per file
# The test suite runs each benchmark at a small size as a smoke test. Run them by hand to get meaningful results.
find_package(benchmark QUIET)
file(GLOB sources CONFIGURE_DEPENDS parts/*.cpp)
if(sources AND benchmark_FOUND)
    add_executable(bench_parts ${sources})
    target_link_libraries(bench_parts PRIVATE kvilt::kvilt kvilt_warnings benchmark::benchmark_main)
    foreach(component lz4 zstd)
        if(TARGET kvilt::${component})
            string(TOUPPER ${component} upper)
            target_compile_definitions(bench_parts PRIVATE KVILT_BENCH_${upper})
            target_link_libraries(bench_parts PRIVATE kvilt::${component})
        endif()
    endforeach()
    # Run each benchmark briefly, and skip those with a million keys, which take too long to set up.
    add_test(NAME bench_parts COMMAND bench_parts --benchmark_min_time=0.001 --benchmark_filter=-1M)
    set_tests_properties(bench_parts PROPERTIES LABELS bench TIMEOUT 300)
endif()

add_subdirectory(kvilt_bench)

file(GLOB sources CONFIGURE_DEPENDS *.cpp)
if(NOT TARGET kvilt::postgres OR NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
    list(FILTER sources EXCLUDE REGEX "/postgres[.]cpp$")
endif()
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
    list(FILTER sources EXCLUDE REGEX "/ring_recovery[.]cpp$")
else()
    add_test(NAME bench_ring_recovery COMMAND bench_ring_recovery mirrored 2)
    set_tests_properties(bench_ring_recovery PROPERTIES LABELS bench TIMEOUT 120)
endif()
foreach(source IN LISTS sources)
    cmake_path(GET source STEM name)
    add_executable(bench_${name} ${source})
    target_link_libraries(bench_${name} PRIVATE kvilt::kvilt kvilt_warnings)
endforeach()
if(TARGET bench_postgres)
    target_link_libraries(bench_postgres PRIVATE kvilt::postgres)
    if(TARGET with_postgres)
        kvilt_postgres_test(bench_postgres bench $<TARGET_FILE:bench_postgres> postgresql:// 20 2000)
    endif()
endif()
if(SQLite3_FOUND)
    target_compile_definitions(bench_upgrade PRIVATE KVILT_BENCH_SQLITE)
    target_link_libraries(bench_upgrade PRIVATE SQLite3::SQLite3)
endif()

add_test(NAME bench_simple_kv COMMAND bench_simple_kv)
add_test(NAME bench_placement COMMAND bench_placement)
add_test(NAME bench_ring_cost COMMAND bench_ring_cost 1000)
add_test(NAME bench_ring_rates COMMAND bench_ring_rates 100)
add_test(NAME bench_slow_disk COMMAND bench_slow_disk 0.2)
add_test(NAME bench_two_threads COMMAND bench_two_threads 1000)
add_test(NAME bench_growth COMMAND bench_growth 100)
add_test(NAME bench_erase_range COMMAND bench_erase_range 1000)
add_test(NAME bench_backups COMMAND bench_backups 1000)
add_test(NAME bench_moves COMMAND bench_moves 1000)
add_test(NAME bench_gossip COMMAND bench_gossip 20 3 0.1)
add_test(NAME bench_scale COMMAND bench_scale 1000)
add_test(NAME bench_mirrored COMMAND bench_mirrored 1000 1)
add_test(NAME bench_upgrade COMMAND bench_upgrade 1000)
set_tests_properties(bench_simple_kv bench_placement bench_ring_cost bench_two_threads bench_growth bench_erase_range
    bench_backups bench_moves bench_gossip bench_scale bench_slow_disk bench_upgrade bench_ring_rates bench_mirrored
    PROPERTIES LABELS bench TIMEOUT 120)
