# The target `docs`: a reference of what users call, with all pages, in <build>/docs/html. A warning is an error.
find_package(Doxygen QUIET)
find_package(Python3 COMPONENTS Interpreter QUIET)
if(NOT Doxygen_FOUND OR NOT Python3_Interpreter_FOUND)
    return()
endif()

set(sources
    any_store.hpp ring/autoscaler.hpp backup.hpp bulk_load.hpp changes.hpp copy.hpp ring/crdt.hpp dual_store.hpp
    etcd.hpp
    kvilt.hpp map.hpp monitoring.hpp presets.hpp redis.hpp ring.hpp ring/presets.hpp store.hpp table.hpp
    expiry.hpp salvage.hpp salvage/report.hpp transaction.hpp
    detail/ring/quorum/write_operation.hpp detail/ring/maintenance/rebuild.hpp ring/request_options.hpp
    ring/admin.hpp
    transfer/copy_options.hpp collections/map.hpp collections/primary_key.hpp collections/query.hpp
    collections/conversion.hpp
    collections/secondary_index.hpp collections/table.hpp
    compose/composition.hpp
    conflict/concept.hpp conflict/crdt.hpp conflict/last_write_wins.hpp conflict/overwrite.hpp conflict/vector_clock.hpp
    conflict/version.hpp
    core/batch.hpp core/bytes.hpp core/codec.hpp core/commit.hpp core/error.hpp core/histogram.hpp
    core/hybrid_clock.hpp core/consistency_level.hpp core/node_id.hpp core/policy.hpp core/range.hpp core/result.hpp
    core/threads.hpp
    core/write_options.hpp
    monitoring/event.hpp monitoring/metrics.hpp detail/engine/stats.hpp
    env/clock.hpp testing/memory_world/crash_choice.hpp env/environment.hpp env/executor.hpp
    testing/memory_world/fault.hpp env/file_system.hpp
    env/manual_clock.hpp env/manual_executor.hpp testing/memory_world.hpp env/random.hpp
    ring/counters.hpp ring/client.hpp front/scan_range.hpp ring/session.hpp ring/sets.hpp front/snapshot.hpp
    log/buffered.hpp log/concept.hpp log/mapped.hpp log/none.hpp log/options.hpp log/written.hpp
    memtable/art.hpp memtable/cache.hpp memtable/concept.hpp memtable/hash.hpp memtable/options.hpp
    memtable/reference.hpp memtable/skip_list.hpp
    partition/concept.hpp partition/hash_mod.hpp partition/jump.hpp partition/range.hpp partition/redis_slots.hpp
    partition/rendezvous.hpp partition/ring.hpp partition/scatter_gather.hpp partition/single.hpp partition/slots.hpp
    remote/concept.hpp remote/options.hpp remote/store.hpp remote/etcd/options.hpp remote/redis/options.hpp
    remote/redis/tagged_batch.hpp
    replication/concept.hpp replication/leader_follower.hpp replication/none.hpp replication/quorum.hpp
    table/compaction.hpp table/compression.hpp table/compression_lz4.hpp table/compression_zstd.hpp table/concept.hpp
    table/filter_bloom.hpp table/filter_locator.hpp table/filter_none.hpp table/lsm.hpp table/none.hpp
    table/options.hpp table/reads.hpp)
list(TRANSFORM sources PREPEND include/kvilt/)
file(GLOB_RECURSE pages CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} *.md)
list(APPEND sources README.md CHANGELOG.md ${pages})

set(copies ${CMAKE_CURRENT_BINARY_DIR}/copies)
add_custom_target(docs_copies
    COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/reference/filter.py ${copies} ${sources}
    WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})

set(DOXYGEN_USE_MDFILE_AS_MAINPAGE ${copies}/README.md)
set(DOXYGEN_STRIP_FROM_PATH include .)
set(DOXYGEN_STRIP_FROM_INC_PATH include)
set(DOXYGEN_EXCLUDE_SYMBOLS # what only the engine, or the author of a policy, uses
    detail *::detail kvilt::cluster kvilt::collections kvilt::engine kvilt::memory kvilt::table_file
    kvilt::read_value* kvilt::view_values kvilt::filter::None::* kvilt::log::None::Log kvilt::memtable::*::Index*
    kvilt::partition::*::Map kvilt::threads::One::* kvilt::table::CompactionP* kvilt::table::RunBounds
    kvilt::table::Shape kvilt::table::overlap kvilt::table::run_order)
set(DOXYGEN_WARN_AS_ERROR FAIL_ON_WARNINGS)
set(DOXYGEN_WARN_IF_UNDOCUMENTED NO) # a name and its type often say enough
set(DOXYGEN_QUIET YES)
set(DOXYGEN_BUILTIN_STL_SUPPORT YES)
set(DOXYGEN_SEARCH_INCLUDES NO)
set(DOXYGEN_JAVADOC_AUTOBRIEF YES)
set(DOXYGEN_SORT_MEMBER_DOCS NO)
set(DOXYGEN_SUBGROUPING NO)
set(DOXYGEN_GENERATE_TREEVIEW YES)
set(DOXYGEN_VERBATIM_HEADERS NO)
set(DOXYGEN_CLASS_GRAPH NO)
set(DOXYGEN_HAVE_DOT NO)
doxygen_add_docs(docs ${sources} ${CMAKE_CURRENT_SOURCE_DIR}/reference/namespaces.dox WORKING_DIRECTORY ${copies})
add_dependencies(docs docs_copies)
