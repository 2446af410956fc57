# The RDB format of Redis, for DUMP, RESTORE, `atoll import` and `atoll export`.
rdb_lib = static_library('rdb',
  'entry.cc',
  'file_writer.cc',
  'foreign.cc',
  'input.cc',
  'output.cc',
  'packed.cc',
  'payload_reader.cc',
  'payload_writer.cc',
  'piece_builder.cc',
  'rdb_file.cc',
  'stream_reader.cc',
  'stream_writer.cc',
  'value.cc',
  include_directories: root_inc,
  override_options: batch_options,
  # In a unity build, GCC takes these files for headers, and warns of local types in the frames of coroutines.
  cpp_args: meson.get_compiler('cpp').get_supported_arguments('-Wno-subobject-linkage'),
  dependencies: [pch['base'], crdt_dep, lzf_dep])
rdb_dep = declare_dependency(link_with: rdb_lib, include_directories: root_inc, dependencies: crdt_dep)
