#!/usr/bin/env python3
"""A cut of the change feed holds whole transactions (rule 118 of docs/internals/replication/moves.md).

One transaction is prepared in partition P, and decided in partition D. A reader asks both partitions for the same cut.
Each partition's clock passes the cut's time by itself, and an election may bring a slower clock. Only the order
matters, so a time is either EARLY or LATE. The model explores every order of these steps, and checks:

- If both answers count as parts of the cut, they hold the whole transaction or none of it.
- Both partitions answer, and the transaction ends without waiting for the reader.

The other scenarios are about barriers. A client makes two writes, of which one may be such a transaction, and begins
the second after the first is acknowledged. The clocks have any values, a hold may expire at any time, and a request for
a hold may arrive again. The model checks:

- If the barrier succeeds, its pages hold whole writes, and never the second write without the first.
- The barrier succeeds unless a hold expires or an election intervenes.
- The writes end even if the reader dies.

Each condition is then left out in turn.
"""

import sys
from typing import Any, FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

MUTATIONS = {
    "a later part does not close the cut": "cut",
    "a cut omits the open parts": "cut",
    "the decision ignores the prepare's timestamp": "cut",
    "a late request counts": "cut",
    "the answer needs no watermark": "cut",
    "a hold lets writes begin": "two writes",
    "the reader closes before all partitions hold": "two writes",
    "an expired hold counts": "two writes",
    "a hold outlasts an election": "two writes",
    "a repeated request revives a hold": "two writes",
    "a hold never expires": "two writes",
    "the cut ignores the decider's timestamp": "transaction first",
    "the closing leaves the clock behind": "transaction last",
    "a hold lets decisions begin": "transaction last",
    "a hold lets applies pass": "transaction last",
    "a barrier waits for prepared parts": "transaction last",
}
EARLY, LATE = 0, 1
P, D = 0, 1
# Each step of a client is an action and its partition. A write is acknowledged after its "write" or "decide".
PROGRAMS = {
    "two writes": (("write", P), ("write", D)),
    "transaction first": (("prepare", P), ("decide", D), ("write", D)),
    "transaction last": (("write", D), ("prepare", P), ("decide", D)),
}
CLOCK_MAX = 2


class Partition(NamedTuple):
    clock: int = EARLY
    logged_clock: int = EARLY  # A new coordinator's clock is at least this late.
    part: str = "absent"  # This becomes "open", and then "merged".
    stamp: int = EARLY  # An open part has its lowest possible timestamp, and a merged part its real timestamp.
    cut: str = "unasked"  # This becomes "armed", "closed", and then "sent" or "failed".
    awaits_part: bool = False
    has_part: bool = False  # The pages of the cut hold the part.


class State(NamedTuple):
    partitions: Tuple[Partition, Partition] = (Partition(), Partition())
    stamp: Optional[int] = None  # This is the transaction's timestamp.
    elections: int = 0


class Cut:
    def __init__(self, mutation: str) -> None:
        self.mutation = mutation

    def close(self, p: Partition) -> Partition:
        awaits = p.part == "open" and p.stamp == EARLY and self.mutation != "a cut omits the open parts"
        return p._replace(cut="closed", clock=LATE, awaits_part=awaits, has_part=p.part == "merged")

    def begin_part(self, p: Partition, stamp: int) -> Partition:
        if p.cut == "armed" and stamp == LATE and self.mutation != "a later part does not close the cut":
            p = self.close(p)
        return p._replace(clock=max(p.clock, stamp))

    @staticmethod
    def end_part(p: Partition, stamp: int) -> Partition:
        has_part = p.has_part or (p.awaits_part and stamp == EARLY)
        return p._replace(part="merged", stamp=stamp, awaits_part=False, has_part=has_part)

    def reader_moves(self, p: Partition) -> Iterator[Tuple[str, Partition]]:
        if p.clock == EARLY:
            yield "read: time passes", p._replace(clock=LATE)
        if p.cut == "unasked":
            is_late = p.part != "absent" and p.stamp == LATE and self.mutation != "a late request counts"
            yield "read: ask", p._replace(cut="failed" if is_late else "armed")
        if p.cut == "armed" and p.clock == LATE:
            yield "read: close", self.close(p)
        if p.cut == "closed" and not p.awaits_part:
            logged = p.logged_clock if self.mutation == "the answer needs no watermark" else LATE
            yield "read: send", p._replace(cut="sent", logged_clock=logged)

    def transaction_moves(self, s: State) -> Iterator[Tuple[str, State]]:
        p, d = s.partitions
        if p.part == "absent":
            prepared = p._replace(part="open", stamp=p.clock, logged_clock=p.clock)
            yield "work: prepare", s._replace(partitions=(prepared, d))
        elif s.stamp is None:
            stamp = d.clock if self.mutation.startswith("the decision ignores") else max(d.clock, p.stamp)
            d = self.begin_part(d, stamp)
            logged = d._replace(part="open", stamp=stamp)
            yield "work: log the decision", s._replace(partitions=(p, logged), stamp=stamp)
        elif d.part == "open":
            yield "work: commit the decision", s._replace(partitions=(p, self.end_part(d, s.stamp)))
        elif p.part == "open":
            yield "work: apply", s._replace(partitions=(self.end_part(self.begin_part(p, s.stamp), s.stamp), d))

    def moves(self, s: State) -> Iterator[Tuple[str, State]]:
        p, d = s.partitions
        require(not p.cut == d.cut == "sent" or p.has_part == d.has_part, "a cut holds a part of a transaction")
        yield from self.transaction_moves(s)
        for index, one in enumerate(s.partitions):
            def replaced(after: Partition, at: int = index) -> State:
                return s._replace(partitions=(after, d) if at == P else (p, after))

            for name, after in self.reader_moves(one):
                yield f"{name} {'PD'[index]}", replaced(after)
            if s.elections == 0:
                cut = "failed" if one.cut in ("armed", "closed") else one.cut
                elected = one._replace(clock=one.logged_clock, cut=cut, awaits_part=False)
                yield f"elect {'PD'[index]}", replaced(elected)._replace(elections=1)


class Site(NamedTuple):
    clock: int = 0
    latest: int = 0
    hold: str = "unasked"  # This becomes "holding", and then "released", "broken", "deposed" or "revived".
    reported: int = 0  # The answer to the hold has had this `latest`.
    data: FrozenSet[str] = frozenset()
    pages: Optional[FrozenSet[str]] = None  # This is set when the cut closes.
    counts: bool = False  # The answer says that the hold has lasted until the closing.


class Region(NamedTuple):
    sites: Tuple[Site, ...] = (Site(), Site())
    done: int = 0  # The client has made so many steps.
    prepared: Optional[int] = None  # This is the timestamp of the open part in P.
    decided: Optional[int] = None
    cut: Optional[int] = None
    is_disturbed: bool = False

    def with_site(self, at: int, **changes: Any) -> "Region":
        return self._replace(sites=(*self.sites[:at], self.sites[at]._replace(**changes), *self.sites[at + 1:]))


class Barrier:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.program, self.mutation = PROGRAMS[scenario], mutation

    def is_held(self, site: Site, action: str) -> bool:
        passes = {"write": "a hold lets writes begin", "decide": "a hold lets decisions begin",
                  "apply": "a hold lets applies pass"}
        return site.hold in ("holding", "revived") and self.mutation != passes.get(action)

    def client_moves(self, s: Region) -> Iterator[Tuple[str, Region]]:
        p = s.sites[P]
        if s.decided is not None and s.prepared is not None and not self.is_held(p, "apply"):
            is_added = p.pages is not None and max(s.prepared, s.decided) <= (s.cut or 0)
            pages = (p.pages or frozenset()) | {"part"} if is_added else p.pages
            applied = s.with_site(P, data=p.data | {"part"}, latest=max(p.latest, s.decided), pages=pages)
            yield "work: apply", applied._replace(prepared=None)
        if s.done == len(self.program):
            return
        action, at = self.program[s.done]
        site, after = s.sites[at], s._replace(done=s.done + 1)
        if self.is_held(site, action):
            return
        if action == "write":
            yield f"work: write {'PD'[at]}", after.with_site(at, data=site.data | {"write"})
        elif action == "prepare":
            yield "work: prepare", after._replace(prepared=site.clock)
        else:
            stamp = max(site.clock, s.prepared or 0)
            decided = after.with_site(at, data=site.data | {"part"}, latest=max(site.latest, stamp))
            yield "work: decide", decided._replace(decided=stamp)

    def close(self, s: Region, at: int, cut: int) -> Region:
        site = s.sites[at]
        counting = {"an expired hold counts": "broken", "a hold outlasts an election": "deposed",
                    "a repeated request revives a hold": "revived"}
        counts = site.hold in ("holding", counting.get(self.mutation)) and site.latest <= cut
        clock = site.clock if self.mutation == "the closing leaves the clock behind" else max(site.clock, cut + 1)
        return s.with_site(at, hold="released", pages=site.data, counts=counts, clock=clock)

    def reader_moves(self, s: Region) -> Iterator[Tuple[str, Region]]:
        is_hasty = self.mutation == "the reader closes before all partitions hold"
        if s.cut is None and (is_hasty or all(site.hold != "unasked" for site in s.sites)):
            heard = s.sites[:D] if self.mutation == "the cut ignores the decider's timestamp" else s.sites
            yield "read: choose the cut", s._replace(cut=max(site.reported for site in heard))
        for at, site in enumerate(s.sites):
            if at == P and s.prepared is not None and self.mutation == "a barrier waits for prepared parts":
                continue
            if site.hold == "unasked":
                yield f"read: hold {'PD'[at]}", s.with_site(at, hold="holding", reported=site.latest)
            elif s.cut is not None and site.pages is None:
                yield f"read: close {'PD'[at]}", self.close(s, at, s.cut)

    def other_moves(self, s: Region) -> Iterator[Tuple[str, Region]]:
        disturbed = s._replace(is_disturbed=True)
        for at, site in enumerate(s.sites):
            name = "PD"[at]
            if site.clock < CLOCK_MAX:
                yield f"time passes {name}", s.with_site(at, clock=site.clock + 1)
            if site.hold in ("holding", "revived") and self.mutation != "a hold never expires":
                yield f"timer: expire {name}", disturbed.with_site(at, hold="broken")
            if site.hold == "holding":
                # The successor holds no write, and a deposed coordinator cannot get its answer confirmed.
                yield f"elect {name}", disturbed.with_site(at, hold="deposed")
            if site.hold == "broken":
                yield f"repeat the hold {name}", s.with_site(at, hold="revived")

    def check_pages(self, s: Region) -> None:
        if not all(site.counts for site in s.sites):
            require(s.is_disturbed, "an undisturbed barrier fails")
            return
        p, d = (site.pages or frozenset() for site in s.sites)
        require(("part" in p) == ("part" in d), "a barrier holds a part of a transaction")
        saved = [("write" if action == "write" else "part") in (p, d)[at]
                 for action, at in self.program if action != "prepare"]
        require(saved[0] or not saved[1], "a barrier holds a write without an earlier write")

    def moves(self, s: Region) -> Iterator[Tuple[str, Region]]:
        if s.prepared is None and all(site.pages is not None for site in s.sites):
            self.check_pages(s)
        yield from self.client_moves(s)
        yield from self.reader_moves(s)
        yield from self.other_moves(s)


def check_barrier(scenario: str, mutation: str) -> None:
    graph = Graph(Region(), Barrier(scenario, mutation).moves)
    graph.require_progress(lambda s: s.done == len(PROGRAMS[scenario]) and s.prepared is None, ("work", "timer"))
    graph.require_progress(lambda s: all(site.pages is not None for site in s.sites), ("work", "read"))


def check(scenario: str, mutation: str) -> None:
    if scenario in PROGRAMS:
        return check_barrier(scenario, mutation)
    graph = Graph(State(), Cut(mutation).moves)
    graph.require_progress(lambda s: s.partitions[P].part == "merged", ("work",))
    graph.require_progress(lambda s: all(one.cut in ("sent", "failed") for one in s.partitions), ("work", "read"))


if __name__ == "__main__":
    sys.exit(report(check, ("cut", *PROGRAMS), MUTATIONS))
