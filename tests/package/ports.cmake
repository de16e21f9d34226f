# Writes the Conan and vcpkg registry files for this release to OUT/conan and OUT/vcpkg:
#   cmake -D OUT=ports -D ARCHIVE=file:///path/to/kvilt.tar.gz -P tests/package/ports.cmake
# ARCHIVE is the URL of a .tar.gz file that holds the source in one top-level directory.
cmake_minimum_required(VERSION 3.23...4.4)
cmake_path(GET CMAKE_CURRENT_LIST_DIR PARENT_PATH tests)
cmake_path(GET tests PARENT_PATH root)
cmake_path(ABSOLUTE_PATH OUT BASE_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})

file(READ ${root}/vcpkg.json manifest)
string(JSON version GET "${manifest}" version)
if(NOT ARCHIVE)
    message(FATAL_ERROR "Pass the URL of a source archive, as in -D ARCHIVE=file:///path/to/kvilt.tar.gz")
endif()

set(archive ${OUT}/archive.tar.gz)
file(DOWNLOAD ${ARCHIVE} ${archive} STATUS status)
list(GET status 0 code)
if(NOT code EQUAL 0)
    message(FATAL_ERROR "Cannot read ${ARCHIVE}: ${status}")
endif()
file(SHA256 ${archive} sha256)
file(SHA512 ${archive} sha512)
file(REMOVE ${archive})

# ---- Conan: the project's recipe, which reads the location of its sources from conandata.yml.

set(recipe ${OUT}/conan/kvilt)
file(READ ${root}/conanfile.py text)
string(REGEX REPLACE "^(#[^\n]*\n)+" "" text "${text}")
set(index https://github.com/conan-io/conan-center-index)
string(REPLACE "    topics = " "    url = \"${index}\"\n    topics = " text "${text}")
file(WRITE ${recipe}/all/conanfile.py "${text}")
file(WRITE ${recipe}/config.yml "versions:\n  \"${version}\":\n    folder: all\n")
file(WRITE ${recipe}/all/conandata.yml
    "sources:\n  \"${version}\":\n    url: \"${ARCHIVE}\"\n    sha256: \"${sha256}\"\n")
file(COPY ${CMAKE_CURRENT_LIST_DIR}/test_package DESTINATION ${recipe}/all)

# ---- vcpkg: the project's manifest, without the test-only dependencies.

set(port ${OUT}/vcpkg/kvilt)
string(JSON manifest REMOVE "${manifest}" features tests)
string(JSON manifest SET "${manifest}" supports "\"(linux | osx | windows) & !uwp & (x64 | arm64)\"")
file(WRITE ${port}/vcpkg.json "${manifest}\n")
file(CONFIGURE OUTPUT ${port}/portfile.cmake @ONLY CONTENT [=[
vcpkg_download_distfile(archive
    URLS "@ARCHIVE@"
    FILENAME "kvilt-${VERSION}.tar.gz"
    SHA512 @sha512@
)
vcpkg_extract_source_archive(SOURCE_PATH ARCHIVE "${archive}")

set(VCPKG_BUILD_TYPE release) # header-only

vcpkg_cmake_configure(
    SOURCE_PATH "${SOURCE_PATH}"
    OPTIONS
        -DKVILT_BUILD_TESTS=OFF
        -DKVILT_BUILD_EXAMPLES=OFF
        -DKVILT_BUILD_BENCH=OFF
)
vcpkg_cmake_install()
vcpkg_cmake_config_fixup(CONFIG_PATH share/cmake/kvilt)

# vcpkg allows share/pkgconfig only for packages that need no linker options, and kvilt needs -pthread.
file(MAKE_DIRECTORY "${CURRENT_PACKAGES_DIR}/lib")
file(RENAME "${CURRENT_PACKAGES_DIR}/share/pkgconfig" "${CURRENT_PACKAGES_DIR}/lib/pkgconfig")
vcpkg_fixup_pkgconfig()

file(REMOVE_RECURSE "${CURRENT_PACKAGES_DIR}/share/doc") # the license is installed as copyright
vcpkg_install_copyright(FILE_LIST "${SOURCE_PATH}/LICENSE")
file(INSTALL "${CMAKE_CURRENT_LIST_DIR}/usage" DESTINATION "${CURRENT_PACKAGES_DIR}/share/${PORT}")
]=])
file(WRITE ${port}/usage [=[
kvilt provides CMake targets:

  find_package(kvilt CONFIG REQUIRED)
  target_link_libraries(main PRIVATE kvilt::kvilt)

Or link kvilt::compiled instead. Your project then builds kvilt's cold code once, and your files compile faster:

  target_link_libraries(main PRIVATE kvilt::compiled)

Compression, PostgreSQL, etcd and Redis need a component each, which the feature of that name brings:

  find_package(PostgreSQL REQUIRED) # only for postgres
  find_package(gRPC CONFIG REQUIRED) # only for etcd
  find_package(kvilt CONFIG REQUIRED COMPONENTS lz4 zstd postgres etcd redis)
  target_link_libraries(main PRIVATE kvilt::lz4 kvilt::zstd kvilt::postgres kvilt::etcd kvilt::redis)
]=])
