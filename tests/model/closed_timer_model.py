#!/usr/bin/env python3
"""A delete closes a timer that has overtaken its values (rule 14 of EXPIRY.md).

Three regions write one collection, and updates arrive in any order. A value that an EXPIRE has found must keep a TTL
for as long as the value exists. The TTL must not reach a value that was written after the delete of that EXPIRE.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

# Each scope lists the commands of the three regions.
SCOPES = {"two deletes": ("write", "expire", "delete write delete"),
          "two timers": ("write", "expire", "write expire delete")}
MUTATIONS = {"a delete removes every timer": "two deletes",
             "a delete leaves the timer open": "two deletes",
             "the first state of a timer wins": "two deletes",
             "a second delete removes the closed timer": "two deletes",
             "an EXPIRE forgets the values of the timer that it replaces": "two timers"}
REMOVES, LEAVES_OPEN, FIRST_WINS, CLOSES_ONCE, FORGETS = MUTATIONS
Dots = FrozenSet[int]


class Timer(NamedTuple):
    dot: int
    seen: Dots
    is_closed: bool = False


class Update(NamedTuple):
    dot: int
    kind: str
    clock: Dots
    voids: Dots = frozenset()
    timers: FrozenSet[Timer] = frozenset()


class Region(NamedTuple):
    updates: FrozenSet[Update] = frozenset()
    timers: FrozenSet[Timer] = frozenset()
    step: int = 0

    def void(self) -> Dots:
        return frozenset(dot for u in self.updates for dot in u.voids)

    def values(self) -> Dots:
        return frozenset(u.dot for u in self.updates if u.kind == "write") - self.void()


State = Tuple[Region, ...]


def check(scope: str, mutation: str) -> None:
    def command(region: Region, kind: str, dot: int) -> Update:
        clock = frozenset(u.dot for u in region.updates)
        held = frozenset(t.dot for t in region.timers)
        if kind == "write":
            return Update(dot, kind, clock)
        if kind == "expire":
            seen = clock.union(*(t.seen for t in region.timers if mutation != FORGETS))
            return Update(dot, kind, clock, held, frozenset([Timer(dot, seen)]))
        kept = frozenset(t._replace(is_closed=mutation != LEAVES_OPEN) for t in region.timers
                         if t.seen - clock and mutation != REMOVES and not (t.is_closed and mutation == CLOSES_ONCE))
        return Update(dot, kind, clock, (clock | held | region.void()) - {t.dot for t in kept}, kept)

    def merge(region: Region, update: Update) -> Region:
        timers = {t.dot: t for t in region.timers}
        for timer in update.timers:
            if timer.dot not in timers or (timer.is_closed and mutation != FIRST_WINS):
                timers[timer.dot] = timer
        region = region._replace(updates=region.updates | {update})
        return region._replace(timers=frozenset(t for t in timers.values() if t.dot not in region.void()))

    def judge(region: Region) -> None:
        for value in (u for u in region.updates if u.dot in region.values()):
            reaching = {t.dot for t in region.timers if value.dot in t.seen or not t.is_closed}
            for u in region.updates:
                if u.kind == "expire" and value.dot in u.clock:
                    require(bool(reaching), "a value has lost its TTL")
                if u.kind == "delete" and u.dot in value.clock:
                    require(not reaching & u.clock, "a deleted TTL ends a later value")

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        issued = {u for region in state for u in region.updates}
        require(len({r.timers for r in state if r.updates == issued}) < 2, "the regions differ")
        for at, region in enumerate(state):
            judge(region)
            after = [(f"deliver {u.dot}", merge(region, u)) for u in sorted(issued - region.updates)]
            for kind in SCOPES[scope][at].split()[region.step:region.step + 1]:
                update = command(region, kind, 10 * at + region.step)
                after.append((kind, merge(region, update)._replace(step=region.step + 1)))
            # The second region is left out once it has written, because the first region covers all orders.
            for name, changed in after if at != 1 or region.step == 0 else []:
                yield f"{name} in {at}", (*state[:at], changed, *state[at + 1:])

    first: State = (Region(),) * 3
    Graph(first, moves)


if __name__ == "__main__":
    sys.exit(report(check, list(SCOPES), MUTATIONS))
