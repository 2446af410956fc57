"""Executable specification of a clear that takes several updates (docs/internals/replication.md, rule 90).

The reference is the single update of data_model.py. A replica that has merged the last update must be in the state that
the single update leaves, whichever earlier updates it lacks. A record that the clear drops must leave the state that an
eviction from the journal leaves. Each canary must break one of these two claims."""

import itertools
import sys
from typing import Any, Iterator

import data_model

MODEL: Any = data_model
WRITES = [("hadd", ("a", 1)), ("hadd", ("b", 2)), ("hset", ("a", "x")), ("hdel", "a"), ("set", "y")]
CANARIES = ("the clear overtakes its portions", "the portions omit idle rows", "a dropped record takes its item along")


def histories() -> Iterator[tuple[Any, list[Any]]]:
    """Yields a coordinator that has merged three writes of two regions, and the updates of those writes."""
    for steps in itertools.product(itertools.product((0, 1), WRITES), repeat=3):
        regions = [MODEL.Replica("A", 2), MODEL.Replica("B", 1)]
        updates = [update for at, (kind, value) in steps if (update := regions[at].write(kind, "k", value))]
        for update in updates:
            regions[0].apply(update)
        yield regions[0], updates


def in_portions(coordinator: Any, whole: Any, canary: str) -> list[Any]:
    """Gives each field an update of its own, unless the clear journals one of the field's values."""
    updates, rest, after = [], dict(whole.parts), whole.after
    for name, part in whole.parts.items():
        live = coordinator.row(name).live
        if name[0] != "f" or any(("j", "k", dot) in whole.parts for dot in live):
            continue
        del rest[name]
        if live or canary != CANARIES[1]:
            dots = frozenset([("portion", name[2])])
            updates.append(MODEL.Delta(dots, {name: part}, "k", after))
            after = whole.after if canary == CANARIES[0] else whole.after | dots
    return updates + [whole._replace(parts=rest, after=after)]


def state_after(updates: list[Any], last: Any) -> Any:
    """Returns the values and baselines of a new replica, or None if that replica could not merge `last`."""
    replica = MODEL.Replica("C", 0)
    for update in updates:
        if replica.ready(update):
            replica.apply(update)
    rows = {name: (row.live, row.base) for name, row in replica.rows.items() if row.live or row.base}
    return rows if last.dots <= replica.clock else None


def subsets(updates: list[Any]) -> Iterator[list[Any]]:
    return (list(some) for size in range(len(updates) + 1) for some in itertools.combinations(updates, size))


def holds(canary: str) -> bool:
    for coordinator, earlier in histories():
        cleared = coordinator.clone()
        whole = cleared.write("set", "k", "new")
        *portions, last = in_portions(coordinator, whole, canary)
        for known, arrived in itertools.product(subsets(earlier), subsets(portions)):
            if state_after(known + arrived + [last], last) not in (None, state_after(known + [whole], whole)):
                return False
        for record in (name for name in whole.parts if name[0] == "j"):
            eviction = cleared.clone().write("expire", "k", record)
            kept = {name: part for name, part in whole.parts.items()
                    if name != record and not (canary == CANARIES[2] and record[2] in coordinator.row(name).live)}
            shrunk = whole._replace(parts=kept)
            if state_after(earlier + [shrunk], shrunk) != state_after(earlier + [whole, eviction], eviction):
                return False
    return True


if __name__ == "__main__":
    if not holds(""):
        sys.exit("a clear in portions differs from a single update")
    for missed in filter(holds, CANARIES):
        sys.exit(f"this canary was not caught: {missed}")
