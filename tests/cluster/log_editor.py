"""Rewrites the log records of a stopped node with valid checksums, as faulty memory would before a record is written.
docs/internals/formats/log.md describes the format."""

import ctypes
import struct
from pathlib import Path

FIRST_RECORD, RECORD_HEAD = 4096, struct.Struct("<IIQQ")


def xxh3(data, seed=0):
    function = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    function.argtypes, function.restype = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64), ctypes.c_uint64
    return function(data, len(data), seed)


def edit_records(data_directory, edit):
    """Replaces each record by `edit(record)`, which must have the same size."""
    for path in Path(data_directory, "log").glob("*.log"):
        segment, at = bytearray(path.read_bytes()), FIRST_RECORD
        begin, _, incarnation = struct.unpack_from("<QQQ", segment, 24)
        while True:
            size, upper_half, synced, _ = RECORD_HEAD.unpack_from(segment, at)
            seed = xxh3(struct.pack("<QQQQ", size, synced, begin + at - FIRST_RECORD, incarnation))
            if seed >> 32 != upper_half:
                break
            body = at + RECORD_HEAD.size
            record = edit(bytes(segment[body:body + size]))
            assert len(record) == size
            segment[at:body + size] = RECORD_HEAD.pack(size, upper_half, synced, xxh3(record, seed)) + record
            at = (body + size + 7) // 8 * 8
        path.write_bytes(segment)
