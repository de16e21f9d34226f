# The target `docs` builds the documentation site into <build>/site. See mkdocs.yml.
find_program(KVILT_MKDOCS mkdocs)
mark_as_advanced(KVILT_MKDOCS)
if(KVILT_MKDOCS)
    add_custom_target(docs
        COMMAND ${KVILT_MKDOCS} build -f ${CMAKE_CURRENT_SOURCE_DIR}/mkdocs.yml -d ${PROJECT_BINARY_DIR}/site
        VERBATIM)
endif()
