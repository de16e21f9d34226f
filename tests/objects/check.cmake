# Checks that the object file OBJECT has no symbols, defined or undefined, from policies that its composition does not
# use.
execute_process(COMMAND ${NM} -C ${OBJECT} OUTPUT_VARIABLE symbols RESULT_VARIABLE failed)
if(failed OR NOT symbols MATCHES "use_cache")
    message(FATAL_ERROR "nm cannot read ${OBJECT}")
endif()
# Ignore the names of the chosen policies, which appear in symbols only as template arguments.
string(REPLACE "::threads::One" "" symbols "${symbols}")
string(REPLACE "::table::None" "" symbols "${symbols}")
foreach(word mutex pthread std::thread File Mapping DirectoryLock Manifest Tables TableReader Merge Worker Executor
             Environment fsync flock open64 Monitor Histogram Stall)
    string(REGEX MATCHALL "[^\n]*${word}[^\n]*" found "${symbols}")
    if(found)
        list(JOIN found "\n  " found)
        message(FATAL_ERROR "the hash cache's object mentions '${word}':\n  ${found}")
    endif()
endforeach()
message(STATUS "The object contains no mutex, file or SSTable code")
