#!/usr/bin/env python3
"""Executable specification of syncs between regions (rules 94 to 96 of docs/internals/replication.md).

Four parts are explored separately:
- link: parts of one byte cross a link that loses, repeats and reorders messages, and the receiver's disk may pause.
- scan: a sender reads chunks ahead and returns to earlier cursors, while its rows change.
- fetch: three replicas recover from another region, while replicas die, hang or lose their disks again.
- handover: a deposed sender receives the updates of its successor in any order.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

BYTES, WINDOW, CHUNKS, READS, UPDATES = 3, 2, 2, 4, 3


class Link(NamedTuple):
    sent: int = 0
    acked: int = 0
    grant: int = 1
    received: Tuple[int, ...] = ()
    stored: int = 0
    parts: FrozenSet[Tuple[int, bool]] = frozenset()  # Each part has an offset, and may be a probe.
    acks: FrozenSet[Tuple[int, int, bool]] = frozenset()  # Each has an offset, a grant, and may report a gap.


def link_moves(s: Link, mutation: str) -> Iterator[Tuple[str, Link]]:
    require(s.received == tuple(range(len(s.received))), "a chunk has wrong bytes")
    require(len(s.received) - s.stored <= WINDOW, "the receiver holds more than its window")
    if s.sent < BYTES and (s.sent - s.acked < s.grant or mutation == "the grant is ignored") and len(s.parts) < 2:
        yield "send", s._replace(sent=s.sent + 1, parts=s.parts | {(s.sent, False)})
    if mutation != "no probes" and len(s.parts) < 2:
        yield "send a probe", s._replace(parts=s.parts | {(s.sent, True)})
    if s.stored < len(s.received):
        yield "store", s._replace(stored=s.stored + 1)
    for offset, is_probe in s.parts:
        yield "forget a part", s._replace(parts=s.parts - {(offset, is_probe)})
        fits = offset == len(s.received) or (mutation == "a gap is ignored" and offset > len(s.received))
        received = s.received + ((offset,) if fits and not is_probe else ())
        ack = (len(received), WINDOW - len(received) + s.stored, offset > len(received))
        if len(s.acks) < 2:
            yield "receive", s._replace(received=received, acks=s.acks | {ack})
    for offset, grant, has_gap in s.acks:
        yield "forget an ack", s._replace(acks=s.acks - {(offset, grant, has_gap)})
        if offset >= s.acked:
            sent = offset if has_gap else max(s.sent, offset)
            yield "receive an ack", s._replace(acked=offset, grant=grant, sent=sent)


class Scan(NamedTuple):
    version: int = 0
    reads: Tuple[Tuple[int, int], ...] = ()  # Each chunk has a cursor, and shows a version of the rows.
    taken: Tuple[int, ...] = ()


def scan_moves(s: Scan, mutation: str) -> Iterator[Tuple[str, Scan]]:
    versions = [s.reads[serial][1] for serial in s.taken]
    # The sync ends with the deltas that were logged before its last rows were read.
    require(len(versions) < CHUNKS or versions[-1] == max(versions), "rows are ahead of the version vector")
    if s.version < UPDATES:
        yield "write", s._replace(version=s.version + 1)
    for cursor in range(CHUNKS if len(s.reads) < READS else 0):
        yield f"read {cursor}", s._replace(reads=s.reads + ((cursor, s.version),))
    for serial, (cursor, _) in enumerate(s.reads):
        if cursor == len(s.taken) and (serial > max(s.taken, default=-1) or mutation == "serials are ignored"):
            yield f"take {serial}", s._replace(taken=s.taken + (serial,))


class Replica(NamedTuple):
    needs: int = 1  # The other region had this many updates when the replica lost its disk.
    has: int = 0
    knows: FrozenSet[int] = frozenset()  # The present processes of these replicas ran before this one fetched.
    asks: int = 0
    is_done: bool = False


class Region(NamedTuple):
    replicas: Tuple[Replica, ...] = (Replica(),) * 3
    source: int = 1
    stopped: Optional[int] = None
    fetches: int = 0

    def put(self, at: int, replica: Replica) -> "Region":
        return self._replace(replicas=self.replicas[:at] + (replica,) + self.replicas[at + 1:])


def recover(s: Region, at: int, mutation: str) -> Iterator[Tuple[str, Region]]:
    own = s.replicas[at]
    other = s.replicas[own.asks]
    if own.asks == at or mutation == "every replica fetches":
        fetched = own._replace(has=s.source, knows=frozenset(range(3)), is_done=True)
        yield f"go: {at} fetches", s.put(at, fetched)._replace(fetches=s.fetches + 1)
    elif own.asks == s.stopped:
        if mutation != "a stopped fetcher is awaited":
            yield f"go: {at} gives up", s.put(at, own._replace(asks=own.asks + 1))
    elif other.is_done and own.has < other.has and mutation != "the report replaces the copy":
        yield f"go: {at} copies", s.put(at, own._replace(has=other.has))
    elif other.is_done:
        counts = at in other.knows or mutation == "an earlier fetch counts"
        yield f"go: {at} reads the report", s.put(at, own._replace(is_done=counts, asks=own.asks + 1))


def fetch_moves(s: Region, mutation: str) -> Iterator[Tuple[str, Region]]:
    require(all(one.has >= one.needs for one in s.replicas if one.is_done), "a replica votes without an update")
    require(s.fetches <= 1 or s.source > 1 or s.stopped is not None, "the data crosses the link twice")
    for at, own in enumerate(s.replicas):
        if s.stopped is None:
            yield f"{at} stops", s._replace(stopped=at)
        if s.source < UPDATES:
            others = tuple(one._replace(knows=one.knows - {at}) for one in s.replicas)
            later = s._replace(replicas=others, source=s.source + 1)
            yield f"{at} loses its disk", later.put(at, Replica(later.source))
        if not own.is_done and at != s.stopped:
            yield from recover(s, at, mutation)


def handover_moves(log: Tuple[int, ...], mutation: str) -> Iterator[Tuple[str, Tuple[int, ...]]]:
    """Each update has seen all lower ones. A failover of the receiver can expose any prefix of the sync's deltas."""
    checked = [log if mutation == "only the end is checked" else log[:at] for at in range(len(log))]
    goes_on = all(set(range(update)) <= set(before) for update, before in zip(log, checked))
    goes_on = {"the order is not checked": True, "a handover ends the scan": False}.get(mutation, goes_on)
    is_ordered = log == tuple(range(len(log)))
    require(is_ordered or not goes_on, "another region shows an update without its predecessor")
    require(goes_on or not is_ordered, "a sync restarts without need")
    yield from ((f"merge {update}", log + (update,)) for update in range(UPDATES) if update not in log)


def check(scenario: str, mutation: str) -> None:
    if scenario == "link":
        Graph(Link(), lambda s: link_moves(s, mutation)).require_progress(lambda s: s.stored == BYTES, ("",))
    elif scenario == "scan":
        Graph(Scan(), lambda s: scan_moves(s, mutation))
    elif scenario == "fetch":
        Graph(Region(), lambda s: fetch_moves(s, mutation)).require_progress(
            lambda s: all(one.is_done or at == s.stopped for at, one in enumerate(s.replicas)), ("go",))
    else:
        empty: Tuple[int, ...] = ()
        Graph(empty, lambda log: handover_moves(log, mutation))


if __name__ == "__main__":
    sys.exit(report(check, ["link", "scan", "fetch", "handover"], {
        "the grant is ignored": "link",
        "no probes": "link",
        "a gap is ignored": "link",
        "serials are ignored": "scan",
        "every replica fetches": "fetch",
        "a stopped fetcher is awaited": "fetch",
        "the report replaces the copy": "fetch",
        "an earlier fetch counts": "fetch",
        "the order is not checked": "handover",
        "only the end is checked": "handover",
        "a handover ends the scan": "handover",
    }))
