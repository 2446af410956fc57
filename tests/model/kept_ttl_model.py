#!/usr/bin/env python3
"""Writes that keep a TTL (rule 11 of EXPIRY.md).

Two regions append to a string, change its TTL, and receive each other's updates. Each update takes one unit of time.
A value that has kept a TTL must last as long as every concurrent extension that came in time. A command must
have the effect that it has in Redis, and so must not bring an expired value back.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

UPDATES_MAX, NEVER = 5, 99
MUTATIONS = ("a timer extends only what it names", "a sibling extends no other sibling",
             "a write forgets since when its TTL is in force", "a later life extends an expired value")


class Update(NamedTuple):
    dot: int  # This is also the time of the update.
    is_timer: bool
    since: int  # This is NEVER for a sibling without a mark.
    until: int
    voids: FrozenSet[int] = frozenset()
    names: FrozenSet[int] = frozenset()
    seen: FrozenSet[int] = frozenset()  # Only the checks use these dots.


Region = FrozenSet[Update]
State = Tuple[Region, ...]


def check(_: str, mutation: str) -> None:
    def ends(region: Region) -> dict[Update, int]:
        live = [u for u in region if not any(u.dot in later.voids for later in region)]
        named = {u: max((t.until for t in live if u.dot in t.names), default=u.until) for u in live}
        out = dict(named)
        for u in [u for u in live if not u.is_timer and u.since != NEVER]:
            for other in sorted(live, key=lambda one: one.since):
                in_time = other.since < (NEVER if mutation == MUTATIONS[3] else out[u])
                if in_time and mutation != MUTATIONS[0 if other.is_timer else 1]:
                    out[u] = max(out[u], named[other])
        return out

    def shown(region: Region, now: int) -> dict[int, int]:
        return {u.dot: until for u, until in ends(region).items() if not u.is_timer and until > now}

    def commands(region: Region, now: int) -> Iterator[Update]:
        values, seen = shown(region, now), frozenset(u.dot for u in region)
        held = [u for u, until in ends(region).items() if until > now]
        ttl = values[max(values)] if values else NEVER
        since = min([NEVER if ttl == NEVER else now] + [u.since for u in held if values and mutation != MUTATIONS[2]])
        yield Update(now, False, since, ttl, frozenset(u.dot for u in held), seen=seen)
        timers = [u for u in held if u.is_timer]
        for until in (now + 1, now + 4, NEVER) if values else ():
            yield Update(now, True, min([now] + [t.since for t in timers]), until, frozenset(t.dot for t in timers),
                         frozenset(values), seen)

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        now = len(state[0] | state[1])
        for at, region in enumerate(state):
            last = [t for t in region if t.is_timer and not any(u.is_timer and t.dot in u.seen for u in region)]
            for u, until in ends(region).items():
                unmarked = u.is_timer or u.since == NEVER
                require(unmarked or all(until >= t.until for t in last if t.dot < until and t.dot not in u.seen),
                        "a value expires although its TTL was extended in time")
            made = list(commands(region, now)) if now < UPDATES_MAX else []
            for u in made:
                require(shown(region | {u}, now) == dict.fromkeys(u.names or [now], u.until),
                        "a command has another effect than in Redis")
            for u in made + sorted(state[1 - at] - region)[:1]:
                yield f"{u} in {at}", (*state[:at], region | {u}, *state[at + 1:])

    first: State = (frozenset([Update(0, False, NEVER, 3)]),) * 2
    Graph(first, moves)


if __name__ == "__main__":
    sys.exit(report(check, ["two regions"], dict.fromkeys(MUTATIONS, "two regions")))
