binutils = environment()
foreach tool : ['ar', 'ld', 'nm', 'objcopy']
  binutils.set(tool.to_upper(), find_program(tool).full_path())  # A cross file names its own.
endforeach
# Lua is linked statically, with its costly operations redirected to the meter (meter.h).
metered_lua = custom_target('metered_lua.o',
  input: ['meter_lua.py', lua_dep.get_variable(pkgconfig: 'libdir') / 'liblua5.1-c++.a'], output: 'metered_lua.o',
  command: [find_program('python3'), '@INPUT0@', '@INPUT1@', '@OUTPUT@'], env: binutils)
lua_headers_dep = lua_dep.partial_dependency(compile_args: true, includes: true)
script_lib = static_library('script',
  'commands.cc',
  'fiber.cc',
  'heap.cc',
  'interpreter.cc',
  'libraries.cc',
  'library_bit.cc',
  'library_json.cc',
  'library_msgpack.cc',
  'library_patterns.cc',
  'library_redis.cc',
  'library_struct.cc',
  'meter_code.cc',
  'meter_tables.cc',
  'meter_values.cc',
  'pattern.cc',
  'replies.cc',
  'sandbox.cc',
  metered_lua,
  include_directories: root_inc,
  override_options: batch_options,
  dependencies: [pch['base'], resp_dep, lua_headers_dep, msgpack_dep])
script_dep = declare_dependency(link_with: script_lib, include_directories: root_inc, dependencies: [resp_dep])
