"""What one key holds, by the rules that docs/reference/redis.md and docs/tutorials/conflicts.md give to users.

A key is a number of writes. An update replaces those that its region knows, and two regions that wrote at the same time
are joined write by write. Nothing here is taken from the program."""

from __future__ import annotations

import copy
import itertools
import math
from dataclasses import dataclass, field, replace
from typing import Any, Optional, Union

NUMBERS = itertools.count(1)
SHOWN_BYTES_MAX = 1024  # of a value in a list of conflicts
LISTED_AS = {"string": "string", "counter": "sum", "set": "element", "map": "field"}  # by the type of the key


class Deadline:
    """What one command gave. Two commands give two deadlines, at the same moment, too."""

    def __init__(self, at: float = math.inf) -> None:
        self.at = at  # seconds since 1970; infinite: PERSIST
        self.is_by_expire = False  # The deadline was given to an existing value.


@dataclass(frozen=True)
class Write:
    """What one write has left: a string, an increment, a member (without value) or a field."""
    number: int  # of several values, the latest is shown
    name: bytes
    value: Any  # bytes, or of an increment a number
    deadline: Optional[Deadline] = None
    type: str = "string"  # as a list of conflicts says it
    keeps_ttl: bool = False
    continues: frozenset[int] = frozenset()  # These are the writes whose TTL this write has kept.
    had_no_ttl: bool = False
    never_chose_ttl: bool = False  # Every write since the key was absent has kept the TTL.

    def takes_any_ttl(self) -> bool:
        return self.never_chose_ttl and self.deadline is None

    def ends(self) -> float:
        return math.inf if self.deadline is None else self.deadline.at


@dataclass(frozen=True)
class Told:
    """A conflict as every list tells it."""
    database: int
    key: bytes
    state: str
    type: str
    field: Optional[bytes]
    value: bytes
    value_bytes: int


def joined_deadline(base: Optional[Deadline], one: Optional[Deadline],
                    other: Optional[Deadline]) -> Optional[Deadline]:
    """The one that somebody changed. If both did: the latest, and PERSIST before all."""
    if one is base or other is base:
        return other if one is base else one
    return max((d for d in (one, other) if d is not None), key=lambda d: d.at, default=None)


@dataclass
class Key:
    type: str  # "string", "counter", "set" or "map": what a combination writes to it
    writes: dict[int, Write] = field(default_factory=dict)
    lost: dict[int, Write] = field(default_factory=dict)  # overwritten by somebody who had not seen them
    deadline: Optional[Deadline] = None  # of a counter, set or map as a whole
    behind: Optional[Key] = None  # a set or map that another region wrote while this one got a string

    def copy(self) -> Key:
        return replace(self, writes=dict(self.writes), lost=dict(self.lost),
                       behind=None if self.behind is None else self.behind.copy())

    def is_there(self) -> bool:
        return bool(self.writes)

    # ---- what a client sees

    def concurrent(self, name: bytes = b"") -> list[Write]:
        """The values of a string or field, the one that is shown first."""
        return sorted((w for w in self.writes.values() if w.name == name), key=lambda w: -w.number)

    def shown(self) -> Union[None, bytes, frozenset[bytes], dict[bytes, bytes]]:
        if not self.writes:
            return None
        names = {write.name for write in self.writes.values()}
        if self.type == "string":
            return self.concurrent()[0].value
        if self.type == "counter":
            return b"%d" % sum(write.value for write in self.writes.values())
        if self.type == "set":
            return frozenset(names)
        return {name: self.concurrent(name)[0].value for name in names}

    def ends(self) -> float:
        """When the key expires, as TTL tells it."""
        if self.type == "string":
            return self.concurrent()[0].ends() if self.writes else math.inf
        return math.inf if self.deadline is None else self.deadline.at

    def conflicts(self, database: int, key: bytes) -> set[Told]:
        def told(state: str, write: Write) -> Told:
            value = write.name if write.type == "element" else write.value
            return Told(database, key, state, write.type, write.name if write.type == "field" else None,
                        value[:SHOWN_BYTES_MAX], len(value))
        out = {told("lost", write) for write in self.lost.values()}
        if self.behind is not None:
            out.add(Told(database, key, "open", self.behind.type, None, b"", 0))
        if self.type in ("string", "map"):
            for name in {write.name for write in self.writes.values()}:
                out |= {told("open", write) for write in self.concurrent(name)[1:]}
        return out

    # ---- what a client does

    def put(self, name: bytes, value: Union[bytes, int], deadline: Optional[Deadline] = None,
            keeps_ttl: bool = False) -> None:
        write = Write(next(NUMBERS), name, value, deadline, LISTED_AS[self.type], keeps_ttl)
        self.writes[write.number] = write

    def replace(self, name: bytes, value: bytes) -> None:
        """A member or field that is there already is written anew, and survives a remove that has not seen that."""
        deadline = self.deadline
        self.take({name})
        self.put(name, value)
        self.deadline = deadline

    def take(self, names: set[bytes], seen_all: bool = False) -> None:
        """Replaces or removes what stands there. `seen_all`: by somebody who knows what is not shown, too."""
        for name in names:
            found = self.concurrent(name)
            if self.type in ("string", "map") and not seen_all:
                self.write_down(found[1:], self.deadline)
            for write in found:
                del self.writes[write.number]
        if not self.writes:
            self.deadline = None
        if self.behind is not None and not seen_all:
            self.write_down(list(self.behind.writes.values()), self.behind.deadline)
            self.behind = None

    def write_down(self, writes: list[Write], of_map: Optional[Deadline]) -> None:
        """As lost: each for as long as it would have lived."""
        for write in writes:
            self.lost[write.number] = write if write.type == "string" else replace(write, deadline=of_map)

    def set(self, value: bytes, deadline: Optional[Deadline] = None, keep: bool = False,
            seen_all: bool = False) -> None:
        kept = self.concurrent()[0] if keep and self.writes else None
        if kept:
            deadline = kept.deadline
        self.take({b""}, seen_all)
        self.put(b"", value, deadline, keep and deadline is not None)
        number = max(self.writes)
        self.writes[number] = replace(self.writes[number], never_chose_ttl=kept.takes_any_ttl() if kept else keep)
        if kept:
            self.writes[number] = replace(self.writes[number], continues=kept.continues | {kept.number},
                                          had_no_ttl=kept.ends() == math.inf)

    def delete(self) -> None:
        self.take({write.name for write in self.writes.values()})

    def expire(self, deadline: Deadline) -> None:
        """EXPIRE and PERSIST: of an absent key they do nothing, nor does PERSIST where there is no deadline."""
        if not self.writes or (deadline.at == math.inf and self.ends() == math.inf):
            return
        deadline.is_by_expire = True
        if self.type == "string":
            self.writes = {number: replace(write, deadline=deadline) for number, write in self.writes.items()}
        else:
            self.deadline = deadline

    def pass_time(self, now: float) -> None:
        """Forgets what has expired. What stood behind it shows then."""
        if self.deadline is not None and self.deadline.at <= now:
            self.writes.clear()
            self.deadline = None
        self.writes = {number: write for number, write in self.writes.items() if write.ends() > now}
        self.lost = {number: write for number, write in self.lost.items() if write.ends() > now}
        if self.behind is not None:
            self.behind.pass_time(now)
            if not self.behind.writes:
                self.behind = None
            elif not self.writes:
                self.show_behind()

    def show_behind(self) -> None:
        """As the key: the string has gone."""
        assert self.behind is not None
        self.type, self.writes, self.deadline, self.behind = (self.behind.type, self.behind.writes,
                                                              self.behind.deadline, None)


def give_first_ttls(joined: Key, base: Key, sides: list[Key]) -> None:
    """A value that has kept "no TTL" gets the TTL that was concurrently given to the value that it continues."""
    known = [write.deadline for write in base.writes.values()]
    given = [write for side in sides for write in side.writes.values()
             if write.deadline and write.deadline.is_by_expire and write.deadline not in known]
    for number, write in joined.writes.items():
        givers = [one for one in given if write.continues & (one.continues | {one.number})]
        if write.had_no_ttl and givers:
            joined.writes[number] = replace(write, deadline=max(givers, key=Write.ends).deadline)


def give_ttls_to_created(joined: Key) -> None:
    """A value that APPEND or SET KEEPTTL has created gets the first TTL of the concurrent values."""
    expiring = [write for write in joined.writes.values() if write.ends() < math.inf]
    for number, write in joined.writes.items():
        if write.takes_any_ttl() and expiring:
            joined.writes[number] = replace(write, deadline=min(expiring, key=Write.ends).deadline)


def extend_kept_ttls(joined: Key, base: Key, sides: list[Key]) -> None:
    """A value that has kept its TTL lasts as long as each concurrent EXPIRE says, and as each other such value."""
    known = [write.deadline for write in base.writes.values()]
    extending = [write for write in joined.writes.values() if write.keeps_ttl]
    extending += [write for side in sides for write in side.writes.values()
                  if write.deadline and write.deadline.is_by_expire and write.deadline not in known]
    for number, write in joined.writes.items():
        if write.keeps_ttl:
            joined.writes[number] = replace(write, deadline=max(extending, key=Write.ends).deadline)


def join(base: Key, one: Key, other: Key) -> Key:
    """What both regions hold once they have told each other what they did since `base`."""
    if one.type != other.type:  # where there was nothing before
        shown, behind = (one, other) if one.type == "string" else (other, one)
        out = (shown if shown.writes else behind).copy()
        out.behind = behind.copy() if shown.writes and behind.writes else None
        return out
    out = copy.copy(one)
    out.lost = {**one.lost, **other.lost}
    out.writes = {}
    for number in sorted({*one.writes, *other.writes}):
        here, there = one.writes.get(number), other.writes.get(number)
        before = base.writes.get(number)
        if here and there and before:
            deadline = joined_deadline(before.deadline, here.deadline, there.deadline)
            out.writes[number] = replace(before, deadline=deadline)
        elif before is None:
            out.writes[number] = here or there
    give_first_ttls(out, base, [one, other])
    give_ttls_to_created(out)
    extend_kept_ttls(out, base, [one, other])
    out.deadline = joined_deadline(base.deadline, one.deadline, other.deadline)
    # What survives a delete has the deadline that it was written under.
    if base.writes and not (one.writes and other.writes):
        out.deadline = one.deadline if one.writes else other.deadline
    if not out.writes:
        out.deadline = None
    return out
