"""Says what two concurrent commands may make of a string. The oracle knows only plain strings and sets of bits."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto

Value = bytes | None
Words = tuple[object, ...]
KEY, OTHER_KEY = "<key>", "<other key>"
SHORT_BYTES_MAX = 4096


class Kind(Enum):
    DELETE = auto()
    RESET = auto()  # The command deletes the key, and then sets a bit.
    REPLACE = auto()
    SET_BIT = auto()
    CLEAR_BIT = auto()
    WRITE = auto()
    INCREMENT = auto()
    APPEND = auto()
    EXPIRE = auto()


BIT_KINDS = {Kind.SET_BIT, Kind.CLEAR_BIT}
CHANGE_KINDS = BIT_KINDS | {Kind.WRITE, Kind.INCREMENT, Kind.APPEND}


@dataclass(frozen=True)
class Command:
    kind: Kind
    lines: list[Words]
    apply: Callable[[Value], Value]
    spans: tuple[range, ...] = ()  # A command with offsets writes these bits.
    texts: tuple[bytes, ...] = ()  # If the command loses, the conflicts must contain these bytes.
    fields: tuple["Command", ...] = ()  # Each field of a BITFIELD command is a write of its own.

    def written_bits(self, start: Value) -> tuple[range, ...]:
        if self.kind is Kind.APPEND:
            return (range(8 * len(start or b""), 8 * len(self.apply(start) or b"")),)
        is_clear_already = self.kind is Kind.CLEAR_BIT and self.spans[0].start >= 8 * len(start or b"")
        return () if is_clear_already else self.spans


@dataclass(frozen=True)
class Outcome:
    value: Value
    loser: Command | None = None  # Without a loser, the key must have no conflict.

    def matches(self, value: Value, conflicts: list[bytes]) -> bool:
        if self.loser is None:
            return value == self.value and not conflicts
        is_kept = all(any(text in conflict for conflict in conflicts) for text in self.loser.texts)
        return value == self.value and bool(conflicts) and is_kept


def with_bytes(value: Value, offset: int, text: bytes) -> bytes:
    padded = (value or b"").ljust(offset, b"\0")
    return padded[:offset] + text + padded[offset + len(text):]


def with_field(value: Value, bits: range, change: Callable[[int], int]) -> bytes:
    first, end = bits.start // 8, (bits.stop + 7) // 8
    number = int.from_bytes((value or b"")[first:end].ljust(end - first, b"\0"), "big")
    shift, mask = 8 * end - bits.stop, (1 << len(bits)) - 1
    number = number & ~(mask << shift) | (change(number >> shift & mask) & mask) << shift
    return with_bytes(value, first, number.to_bytes(end - first, "big"))


def delete(*line: object) -> Command:
    return Command(Kind.DELETE, [line], lambda _: None)


def replace(text: bytes, *lines: Words) -> Command:
    return Command(Kind.REPLACE, list(lines) or [("SET", KEY, text)], lambda _: text, texts=(text[:8],))


def set_bit(bit: int, to: int = 1) -> Command:
    bits = range(bit, bit + 1)
    return Command(Kind.SET_BIT if to else Kind.CLEAR_BIT, [("SETBIT", KEY, bit, to)],
                   lambda value: with_field(value, bits, lambda _: to), (bits,))


def reset(bit: int) -> Command:
    then = set_bit(bit)
    return Command(Kind.RESET, [("DEL", KEY), *then.lines], lambda _: then.apply(None), then.spans)


def set_range(offset: int, text: bytes) -> Command:
    return Command(Kind.WRITE, [("SETRANGE", KEY, offset, text)], lambda value: with_bytes(value, offset, text),
                   (range(8 * offset, 8 * (offset + len(text))),), (text[:8].strip(b"\0"), text[-8:].strip(b"\0")))


def set_fields(width: int, number: int, *offsets: int) -> Command:
    spans = tuple(range(offset, offset + width) for offset in offsets)

    def apply(value: Value) -> Value:
        for bits in spans:
            value = with_field(value, bits, lambda _: number)
        return value

    fields = tuple(set_fields(width, number, offset) for offset in offsets if len(offsets) > 1)
    words = [word for offset in offsets for word in ("SET", f"u{width}", offset, number)]
    return Command(Kind.WRITE, [("BITFIELD", KEY, *words)], apply, spans, fields=fields)


def increment(width: int, offset: int) -> Command:
    bits = range(offset, offset + width)
    return Command(Kind.INCREMENT, [("BITFIELD", KEY, "INCRBY", f"u{width}", offset, 1)],
                   lambda value: with_field(value, bits, lambda number: number + 1), (bits,))


def append(*texts: bytes) -> Command:
    return Command(Kind.APPEND, [("APPEND", KEY, text) for text in texts],
                   lambda value: (value or b"") + b"".join(texts), texts=tuple(text[:8] for text in texts))


def is_written_whole(start: Value, command: Command) -> bool:
    """Returns whether the command yields a short string, or supplies every byte of a new string."""
    if start is None and command.kind is Kind.APPEND:
        return True
    return command.kind in (Kind.WRITE, Kind.APPEND) and len(command.apply(start) or b"") <= SHORT_BYTES_MAX


def is_short_text(value: Value) -> bool:
    return value is not None and len(value) <= SHORT_BYTES_MAX and value[:8].replace(b" ", b"").isalpha()


def overlap(start: Value, one: Command, other: Command) -> bool:
    return any(a.start < b.stop and b.start < a.stop
               for a in one.written_bits(start) for b in other.written_bits(start))


def later_wins(start: Value, earlier: Command, later: Command) -> list[Outcome]:
    """Returns the outcome of two concurrent SET commands, whose equal values are no conflict."""
    value = later.apply(start)
    return [Outcome(value, None if value == earlier.apply(start) else earlier)]


def outcomes_of_changes(start: Value, earlier: Command, later: Command) -> list[Outcome]:
    kinds = {earlier.kind, later.kind}
    first, second = (later, earlier) if later.kind is Kind.APPEND else (earlier, later)
    both = second.apply(first.apply(start))
    for one, other in ((earlier, later), (later, earlier)):
        if not one.written_bits(start):
            both = (other.apply(start) or b"").ljust(len(one.apply(start) or b""), b"\0")
    if kinds <= BIT_KINDS or not overlap(start, earlier, later):
        found = [Outcome(both)]
    else:
        merged = later.apply(start)
        for field in earlier.fields:
            merged = merged if overlap(start, field, later) else field.apply(merged)
        found = [Outcome(merged, earlier)]
        # Nothing is lost if the writes agree on their common bits. Equal increments and appends do not agree.
        agree = first.kind is not Kind.APPEND and both == first.apply(second.apply(start))
        if agree and kinds != {Kind.INCREMENT}:
            found.append(Outcome(both))
    if is_written_whole(start, earlier) or is_written_whole(start, later):
        found += [Outcome(later.apply(start), earlier), *later_wins(start, earlier, later)]
    return found


def outcomes_of_delete(start: Value, removal: Command, other: Command, is_later: bool) -> list[Outcome]:
    """`removal` deletes or resets the key. `is_later` says whether it is the later command."""
    left = removal.apply(start)
    lost, survived = Outcome(left, other), Outcome(other.apply(start), None if left is None else removal)
    like_set = lost if is_later and left is not None else survived
    # A bitmap is never written whole, but the first change of a short text may be.
    of_text = [like_set] if is_short_text(start) and other.kind in BIT_KINDS else []
    if other.kind in (Kind.SET_BIT, Kind.RESET):
        return [Outcome(set_bit(other.spans[0].start).apply(left)), *of_text]
    if other.kind is Kind.CLEAR_BIT:
        return [Outcome(left), lost, Outcome(other.apply(left)), *of_text]
    if other.kind is Kind.REPLACE:
        return [like_set]
    if start == b"" and removal.kind is Kind.RESET and not overlap(start, removal, other):
        return [lost, like_set, Outcome(other.apply(left))]
    return [lost, like_set] if len(start or b"") <= SHORT_BYTES_MAX else [lost]


def outcomes_of_replacement(start: Value, whole: Command, change: Command, is_later: bool) -> list[Outcome]:
    found = [Outcome(whole.apply(start), change)]
    if change.kind is Kind.CLEAR_BIT:
        found.append(Outcome(whole.apply(start)))
    # The replaced bytes of a long string never return.
    if not is_later and len(start or b"") <= SHORT_BYTES_MAX:
        found.append(Outcome(change.apply(start), whole))
    return found


def outcomes(start: Value, earlier: Command, later: Command) -> list[Outcome]:
    """Returns all right results of the two commands, if both regions had the same write of `start`."""
    if start is None:
        earlier, later = (set_bit(c.spans[0].start) if c.kind is Kind.RESET else c for c in (earlier, later))
    orders = ((later, earlier), (earlier, later))
    for one, other in orders:
        if one.kind in {Kind.DELETE, Kind.EXPIRE, *BIT_KINDS} and one.apply(start) == start:
            return [Outcome(other.apply(start))]
    for one, other in orders:
        if one.kind in (Kind.DELETE, Kind.RESET) and other.kind is not Kind.DELETE:
            return outcomes_of_delete(start, one, other, one is later)
    if earlier.kind is later.kind is Kind.DELETE:
        return [Outcome(None)]
    if earlier.kind is later.kind is Kind.REPLACE:
        return later_wins(start, earlier, later)
    for one, other in orders:
        if one.kind is Kind.REPLACE:
            return outcomes_of_replacement(start, one, other, one is later)
    return outcomes_of_changes(start, earlier, later)
