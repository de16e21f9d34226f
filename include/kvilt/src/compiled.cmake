# Defines kvilt::compiled: kvilt::kvilt, with the cold functions compiled once into a static library.
#
# The source tree, the installed package and the Conan package all include this file, so the library is always built
# inside the consuming project, with that project's compiler and flags, and only if a target links it.
if(TARGET kvilt::compiled OR NOT CMAKE_CXX_COMPILER_LOADED)
    return()
endif()

file(GLOB kvilt_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/*.cpp)
add_library(kvilt_compiled STATIC EXCLUDE_FROM_ALL ${kvilt_sources})
unset(kvilt_sources)
target_compile_definitions(kvilt_compiled PUBLIC KVILT_SEPARATE_COMPILATION)
target_compile_features(kvilt_compiled PUBLIC cxx_std_23)
target_link_libraries(kvilt_compiled PUBLIC kvilt::kvilt)
# Shared libraries can link it too. A unity build would make every program link all of its objects.
set_target_properties(kvilt_compiled PROPERTIES POSITION_INDEPENDENT_CODE ON UNITY_BUILD OFF)

# Not an alias: a project can export a target that links an imported one, without having to export kvilt_compiled.
add_library(kvilt::compiled INTERFACE IMPORTED GLOBAL)
target_link_libraries(kvilt::compiled INTERFACE kvilt_compiled)
