cmake_minimum_required(VERSION 3.15...4.4)
project(test_package LANGUAGES CXX)

find_package(kvilt REQUIRED CONFIG)
add_executable(test_package test_package.cpp)
target_link_libraries(test_package PRIVATE kvilt::kvilt)

add_executable(test_header_only database.cpp)
target_link_libraries(test_header_only PRIVATE kvilt::kvilt)

add_executable(test_compiled database.cpp)
target_compile_definitions(test_compiled PRIVATE EXPECT_COMPILED)
target_link_libraries(test_compiled PRIVATE kvilt::compiled)
