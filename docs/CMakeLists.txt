# The target `docs`: a reference of what users call, with all pages, in <build>/docs/html. A warning is an error.
find_package(Doxygen QUIET)
find_package(Python3 COMPONENTS Interpreter QUIET)
if(NOT Doxygen_FOUND OR NOT Python3_Interpreter_FOUND)
    return()
endif()

# The reference covers the public headers: all except those under detail/ and testing/.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/include/kvilt/*.hpp)
list(FILTER sources EXCLUDE REGEX "^include/kvilt/(detail|testing)/")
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
    kvilt::filter::None::* kvilt::log::None::Log kvilt::memtable::*::Index*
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
