#!/usr/bin/env python3
"""Lists that several regions replace at the same time (rule 68 of docs/internals/replication.md).

Three regions with skewed clocks replace, push to, pop from and delete one list. Updates arrive in any order.
A copy finds the list expired, and its region then learns that the TTL was extended.
The checks know only what each command wrote, and what its client could read:

- A command changes its region's list as it would change a Python list.
- A read shows items of at most one replacement, and every pushed item that nobody has removed.
- Every other item is part of a conflict, unless a client has removed it knowingly, or an equal list was shown.
- No open conflict equals the replacement that is shown.
- In the end, all regions have the same list and the same journal.

Then each rule is left out in turn, and the program shows what goes wrong without it.
"""

import random
import sys
from typing import NamedTuple, Optional

MUTATIONS = ("a replacement is a series of pushes", "a push joins the shown version", "the last arrival wins",
             "a pop leaves the hidden versions", "hidden versions go without a record", "equal lists conflict",
             "a version lacks its region", "a record is named by its version alone",
             "a copy leaves expired pushes", "a copy discards expired pushes")

Version = tuple[int, ...]  # This is the time and the region. A pushed item has the empty version.


class Item(NamedTuple):
    position: tuple[int, ...]
    version: Version
    value: str
    replacement: int  # Only the checks read this name of the item's command, which is 0 for a push.


Items = tuple[Item, ...]


class Update(NamedTuple):
    added: Items
    removed: Items
    records: list[Items]
    has_read: bool = True  # Only the checks ask whether the client could read the removed items.


def values(items: Items) -> list[str]:
    return [item.value for item in items]


def replaced(items: Items) -> Items:
    return tuple(item for item in items if item.replacement)


class Region:
    def __init__(self, number: int, skew: int, mutation: str) -> None:
        self.number, self.skew, self.mutation = number, skew, mutation
        self.added: list[Item] = []
        self.void: set[Item] = set()
        self.journal: dict[object, Items] = {}

    def merge(self, update: Update) -> None:
        self.added += update.added
        self.void.update(update.removed)
        for record in update.records:
            by_version = self.mutation == "a record is named by its version alone"
            self.journal[record[0].version if by_version else record] = record

    def stored(self) -> Items:
        return tuple(sorted(set(self.added) - self.void))

    def winner(self) -> Version:
        versions = [item.version for item in self.added if item.version and item not in self.void]
        return max(versions[-1:] if self.mutation == "the last arrival wins" else versions, default=())

    def items_of(self, *versions: Version) -> Items:
        return tuple(item for item in self.stored() if item.version in versions)

    def shown(self) -> Items:
        return self.items_of((), self.winner())

    def conflicts(self) -> list[Items]:
        hidden = map(self.items_of, {item.version for item in self.stored()} - {(), self.winner()})
        return [one for one in hidden
                if values(one) != values(self.items_of(self.winner())) or self.mutation == "equal lists conflict"]

    def records(self) -> list[Items]:
        return [] if self.mutation == "hidden versions go without a record" else self.conflicts()

    def replace(self, new: list[str], now: int) -> Update:
        time = max([now + self.skew] + [item.version[0] + 1 for item in self.stored() if item.version])
        faulty: dict[str, Version] = {"a replacement is a series of pushes": (), "a version lacks its region": (time,)}
        version = faulty.get(self.mutation, (time, self.number))
        items = tuple(Item((0, *version, index), version, value, now) for index, value in enumerate(new))
        return Update(items, self.stored(), self.records())

    def copy(self, new: list[str], now: int) -> Update:
        added, expired = self.replace(new, now).added, self.shown()
        if all(item.version for item in expired) or self.mutation == "a copy leaves expired pushes":
            return Update(added, (), [])
        return Update(added, expired, [] if self.mutation == "a copy discards expired pushes" else [expired])

    def push(self, side: int, now: int) -> Update:
        version = self.winner() if self.mutation == "a push joins the shown version" else ()
        return Update((Item((side * now,), version, "pushed", 0),), (), [])

    def pop(self) -> Update:
        first = self.shown()[0]
        if not first.version or self.mutation == "a pop leaves the hidden versions":
            return Update((), (first,), [])
        return Update((), (first, *set(self.stored()).difference(self.shown())), self.records())


def command(region: Region, choices: random.Random, now: int) -> tuple[Update, list[str]]:
    """Returns a random update, and the values that a Python list has after that command."""
    before, kind = values(region.shown()), choices.choice(["replace", "replace", "push", "pop", "pop", "copy"])
    if kind == "copy":
        return region.copy([f"copy {now}"], now)._replace(has_read=False), [f"copy {now}"]
    if kind == "replace":
        new = list(choices.choice(["", "a", "ab", "ab", "abc"]))
        return region.replace(new, now), new
    if kind == "pop" and before:
        return region.pop(), before[1:]
    side = choices.choice([-1, 1])
    return region.push(side, now), before + ["pushed"] if side > 0 else ["pushed"] + before


def readable(region: Region) -> set[Item]:
    """Returns the items that a read shows, and those of the replacements that equal the shown one."""
    shown, stored = region.shown(), replaced(region.stored())
    return {item for item in stored if values(replaced(shown)) ==
            [other.value for other in stored if other.replacement == item.replacement]}.union(shown)


def judge(region: Region, removed_knowingly: set[Item]) -> Optional[str]:
    shown, conflicts = region.shown(), region.conflicts()
    if len({item.replacement for item in replaced(shown)}) > 1:
        return f"the list {values(shown)} mixes two replacements"
    if any(not item.replacement and item not in shown for item in region.stored()):
        return "a pushed item is hidden"
    if values(replaced(shown)) in map(values, conflicts):
        return "a conflict equals the list"
    lost = set(region.added).difference(readable(region), removed_knowingly, *conflicts, *region.journal.values())
    return f"the item {min(lost).value} is lost" if lost else None


def run_history(seed: int, mutation: str) -> Optional[str]:
    choices = random.Random(seed)
    regions = [Region(number, choices.choice([0, 1, 20]), mutation) for number in range(3)]
    under_way: list[tuple[Region, Update]] = []
    removed_knowingly: set[Item] = set()
    now = 0
    while now < 14 or under_way:
        if now < 14 and (not under_way or choices.random() < 0.4):
            now, region = now + 1, choices.choice(regions)
            update, expected = command(region, choices, now)
            removed_knowingly |= readable(region).intersection(update.removed if update.has_read else ())
            region.merge(update)
            under_way += [(other, update) for other in regions if other is not region]
            if values(region.shown()) != expected:
                return f"seed {seed}: a command leaves {values(region.shown())} instead of {expected}"
        else:
            region, update = under_way.pop(choices.randrange(len(under_way)))
            region.merge(update)
        if wrong := judge(region, removed_knowingly):
            return f"seed {seed}: {wrong}"
    ends = [(region.shown(), region.journal) for region in regions]
    return None if ends[0] == ends[1] == ends[2] else f"seed {seed}: regions differ"


def check(mutation: str, runs: int) -> Optional[str]:
    return next(filter(None, (run_history(seed, mutation) for seed in range(runs))), None)


def main() -> int:
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 400
    wrong = check("", runs)
    print("the rules:", wrong or "hold")
    found = [check(mutation, runs) for mutation in MUTATIONS]
    for mutation, fault in zip(MUTATIONS, found):
        print(f"{mutation}: {fault or 'NOT NOTICED'}")
    return 1 if wrong or None in found else 0


if __name__ == "__main__":
    sys.exit(main())
