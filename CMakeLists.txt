# The C++ library for projects that are built with CMake, by FetchContent or add_subdirectory(): atoll::atoll. Atoll itself
# is built with Meson.
cmake_minimum_required(VERSION 3.16)
project(atoll LANGUAGES CXX)

find_package(PkgConfig REQUIRED)
find_package(Python3 REQUIRED COMPONENTS Interpreter)
find_package(Threads REQUIRED)
pkg_check_modules(ATOLL_LIBRARIES REQUIRED IMPORTED_TARGET libzmq libxxhash tomlplusplus)

file(GLOB_RECURSE nested_sources CONFIGURE_DEPENDS crdt/*.cc topology/*.cc)
file(GLOB sources CONFIGURE_DEPENDS region/request/*.cc client/*.cc)
add_library(atoll STATIC ${nested_sources} ${sources})
add_library(atoll::atoll ALIAS atoll)
target_compile_features(atoll PUBLIC cxx_std_20)
target_compile_definitions(atoll PRIVATE MSGPACK_NO_BOOST)
target_link_libraries(atoll PRIVATE PkgConfig::ATOLL_LIBRARIES Threads::Threads)
set_target_properties(atoll PROPERTIES POSITION_INDEPENDENT_CODE ON)

# The headers as they would be installed.
execute_process(COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/client/install_headers.py
  ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR}/include/atoll RESULT_VARIABLE failed)
if(failed)
  message(FATAL_ERROR "the headers of Atoll cannot be written to ${CMAKE_CURRENT_BINARY_DIR}/include")
endif()
target_include_directories(atoll PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_BINARY_DIR}/include>)
