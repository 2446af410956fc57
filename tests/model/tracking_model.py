#!/usr/bin/env python3
"""Rule 86: a client caches one key, while the key is written, polls fail, and the coordinator loses its state.

The model has no clock. It requires that polls alone always remove an outdated value from the client's cache."""

import sys
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report


class Reply(NamedTuple):
    log: int
    end: int
    invalidates: bool
    registers: bool
    awaited: int  # The reply leaves when this version is committed.


class State(NamedTuple):
    # These fields belong to the coordinator.
    logged: int = 0
    committed: int = 0
    log: int = 1
    end: int = 0
    tracked: bool = False
    # These fields belong to the client's node.
    reply: Optional[Reply] = None
    side_reply: Optional[Reply] = None  # A side poll only registers the key.
    cursor: Tuple[int, int] = (0, 0)
    entry: str = ""  # "", "wanted" or "registered"
    reading: bool = False
    value: Optional[int] = None  # The read has returned this version, and the client has not received it yet.
    pending: bool = False
    # This field belongs to the client.
    cached: Optional[int] = None


def coordinator_moves(s: State) -> Iterator[Tuple[str, State]]:
    if s.logged < 2:
        yield "write", s._replace(logged=s.logged + 1, end=s.end + s.tracked, tracked=False)
    if s.committed < s.logged:
        yield "commit", s._replace(committed=s.committed + 1)
    if s.log == 1:
        yield "failover", s._replace(log=2, end=0, tracked=False)


def poll_moves(s: State, mutation: str) -> Iterator[Tuple[str, State]]:
    if s.reply is None:
        is_lost = s.cursor[0] != s.log and mutation != "a cursor fits any log"
        awaited = 0 if mutation == "a poll awaits no commit" else s.logged
        for registers in {False, s.entry == "wanted"}:
            yield "poll", s._replace(reply=Reply(s.log, s.end, is_lost or s.cursor[1] < s.end, registers, awaited),
                                     tracked=s.tracked or registers)
        return
    is_told = s.entry != "" and mutation != "a failed poll invalidates nothing"
    for cursor in {(0, 0), s.cursor}:
        yield "timeout", s._replace(reply=None, side_reply=None, cursor=cursor, entry="", pending=s.pending or is_told)
    if s.committed >= s.reply.awaited:
        after = s._replace(reply=None, cursor=(s.reply.log, s.reply.end))
        if s.reply.invalidates and s.entry == "registered":
            after = after._replace(entry="", pending=True)
        yield "poll ends", after._replace(entry="registered") if s.reply.registers else after


def side_poll_moves(s: State, mutation: str) -> Iterator[Tuple[str, State]]:
    side = s.side_reply
    if side is None and s.entry == "wanted":
        yield "side poll", s._replace(side_reply=Reply(s.log, s.end, False, True, s.logged), tracked=True)
    if side is not None and s.committed >= side.awaited:
        is_unread = s.cursor[1] <= side.end or mutation == "a side poll counts behind the cursor"
        counts = is_unread and (s.cursor[0] == side.log or mutation == "a side poll counts in any log")
        yield "side poll ends", s._replace(side_reply=None, entry="registered" if counts and s.entry else s.entry)


def client_moves(s: State, mutation: str) -> Iterator[Tuple[str, State]]:
    if not s.reading and s.cached is None:
        yield "miss", s._replace(reading=True, entry=s.entry or "wanted")
    if s.reading and s.value is None and (s.entry != "wanted" or mutation == "a read precedes its registration"):
        yield "read", s._replace(value=s.committed)
    if s.value is not None:
        yield "reply", s._replace(reading=False, value=None, cached=s.value)
    if s.pending and (not s.reading or mutation == "an invalidation overtakes the reply"):
        yield "invalidate", s._replace(pending=False, cached=None)


def check(_scenario: str, mutation: str) -> None:
    graph = Graph(State(), lambda s: [*coordinator_moves(s), *poll_moves(s, mutation), *side_poll_moves(s, mutation),
                                      *client_moves(s, mutation)])
    graph.require_progress(lambda s: s.cached in (None, s.committed), ("poll", "commit", "invalidate"))


MUTATIONS = ["a cursor fits any log", "a poll awaits no commit", "a failed poll invalidates nothing",
             "a read precedes its registration", "an invalidation overtakes the reply",
             "a side poll counts behind the cursor", "a side poll counts in any log"]

if __name__ == "__main__":
    sys.exit(report(check, ["one key"], dict.fromkeys(MUTATIONS, "one key")))
