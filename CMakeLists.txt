# The C++ library for projects that are built with CMake, by FetchContent or add_subdirectory(): atoll::atoll. Atoll itself
# is built with Meson.
cmake_minimum_required(VERSION 4.4)
project(atoll LANGUAGES CXX)

if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "found GCC ${CMAKE_CXX_COMPILER_VERSION}, but Atoll needs GCC 16 or later; set CXX to that compiler")
endif()

find_package(PkgConfig REQUIRED)
find_package(Python3 REQUIRED COMPONENTS Interpreter)
find_package(Threads REQUIRED)
pkg_check_modules(ATOLL_LIBRARIES REQUIRED IMPORTED_TARGET cppzmq libzmq libxxhash tomlplusplus)

file(GLOB_RECURSE nested_sources CONFIGURE_DEPENDS crdt/*.cc topology/*.cc)
file(GLOB sources CONFIGURE_DEPENDS region/request/*.cc client/*.cc
  region/services/feed/changes.cc region/services/feed/partition_reader.cc)
add_library(atoll STATIC ${nested_sources} ${sources})
add_library(atoll::atoll ALIAS atoll)
# The public headers need only C++20, so that applications can keep their standard.
target_compile_features(atoll PRIVATE cxx_std_23 INTERFACE cxx_std_20)
target_compile_definitions(atoll PRIVATE MSGPACK_NO_BOOST)
target_link_libraries(atoll PRIVATE PkgConfig::ATOLL_LIBRARIES Threads::Threads)
set_target_properties(atoll PROPERTIES POSITION_INDEPENDENT_CODE ON CXX_SCAN_FOR_MODULES OFF)

# The headers as they would be installed.
execute_process(COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/client/install_headers.py
  ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR}/include/atoll RESULT_VARIABLE failed)
if(failed)
  message(FATAL_ERROR "the headers of Atoll cannot be written to ${CMAKE_CURRENT_BINARY_DIR}/include")
endif()
target_include_directories(atoll PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_BINARY_DIR}/include>)
