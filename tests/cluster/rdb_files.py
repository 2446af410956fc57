"""Writes RDB files, without checksums, in the encodings that Debian's redis-server does not write."""

import struct

LATER_MS = 7_258_118_400_000


def number(value):
    if value < 1 << 14:
        return bytes([value]) if value < 64 else struct.pack(">H", 0x4000 | value)
    return struct.pack(">BI", 0x80, value) if value < 1 << 32 else struct.pack(">BQ", 0x81, value)


def strings(*texts):
    return b"".join(number(len(text)) + text for text in texts)


def key(kind, name, *parts):
    return bytes([kind]) + strings(name) + b"".join(parts)


def file(header, *records):
    return header + b"".join(records) + b"\xff" + (bytes(8) if int(header[-3:]) >= 5 else b"")


def crc_of_byte(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (crc & 1) * 0x95ac9329ac4bc9b5
    return crc


CRC_TABLE = [crc_of_byte(byte) for byte in range(256)]


def payload(kind, *parts):
    """Returns a reply to DUMP, with its checksum."""
    data, crc = bytes([kind]) + b"".join(parts) + b"\x0a\0", 0
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 0xff] ^ crc >> 8
    return data + struct.pack("<Q", crc)


def ziplist(*elements):
    body, previous = b"", b""
    for element in elements:
        if isinstance(element, bytes):
            encoded = strings(element)
        elif 0 <= element <= 12:
            encoded = bytes([0xf1 + element])
        else:
            code, size = next((code, size) for code, size in ((0xfe, 1), (0xc0, 2), (0xf0, 3), (0xd0, 4), (0xe0, 8))
                              if abs(element) < 1 << 8 * size - 1)
            encoded = bytes([code]) + element.to_bytes(size, "little", signed=True)
        previous = (bytes([len(previous)]) if len(previous) < 254 else struct.pack("<BI", 254, len(previous))) + encoded
        body += previous
    return strings(struct.pack("<IIH", len(body) + 11, len(body) + 10 - len(previous), len(elements)) + body + b"\xff")


def listpack(*elements):
    """Takes numbers and short strings."""
    entries = [struct.pack("<Bq", 0xf4, e) if isinstance(e, int) else bytes([0x80 | len(e)]) + e for e in elements]
    body = b"".join(entry + bytes([len(entry)]) for entry in entries)
    return strings(struct.pack("<IH", len(body) + 7, len(elements)) + body + b"\xff")


def old_encodings():
    """Returns a file of format 4, which Debian's redis-server still loads."""
    numbers = [0, 12, 13, -1, 300, -70_000, 1 << 30, -1 << 40]
    return file(
        b"REDIS0004",
        key(1, b"linked list", number(3), strings(b"b", b"a", b"b")),
        key(3, b"text scores", number(3), strings(b"a"), b"\x042.50",
            strings(b"top"), b"\xfe", strings(b"low"), b"\xff"),
        key(9, b"zipmap",
            strings(b"\x02\x01f\x01\x02v??\x01g\xfe" + struct.pack("<I", 300) + b"\0" + b"w" * 300 + b"\xff")),
        key(10, b"ziplist", ziplist(b"", b"m" * 300, *numbers, b"l" * 20_000, b"end")),
        key(12, b"ziplist zset", ziplist(b"a", 7, 5, b"-1.5e-7", b"c", b"inf")),
        key(13, b"ziplist hash", ziplist(b"f", -5, 100, b"v")),
        key(14, b"quicklist", number(2), ziplist(b"a", 1), ziplist(b"a")),
        key(2, b"empty set", number(0)),
        b"\xfe\x03\xfd" + struct.pack("<i", 0x7fff_ffff), key(0, b"seconds", strings(b"v")),
        b"\xfd" + struct.pack("<i", 1000), key(0, b"expired", strings(b"v")))


def timed_hashes(until_ms):
    """Returns two files. In each of their five hashes, the field `timed` has this expiry time, and `plain` has none."""
    timed, plain, earliest = strings(b"timed", b"1"), strings(b"plain", b"2"), struct.pack("<q", until_ms)
    packed = listpack(b"timed", b"1", until_ms, b"plain", b"2", 0)
    return (file(b"REDIS0012", key(22, b"h22", number(2), number(until_ms), timed, number(0), plain),
                 key(23, b"h23", packed), key(24, b"h24", earliest, number(2), number(1), timed, number(0), plain),
                 key(25, b"h25", earliest, packed)),
            file(b"VALKEY080", key(22, b"valkey", number(2), timed, earliest, plain, struct.pack("<q", -1))))


def modules():
    """Returns a file with each kind of module data, and after them the set `last`."""
    fields = b"\x01\x07\x02\x07\x03" + bytes(4) + b"\x04" + bytes(8) + b"\x05" + strings(b"text") + b"\0"
    value = number(1 << 58 | 1) + fields  # The module's type is named BAAAAAAAA.
    return file(b"REDIS0099", b"\xf7" + value, b"\xf4\x01\x01\x00", key(7, b"document", value),
                b"\xf8\x05\xf9\x05\xf3\x01meta" + fields, key(20, b"last", listpack(b"a", 1)))
