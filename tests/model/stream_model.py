#!/usr/bin/env python3
"""The executable specification of streams and consumer groups (rule 52 of docs/internals/replication.md).

Three regions add, trim, read, claim and acknowledge entries. They also delete the key, let it expire, and create,
rewind and destroy one group. Updates arrive in any order, consumers crash, and one or two regions are given up, or
one returns to an older state. Removed entries are put back in any order, and expired ones may return in the end.
Ids are small and are used again after a DEL, as explicit ids can be. The remaining regions must converge, and the group
must process every surviving entry that it is owed. Each mutation drops one rule, and must fail."""

import random
import sys
from typing import Any, NamedTuple

REGIONS, STEPS, SEEDS, HUNTED_SEEDS = 3, 50, 300, 20_000
NEVER = 10**9
MUTATIONS = ["one cursor", "additions in any order", "deliveries in any order", "no arrival check", "lane reused",
             "highest cursor wins", "cursors trusted", "no holes", "forks ignored", "pending entries in any order",
             "returns ignored", "no hole below returns", "all deliveries doubted", "no hole between actors",
             "no hole for expired entries", "expired taken for deleted", "deletion not repeated"]
FIRST_SEEDS = {"no arrival check": 2000, "lane reused": 1200, "returns ignored": 600}  # Few seeds catch these.

Dot = tuple[int, int]
Row = tuple[Any, ...]  # ("entry", id, lane), ("top", lane), ("return", lane), ("group",) or ("pending", id)
GROUP: Row = ("group",)


class Update(NamedTuple):
    dot: Dot
    after: frozenset[Dot]
    seen: frozenset[Dot]
    writes: dict[Row, Any]  # None removes the row.
    until: int
    clears: bool
    replaced: frozenset[Dot] | None  # The update replaces only these siblings of a group or a return.


class Group(NamedTuple):
    generation: int
    cursors: dict[Any, tuple[int, int]]  # For each lane, the ids in (from, to] have been passed.
    delivered: dict[Any, set[int]]  # The other ids that have been passed are holes.
    forks: dict[Any, set[int]] = {}
    relies_on: frozenset[Dot] = frozenset()
    borrowed: dict[Any, set[int]] = {}  # Only other regions have delivered these ids.
    returns: frozenset[Dot] = frozenset()


class World:
    def __init__(self, mutation: str) -> None:
        self.mutation, self.now, self.puts_back = mutation, 0, False
        self.updates: list[Update] = []
        self.processed: dict[Dot, int] = {}  # the time at which each entry was last processed
        self.excused: set[Dot] = set()  # Users have skipped these entries, or have removed their deliveries.
        self.actors: dict[Dot, tuple[int, int]] = {}  # A region is a new actor after it has lost writes.


class Region:
    def __init__(self, number: int, world: World) -> None:
        self.number, self.world, self.count = number, world, 0
        self.least_id = 0
        self.forget()

    def forget(self) -> None:
        self.log: list[Update] = []
        self.clock: set[Dot] = set()
        self.cleared: set[Dot] = set()
        self.void: dict[Row, set[Dot]] = {}
        self.rows: dict[Row, dict[Dot, tuple[Any, int]]] = {}

    # -- The common merge rules

    def merge(self, update: Update) -> bool:
        if update.dot in self.clock or not update.after <= self.clock:
            return False
        self.clock.add(update.dot)
        self.log.append(update)
        if update.clears:
            self.cleared |= update.seen
        for row, value in update.writes.items():
            seen = update.replaced if row[0] in ("group", "return") and update.replaced is not None else update.seen
            self.void.setdefault(row, set()).update(seen)
            if value is not None:
                self.rows.setdefault(row, {})[update.dot] = (value, update.until)
        return True

    def live(self, row: Row) -> dict[Dot, Any]:
        return {dot: value for dot, (value, until) in self.rows.get(row, {}).items()
                if until > self.world.now and dot not in self.cleared and dot not in self.void[row]}

    def names(self, kind: str) -> list[Row]:
        return sorted(row for row in self.rows if row[0] == kind and self.live(row))

    def write(self, writes: dict[Row, Any], after: Any = (), until: int = NEVER, clears: bool = False,
              replaced: frozenset[Dot] | None = None) -> None:
        self.count += 1
        update = Update((self.number, self.count), frozenset(after), frozenset(self.clock), writes, until, clears,
                        replaced)
        self.merge(update)
        self.world.updates.append(update)
        self.world.actors[update.dot] = (self.number, self.least_id)

    def lose_writes(self, count: int) -> None:
        """Generated ids follow the wall clock, so they do not repeat the lost ones."""
        kept, self.least_id = self.log[:-count], REGIONS * STEPS
        self.forget()
        for update in kept:
            self.merge(update)

    # -- Entries

    def fork(self, lane: Any) -> set[int]:
        branches = set(self.live(("top", lane)).values())
        return branches if len(branches) > 1 and self.world.mutation != "forks ignored" else set()

    def bring_entries_back(self) -> None:
        """The late extension of a TTL does this."""
        for row, values in self.rows.items():
            if row[0] == "entry":
                self.rows[row] = dict.fromkeys(values, (True, NEVER))

    def expired(self) -> list[Row]:
        return [row for row, values in self.rows.items()
                if row[0] == "entry" and not self.live(row) and set(values) - self.cleared - self.void[row]]

    def may_fill(self, gap: range, entry: Row) -> bool:
        """Returns whether an entry can still appear in the gap below `entry`."""
        lane = [row for row in self.names("entry") if row[2] == entry[2]]
        before = next((row for row in lane if row[1] == gap.start - 1), lane[0])
        actors = {self.world.actors[max(self.live(row))] for row in (before, entry)}
        has_expired = any(row[1] in gap and row[2] == entry[2] for row in self.expired())
        return (len(actors) > 1 and self.world.mutation != "no hole between actors") or (
            has_expired and self.world.mutation != "no hole for expired entries")

    def add(self, until: int = NEVER) -> None:
        """A region begins a new lane whenever it finds no top of its own. A TTL can end a top before older entries."""
        tops = self.names("top")
        fresh = (self.number, 0 if self.world.mutation == "lane reused" else self.world.now)
        lane = next((row[1] for row in tops if row[1][0] == self.number and not self.fork(row[1])), fresh)
        last = max([0] + [max(self.live(row).values()) for row in tops] + [row[1] for row in self.names("entry")])
        new = (max(last, self.least_id) // REGIONS + 1) * REGIONS + self.number
        after = () if self.world.mutation == "additions in any order" else self.live(("top", lane))
        self.write({("entry", new, lane): True, ("top", lane): new}, after, until)

    def trim(self) -> None:
        self.write(dict.fromkeys(self.names("entry")[:-2]))

    def remove_or_put_back(self, dice: random.Random) -> None:
        if entries := [row for row in self.rows if row[0] == "entry"]:
            row = dice.choice(entries[-3:])
            returning = {row: True, ("return", row[2]): row[1]}
            self.write(dict.fromkeys([row]) if self.live(row) else returning, replaced=frozenset())

    def delete(self) -> None:
        self.excuse_pending()
        self.write({}, clears=True)

    # -- The group

    def lane_of(self, entry: Row) -> Any:
        return 0 if self.world.mutation == "one cursor" else entry[2]

    def cursor(self, sibling: Group, lane: Any, generation: int) -> tuple[int, int, set[int]]:
        """A cursor of an older generation only says from where on entries are still owed."""
        low, high = sibling.cursors.get(lane, (0, 0))
        is_backed = sibling.relies_on <= self.clock or self.world.mutation == "cursors trusted"
        if self.fork(lane) not in (set(), sibling.forks.get(lane)) or (
                not is_backed and self.world.mutation == "all deliveries doubted"):
            return low, low, set()
        if sibling.generation != generation:
            return high, high, set()
        returned = {id for dot, id in self.live(("return", lane)).items()
                    if dot not in sibling.returns and self.world.mutation != "returns ignored"}
        doubted = set() if is_backed else sibling.borrowed.get(lane, set())
        return low, high, sibling.delivered.get(lane, set()) - returned - doubted

    def borrowed(self) -> dict[Any, set[int]]:
        group = self.group() or Group(0, {}, {})
        for sibling in [one for dot, one in self.live(GROUP).items() if dot[0] == self.number]:
            for lane, ids in group.delivered.items():
                ids -= self.cursor(sibling, lane, group.generation)[2] - sibling.borrowed.get(lane, set())
        return group.delivered

    def group(self) -> Group | None:
        siblings = list(self.live(GROUP).values())
        if not siblings:
            return None
        merged = Group(max(one.generation for one in siblings), {}, {})
        for lane in {lane for one in siblings for lane in one.cursors}:
            spans = sorted(self.cursor(one, lane, merged.generation) for one in siblings)
            first, last, _ = spans[0]
            delivered = merged.delivered[lane] = set()
            for low, high, ids in spans:
                if low <= last or self.world.mutation == "highest cursor wins":
                    delivered.update(ids, range(last + 1, low + 1))
                    last = max(last, high)
            merged.cursors[lane] = (first, last)
        return merged

    def write_group(self, group: Group, pending: dict[Row, Any]) -> None:
        own = frozenset(dot for dot in self.live(GROUP) if dot[0] == self.number)
        after = set() if self.world.mutation == "deliveries in any order" else set(own)
        if self.world.mutation != "pending entries in any order":
            after.update(entry for entry in pending.values() if entry[0] == self.number)
        group = group._replace(forks={lane: self.fork(lane) for lane in group.cursors}, borrowed=self.borrowed(),
                               returns=frozenset(dot for row in self.names("return") for dot in self.live(row)),
                               relies_on=frozenset(self.live(GROUP) if pending else ()) - own)
        self.write({GROUP: group, **pending}, after, replaced=own if pending else None)

    def start(self, at_end: bool) -> None:
        """This is XGROUP CREATE, or SETID, with $ or 0."""
        skipped = self.names("entry") if at_end else []
        for row in skipped:
            self.excuse_up_to(row)
        self.write_group(Group(self.world.now, {self.lane_of(row): (row[1], row[1]) for row in skipped}, {}), {})

    def excuse_up_to(self, last: Row) -> None:
        self.world.excused.update(update.dot for update in self.world.updates for row, value in update.writes.items()
                                  if value and row[0] == "entry" and row[2] == last[2] and row[1] <= last[1])

    def excuse_pending(self) -> None:
        self.world.excused.update(entry for update in self.world.updates if update.dot in self.clock
                                  for row, entry in update.writes.items() if row[0] == "pending")

    def destroy(self) -> None:
        self.excuse_pending()
        self.write(dict.fromkeys([GROUP, *self.names("pending")]))

    def read(self) -> bool:
        """The consumer always crashes, so only a claim processes the entry."""
        group, entries = self.group(), self.names("entry")
        for row in entries if group else []:
            assert group
            lane = self.lane_of(row)
            (low, high), delivered = group.cursors.get(lane, (0, 0)), group.delivered.setdefault(lane, set())
            if row[1] <= low or row[1] in delivered:
                continue
            passed = range(max(id for id in (low, *delivered) if id < row[1]) + 1, row[1] + 1)
            if row[1] in self.live(("return", lane)).values() and self.world.mutation != "no hole below returns":
                passed = passed[-1:]
            delivered.update(passed)
            if any(self.lane_of(other) == lane and other < row for other in entries):
                delivered.difference_update(passed[:-1] if self.may_fill(passed, row) else ())
            elif self.world.mutation != "no holes":
                delivered.difference_update(range(row[1]))
            group.cursors[lane] = (low, max(high, row[1]))
            self.write_group(group, {("pending", row[1]): max(self.live(row))})
            return True
        return False

    def claim_and_acknowledge(self) -> bool:
        for pending in self.names("pending"):
            found = [dot for row in self.names("entry") if row[1] == pending[1] for dot in self.live(row)]
            may_return = not found and any(row[1] == pending[1] for row in self.expired())
            if may_return and self.world.mutation != "expired taken for deleted":
                continue
            if set(self.live(pending).values()) <= self.clock or self.world.mutation == "no arrival check":
                self.world.processed.update(dict.fromkeys(found, self.world.now))
                # Entries with one id share a pending entry, so the XACK also counts for an expired one.
                self.world.excused.update(dot for row in self.expired() if found and row[1] == pending[1]
                                          for dot in self.rows[row])
                repeats = not found and not may_return and self.world.mutation != "deletion not repeated"
                deleted = [row for row in self.rows if repeats and row[:2] == ("entry", pending[1])]
                self.write(dict.fromkeys([pending, *deleted]))
                return True
        return False


def take_step(region: Region, dice: random.Random) -> None:
    world = region.world
    world.now += 1
    steps: list[tuple[int, Any]] = [
        (16, region.add), (3, lambda: region.add(world.now + dice.randrange(1, 15))),
        (20, region.read), (8, region.claim_and_acknowledge), (1, region.trim), (2, region.delete),
        (8 * world.puts_back, lambda: region.remove_or_put_back(dice)),
        (1, region.destroy), (4, lambda: region.start(dice.random() < .3)),
        (45, lambda: [region.merge(dice.choice(world.updates[-8:])) for _ in range(2)])]
    dice.choices([step for _, step in steps], [weight for weight, _ in steps])[0]()


def run(seed: int, mutation: str) -> bool:
    if seed == 0:
        return all(story(mutation) for story in (run_cut_link, run_early_return, run_overlapping_fork, run_hidden_fork,
                                                 run_late_extension, run_lost_deletion))
    dice, world = random.Random(seed), World(mutation)
    regions = [Region(number, world) for number in range(REGIONS)]
    regions[0].start(False)
    for region in regions:
        region.merge(world.updates[0])
    lost_regions = dice.choice((0, 1, 1, 2))
    world.puts_back = seed % 3 == 1
    for step in range(STEPS):
        if step == STEPS // 2 and not lost_regions:
            dice.choice(regions).lose_writes(dice.randrange(1, 6))
        take_step(dice.choice(regions), dice)
    regions = dice.sample(regions, REGIONS - lost_regions)
    first, second = regions[0], regions[-1]
    world.now += 1
    is_rewound = dice.random() < .2
    if is_rewound:  # A rewind owes every entry again, whatever the other region has read meanwhile.
        first.start(False)
        world.processed.clear()
        world.excused.clear()
    kept = [update for update in world.updates if any(update.dot in region.clock for region in regions)]
    while sum(region.merge(update) for region in regions for update in kept):
        pass
    assert all(first.live(row) == second.live(row) for row in first.rows), "the regions differ"
    if dice.random() < .3:
        first.bring_entries_back()
    while first.read() or first.claim_and_acknowledge():
        pass
    if lost_regions == 1 and {row[1] for row in first.names("pending")} - {row[1] for row in first.expired()}:
        return False  # A pending entry waits for a lost entry.
    done = world.excused | set(world.processed)
    return first.group() is None or all(
        done & set(first.rows[row]) if world.puts_back
        else done >= set(first.live(row)) for row in first.names("entry"))


def run_cut_link(mutation: str) -> bool:
    """Two regions take turns at reading. The third hears only one of them, and repeats only the other's deliveries."""
    world = World(mutation)
    eu, us, ap = (Region(number, world) for number in range(REGIONS))
    eu.start(False)
    for reader in (eu, eu, us, eu, us, eu):
        eu.add()
        for update in world.updates:
            reader.merge(update)
        reader.read()
    for update in world.updates:
        if update.dot[0] == eu.number:
            ap.merge(update)
    return sum(iter(ap.read, False)) == 2


def run_early_return(mutation: str) -> bool:
    """The put-back of a lane's third entry overtakes the addition of the second."""
    world = World(mutation)
    eu, us = Region(0, world), Region(1, world)
    eu.start(False)
    for _ in range(3):
        eu.add()
    last = eu.names("entry")[-1]
    eu.write({last: True, ("return", last[2]): last[1]})
    delivered = 0
    for at in (0, 1, 4, 2, 3):
        us.merge(world.updates[at])
        delivered += us.read()
    return delivered == 3


def run_overlapping_fork(mutation: str) -> bool:
    """A lost entry returns between two later entries of one actor, where the group has left no hole."""
    world = World(mutation)
    eu = Region(0, world)
    eu.start(False)
    for id in (1, 3, 2, 4):
        eu.write({("entry", id, (0, 0)): True, ("top", (0, 0)): id})
        if id == 3:
            eu.lose_writes(1)
    delivered = sum(iter(eu.read, False))
    eu.merge(world.updates[2])
    return delivered == 3 and eu.read()


def region_with_entries(mutation: str, *untils: int) -> Region:
    region = Region(0, World(mutation))
    region.start(False)
    for until in untils:
        region.add(until)
    return region


def run_hidden_fork(mutation: str) -> bool:
    """A lost entry returns after the top of the other branch has expired."""
    eu = region_with_entries(mutation, NEVER, NEVER)
    eu.lose_writes(1)
    eu.add(1)
    delivered = sum(iter(eu.read, False))
    eu.world.now = 1
    eu.merge(eu.world.updates[2])
    return delivered == 2 and eu.read()


def run_late_extension(mutation: str) -> bool:
    """The first and third entries expire and return. They are either unread or pending meanwhile."""
    for is_pending in (False, True):
        eu = region_with_entries(mutation, 1, NEVER, 1, NEVER)
        while is_pending and eu.read():
            pass
        eu.world.now = 1
        for _ in range(2):
            while eu.read() or eu.claim_and_acknowledge():
                pass
            eu.bring_entries_back()
        if len(eu.world.processed) != 4:
            return False
    return True


def run_lost_deletion(mutation: str) -> bool:
    """A claim finds its entry trimmed. The claim leaves the region, but the trim does not."""
    eu = region_with_entries(mutation, NEVER, NEVER, NEVER)
    eu.read()
    eu.trim()
    eu.claim_and_acknowledge()
    us = Region(1, eu.world)
    for update in eu.log[:-2] + eu.log[-1:]:
        us.merge(update)
    return sum(iter(us.read, False)) == len(us.names("entry"))


def main() -> int:
    seeds = int(sys.argv[1]) if len(sys.argv) > 1 else SEEDS
    failed = [seed for seed in range(seeds) if not run(seed, "")]
    print(f"{len(failed)} of {seeds} runs fail", *failed[:10])
    found = {mutation: next((seed for seed in range(FIRST_SEEDS.get(mutation, 0), HUNTED_SEEDS)
                             if not run(seed, mutation)), None)
             for mutation in MUTATIONS}
    for mutation, seed in found.items():
        print(f"{mutation}: " + ("not caught" if seed is None else f"caught by seed {seed}"))
    return 1 if failed or None in found.values() else 0


if __name__ == "__main__":
    sys.exit(main())
