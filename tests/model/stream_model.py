#!/usr/bin/env python3
"""The executable specification of streams and consumer groups (rule 52 of docs/internals/replication.md).

Three regions add, trim, read, claim and acknowledge entries. They also delete the key, let it expire, and create,
rewind and destroy one group. Updates arrive in any order, consumers crash, and one or two regions are given up, or
one returns to an older state. Removed entries are put back in any order, and expired ones may return in the end.
Ids are small and are used again after a DEL or a loss, as explicit ids can be. The remaining regions must converge, and
the group must process every surviving entry that it is owed. Each mutation drops one rule, and must fail."""

import random
import sys
from typing import Any, NamedTuple

REGIONS, STEPS, SEEDS, HUNTED_SEEDS = 3, 50, 300, 20_000
NEVER = 10**9
MUTATIONS = ["one cursor", "additions in any order", "deliveries in any order", "no arrival check", "lane reused",
             "highest cursor wins", "cursors trusted", "no hole at the head", "pending entries in any order",
             "runs ignored", "run continued", "put-back without a run", "expired tops ignored", "ancestors dropped",
             "all deliveries doubted", "no hole for expired entries", "expired taken for deleted",
             "deletion not repeated", "deletions trusted", "hidden twins ignored"]
FIRST_SEEDS = {"additions in any order": 450, "deliveries in any order": 250}  # Few seeds catch these.

Dot = tuple[int, int]
Row = tuple[Any, ...]  # ("entry", id, lane), ("top", lane), ("group",) or ("pending", id)
GROUP: Row = ("group",)


class Update(NamedTuple):
    dot: Dot
    after: frozenset[Dot]
    seen: frozenset[Dot]
    writes: dict[Row, Any]  # None removes the row.
    until: int
    clears: bool
    replaced: frozenset[Dot] | None  # The update replaces only these siblings of a group or a top.


class Top(NamedTuple):
    """A top describes one run, whose entries lie in (behind, last]."""
    series: Dot
    behind: int
    last: int
    is_owned: bool = True
    ancestors: tuple[tuple[Dot, int], ...] = ()  # The run continues each of these series from the given id.
    max_deleted: int = 0

    def lineage(self) -> tuple[tuple[Dot, int], ...]:
        return (*self.ancestors, (self.series, self.last))

    def unseen(self, seen: dict[Dot, int]) -> range:
        known = max(min(last, seen.get(series, 0)) for series, last in self.lineage())
        return range(max(self.behind, known) + 1, self.last + 1)


class Pending(NamedTuple):
    entries: frozenset[Dot]
    processed: frozenset[Dot] = frozenset()  # The row stays for the other entries with its id.


class Group(NamedTuple):
    generation: int
    cursors: dict[Any, tuple[int, int]]  # For each lane, the ids in (from, to] have been passed.
    delivered: dict[Any, set[int]]  # The other ids that have been passed are holes.
    seen: dict[Dot, int] = {}  # how far each series had arrived
    relies_on: frozenset[Dot] = frozenset()
    borrowed: dict[Any, set[int]] = {}  # Only other regions have delivered or deleted these ids.


class World:
    def __init__(self, mutation: str) -> None:
        self.mutation, self.now, self.puts_back = mutation, 0, False
        self.updates: list[Update] = []
        self.processed: dict[Dot, int] = {}  # the time at which each entry was last processed
        self.excused: set[Dot] = set()  # Users have skipped these entries, or have removed their deliveries.
        self.actors: dict[Dot, tuple[int, int]] = {}  # A region is a new actor after a failover or a loss.


class Region:
    def __init__(self, number: int, world: World) -> None:
        self.number, self.world, self.count = number, world, 0
        self.least_id = self.failovers = 0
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
            seen = update.replaced if row[0] in ("group", "top") and update.replaced is not None else update.seen
            self.void.setdefault(row, set()).update(seen)
            if value is not None:
                self.rows.setdefault(row, {})[update.dot] = (value, update.until)
        return True

    def live(self, row: Row, or_expired: bool = False) -> dict[Dot, Any]:
        return {dot: value for dot, (value, until) in self.rows.get(row, {}).items()
                if (or_expired or until > self.world.now) and dot not in self.cleared and dot not in self.void[row]}

    def names(self, kind: str) -> list[Row]:
        return sorted(row for row in self.rows if row[0] == kind and self.live(row))

    def write(self, writes: dict[Row, Any], after: Any = (), until: int = NEVER, clears: bool = False,
              replaced: frozenset[Dot] | None = None) -> None:
        self.count += 1
        update = Update((self.number, self.count), frozenset(after), frozenset(self.clock), writes, until, clears,
                        replaced)
        self.merge(update)
        self.world.updates.append(update)
        self.world.actors[update.dot] = (self.number, self.failovers)

    def fail_over(self) -> None:
        self.failovers += 1

    def lose_writes(self, count: int, least_id: int = 0) -> None:
        kept, self.least_id = self.log[:-count], least_id
        self.fail_over()
        self.forget()
        for update in kept:
            self.merge(update)

    # -- Entries

    def runs(self, lane: Any) -> list[Top]:
        return list(self.live(("top", lane), self.world.mutation != "expired tops ignored").values())

    def bring_entries_back(self) -> None:
        """The late extension of a TTL does this."""
        for row, values in self.rows.items():
            if row[0] == "entry":
                self.rows[row] = dict.fromkeys(values, (True, NEVER))

    def expired(self) -> list[Row]:
        return [row for row in self.rows if row[0] == "entry" and not self.live(row) and self.live(row, True)]

    def own_top(self) -> tuple[Any, Top, frozenset[Dot]]:
        """Returns the region's lane, its top and the top's dot. A lane without a top, or with a fork, has ended."""
        series = (self.number, self.count + 1)
        for _, lane in self.names("top"):
            owned = [(dot, top) for dot, top in self.live(("top", lane)).items() if top.is_owned]
            if lane[0] != self.number or len(owned) != 1:
                continue
            dot, top = owned[0]
            if self.world.actors[dot] != (self.number, self.failovers) and self.world.mutation != "run continued":
                top = top._replace(series=series, ancestors=self.ancestors_after(top))
            return lane, top, frozenset([dot])
        return (self.number, 0) if self.world.mutation == "lane reused" else series, Top(series, 0, 0), frozenset()

    def ancestors_after(self, top: Top) -> tuple[tuple[Dot, int], ...]:
        """A run names its predecessor, and the latest ancestor that each sibling of the group has seen."""
        needed = {top.series}
        for group in self.live(GROUP).values() if self.world.mutation != "ancestors dropped" else ():
            needed.update([series for series, _ in top.lineage() if series in group.seen][-1:])
        return tuple(one for one in top.lineage() if one[0] in needed)

    def add(self, until: int = NEVER) -> None:
        """A TTL can end a top before older entries."""
        lane, top, previous = self.own_top()
        last = max([self.least_id] + [one.last for row in self.names("top") for one in self.live(row).values()]
                   + [row[1] for row in self.names("entry")])
        new = (last // REGIONS + 1) * REGIONS + self.number
        self.write({("entry", new, lane): True, ("top", lane): top._replace(last=new)},
                   () if self.world.mutation == "additions in any order" else previous, until, replaced=previous)

    def trim(self) -> None:
        self.write(dict.fromkeys(self.names("entry")[:-2]))

    def remove(self, row: Row) -> None:
        lane, top, previous = self.own_top()
        self.write({row: None, ("top", lane): top._replace(max_deleted=max(top.max_deleted, row[1]))}, previous,
                   replaced=previous)

    def put_back(self, row: Row) -> None:
        top = {("top", row[2]): Top((self.number, self.count + 1), row[1] - 1, row[1], is_owned=False)}
        is_silent = self.world.mutation == "put-back without a run" and not self.runs(row[2])
        self.write({row: True, **({} if is_silent else top)}, replaced=frozenset())

    def remove_or_put_back(self, dice: random.Random) -> None:
        """The backup may come from any region."""
        if entries := [row for update in self.world.updates for row in update.writes if row[0] == "entry"]:
            row = dice.choice(entries[-4:])
            (self.remove if self.live(row) else self.put_back)(row)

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
        if not is_backed and self.world.mutation == "all deliveries doubted":
            return low, low, set()
        if sibling.generation != generation:
            return high, high, set()
        unseen = {id for top in self.runs(lane) for id in top.unseen(sibling.seen)
                  if self.world.mutation != "runs ignored"}
        doubted = set() if is_backed else sibling.borrowed.get(lane, set())
        return low, high, sibling.delivered.get(lane, set()) - unseen - doubted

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

    def own_tops(self) -> list[Dot]:
        return [dot for row in self.names("top") for dot in self.live(row) if dot[0] == self.number]

    def foreign_deletions(self) -> dict[Dot, int]:
        return {dot: top.max_deleted for row in self.names("top") for dot, top in self.live(row).items()
                if top.max_deleted and dot[0] != self.number and self.world.mutation != "deletions trusted"}

    def write_group(self, group: Group, pending: dict[Row, Pending]) -> None:
        own = frozenset(dot for dot in self.live(GROUP) if dot[0] == self.number)
        after = set() if self.world.mutation == "deliveries in any order" else set(own)
        if self.world.mutation != "pending entries in any order":
            after.update(dot for one in pending.values() for dot in one.entries & self.clock if dot[0] == self.number)
            after.update(self.own_tops())
        borrowed = self.borrowed()
        for lane, skipped in group.borrowed.items():
            borrowed.setdefault(lane, set()).update(skipped)
        seen = dict(sorted(one for lane in group.cursors for top in self.runs(lane) for one in top.lineage()))
        relies_on = frozenset([*self.live(GROUP), *self.foreign_deletions()] if pending else ()) - own
        group = group._replace(seen=seen, borrowed=borrowed, relies_on=relies_on)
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
                                  for row, one in update.writes.items() if row[0] == "pending" and one
                                  for entry in one.entries)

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
            delivered.update(passed)
            if self.world.mutation != "no hole for expired entries":
                delivered.difference_update(one[1] for one in self.expired() if one[2] == lane and one[1] in passed)
            is_first = not any(self.lane_of(other) == lane and other < row for other in entries)
            if is_first and self.world.mutation != "no hole at the head":
                delivered.difference_update(range(row[1]))
            group.cursors[lane] = (low, max(high, row[1]))
            skipped = {id for id in passed[:-1] if id <= max(self.foreign_deletions().values(), default=0)}
            pending = ("pending", row[1])
            self.write_group(group._replace(borrowed={lane: skipped}),
                             {pending: Pending(self.awaited(pending) | {max(self.live(row))})})
            return True
        return False

    def awaited(self, pending: Row) -> frozenset[Dot]:
        return frozenset(dot for one in self.live(pending).values() for dot in one.entries)

    def claim_and_acknowledge(self) -> bool:
        """A pending entry stays while an entry with its id is hidden: expired, or still on its way."""
        mutation = self.world.mutation
        for pending in self.names("pending"):
            found = frozenset(dot for row in self.names("entry") if row[1] == pending[1] for dot in self.live(row))
            has_expired = any(row[1] == pending[1] for row in self.expired())
            is_hidden = (has_expired and mutation != "expired taken for deleted") or (
                not self.awaited(pending) <= self.clock and mutation != "no arrival check")
            if is_hidden and all(found <= one.processed for one in self.live(pending).values()):
                continue
            self.world.processed.update(dict.fromkeys(found, self.world.now))
            if is_hidden and mutation != "hidden twins ignored":
                self.write({pending: Pending(self.awaited(pending), found)}, self.own_tops())
            else:
                deleted = [row for row in self.rows if row[:2] == ("entry", pending[1]) and not self.live(row, True)]
                self.write(dict.fromkeys([pending, *(deleted if mutation != "deletion not repeated" else ())]))
            return True
        return False

    def work(self) -> None:
        while self.read() or self.claim_and_acknowledge():
            pass


def take_step(region: Region, dice: random.Random) -> None:
    world = region.world
    world.now += 1
    steps: list[tuple[int, Any]] = [
        (16, region.add), (3, lambda: region.add(world.now + dice.randrange(1, 15))),
        (20, region.read), (8, region.claim_and_acknowledge), (1, region.trim), (2, region.delete),
        (8 * world.puts_back, lambda: region.remove_or_put_back(dice)),
        (1, region.destroy), (4, region.fail_over), (4, lambda: region.start(dice.random() < .3)),
        (45, lambda: [region.merge(dice.choice(world.updates[-8:])) for _ in range(2)])]
    dice.choices([step for _, step in steps], [weight for weight, _ in steps])[0]()


def run(seed: int, mutation: str) -> bool:
    if seed == 0:
        return all(story(mutation) for story in STORIES)
    dice, world = random.Random(seed), World(mutation)
    regions = [Region(number, world) for number in range(REGIONS)]
    regions[0].start(False)
    for region in regions:
        region.merge(world.updates[0])
    lost_regions = dice.choice((0, 1, 1, 2))
    world.puts_back = seed % 3 == 1
    for step in range(STEPS):
        if step == STEPS // 2 and not lost_regions:
            dice.choice(regions).lose_writes(dice.randrange(1, 6), dice.choice((0, REGIONS, REGIONS * STEPS)))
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
    first.work()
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
    eu.put_back(eu.names("entry")[-1])
    for at in (0, 1, 4, 2, 3):
        us.merge(world.updates[at])
        us.work()
    return len(world.processed) == 3


def region_with_entries(mutation: str, *untils: int) -> Region:
    region = Region(0, World(mutation))
    region.start(False)
    for until in untils:
        region.add(until)
    return region


def run_hidden_fork(mutation: str) -> bool:
    """A lost entry returns between two later entries of one actor, after the tops of both branches have expired."""
    eu = region_with_entries(mutation, NEVER)
    eu.least_id = 10
    eu.add()
    eu.add(1)
    eu.lose_writes(2)
    for eu.least_id in (0, 20):
        eu.add(1)
    eu.work()
    eu.world.now = 1
    for update in eu.world.updates:
        eu.merge(update)
    eu.work()
    return len(eu.world.processed) == 4


def run_idle_group(mutation: str) -> bool:
    """Failovers alone make a group repeat nothing."""
    eu = region_with_entries(mutation, NEVER, NEVER)
    eu.work()
    for _ in range(5):
        eu.fail_over()
        eu.add()
    return sum(iter(eu.read, False)) == 5 and len(eu.own_top()[1].ancestors) == 2


def run_skipped_entry(mutation: str) -> bool:
    """The group skips a deleted entry. The deletion is lost, or a region that has nothing restores the entry."""
    for is_lost in (False, True):
        eu = region_with_entries(mutation, NEVER, NEVER, NEVER)
        us, ap, second = Region(1, eu.world), Region(2, eu.world), eu.names("entry")[1]
        for update in eu.log:
            us.merge(update)
        us.remove(second)
        eu.merge(us.log[-1])
        eu.work()
        if not is_lost:
            ap.put_back(second)
        for update in eu.log:
            if update.dot[0] == eu.number or not is_lost:
                ap.merge(update)
        if sum(iter(ap.read, False)) != 1:
            return False
    return True


def run_reused_id(mutation: str) -> bool:
    """The id of a pending entry is used again while that entry is expired."""
    eu = region_with_entries(mutation, 1)
    eu.read()
    eu.world.now = 1
    eu.add()
    eu.work()
    eu.bring_entries_back()
    eu.work()
    return len(eu.world.processed) == 2


def run_late_extension(mutation: str) -> bool:
    """The first and third entries expire and return. They are either unread or pending meanwhile."""
    for is_pending in (False, True):
        eu = region_with_entries(mutation, 1, NEVER, 1, NEVER)
        while is_pending and eu.read():
            pass
        eu.world.now = 1
        for _ in range(2):
            eu.work()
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


def run_lost_trim(mutation: str) -> bool:
    """A delivery overtakes its entries, and the trim before the delivery is lost."""
    eu = region_with_entries(mutation, NEVER, NEVER, NEVER)
    us, ap = Region(1, eu.world), Region(2, eu.world)
    for update in eu.log:
        us.merge(update)
    us.trim()
    us.read()
    for updates in (us.log[-1:], eu.log):
        for update in updates:
            ap.merge(update)
        ap.work()
    return len(eu.world.processed) == 3


STORIES = (run_cut_link, run_early_return, run_hidden_fork, run_idle_group, run_skipped_entry, run_reused_id,
           run_late_extension, run_lost_deletion, run_lost_trim)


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
