# Each <name>_fuzz.cpp becomes the executable fuzz_<name>, and a test that replays corpus/<name>.
option(KVILT_LIBFUZZER "Link the fuzz targets with libFuzzer, instead of a main() that only replays a corpus" OFF)

add_library(fuzz_options INTERFACE)
target_link_libraries(fuzz_options INTERFACE kvilt::kvilt kvilt_warnings)
foreach(component lz4 etcd postgres redis)
    if(TARGET kvilt::${component})
        target_link_libraries(fuzz_options INTERFACE kvilt::${component})
    endif()
endforeach()

# Only these files need checksums disabled. The other targets parse data that has no checksum.
set_source_files_properties(fuzz/stores.cpp fuzz/page_token_fuzz.cpp PROPERTIES COMPILE_OPTIONS
    "-include;${CMAKE_CURRENT_LIST_DIR}/no_checksums.hpp")

add_library(fuzz_support STATIC EXCLUDE_FROM_ALL fuzz/stores.cpp)
target_link_libraries(fuzz_support PUBLIC fuzz_options)
if(KVILT_LIBFUZZER)
    target_link_options(fuzz_support INTERFACE -fsanitize=fuzzer)
    set(only_replay -runs=0)
else()
    target_sources(fuzz_support PRIVATE fuzz/replay.cpp)
endif()

add_custom_target(fuzz_targets)
file(GLOB sources CONFIGURE_DEPENDS fuzz/*_fuzz.cpp)
foreach(source IN LISTS sources)
    string(REGEX REPLACE "^.*/(.*)_fuzz.cpp$" "\\1" name ${source})
    if(name MATCHES "^(etcd|postgres|redis)_")
        if(NOT TARGET kvilt::${CMAKE_MATCH_1})
            continue()
        endif()
    endif()
    add_executable(fuzz_${name} ${source})
    target_link_libraries(fuzz_${name} PRIVATE fuzz_support)
    add_dependencies(fuzz_targets fuzz_${name})
    kvilt_test(fuzz_${name} fuzz 300 fuzz_${name} ${only_replay} ${CMAKE_CURRENT_LIST_DIR}/corpus/${name})
endforeach()
