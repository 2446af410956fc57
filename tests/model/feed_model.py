"""The change feed (rule 59 of docs/internals/replication.md): python3 feed_model.py [RUNS]

A reader follows one partition, and may send each request to another replica. Replicas receive updates in any order or
by syncs, trim their indexes, and fold finished actors. After each complete page, the copy must equal the replica.
Without syncs and trimming, only the first read may be a reset. Commits and repairs are left to the simulator.
"""

import random
import sys
from typing import Dict, FrozenSet, List, NamedTuple, Optional, Set, Tuple

from state_graph import Violation, report, require

KEYS, ITEMS, STEPS, NEVER = range(2), range(3), 160, 10**6
MUTATIONS = {
    "the coordinator need not cover `shown`": "calm",
    "a missing entry is skipped": "gaps",
    "a clear is reported by its items": "calm",
    "a timer is reported by its expiry time": "calm",
    "the reader adds items to an expired key": "calm",
    "a large key covers the updates up to its last page": "calm",
    "a reset takes its cursor after the dump": "gaps",
    "a dump does not raise `shown`": "gaps",
    "a dump need not cover `shown`": "gaps",
    "a reset keeps what the dump lacks": "gaps",
    "floors are never done": "calm",
    "floors are done before their updates": "calm",
}

Dot = Tuple[int, int]  # A dot is an actor and a counter. The counter NEVER stands for all fillers of the actor.


class Update(NamedTuple):
    kind: str
    key: int
    item: int
    time: int
    until: int
    seen: FrozenSet[Dot]  # For a fold, these are the dots beneath its floor.

    def removes(self, dot: Dot, other: "Update") -> bool:
        if self.kind == "fold" or self.key != other.key or dot not in self.seen:
            return False
        if "timer" in (self.kind, other.kind):
            return self.kind in ("clear", other.kind)
        return self.kind == "clear" or self.item == other.item


class Replica:
    def __init__(self, actor: int) -> None:
        self.actor = actor
        self.updates: Dict[Dot, Update] = {}
        self.index: Set[Dot] = set()

    def clock(self) -> Set[Dot]:
        return set(self.updates).union(*(update.seen for update in self.updates.values() if update.kind == "fold"))

    def merge(self, dot: Dot, update: Update) -> None:
        if update.kind != "fold" or issued(update.seen) <= set(self.updates):
            self.updates[dot] = update
            self.index.add(dot)

    def read(self, key: int, now: int) -> Tuple[Dict[int, int], int]:
        """Returns the items and the expiry time. The latest timer ends what was written before its expiry time."""
        live = [update for dot, update in self.updates.items()
                if update.key == key and not any(other.removes(dot, update) for other in self.updates.values())]
        until = max((update.until for update in live if update.kind == "timer"), default=NEVER)
        items = {update.item: update.time for update in sorted(live)
                 if update.kind == "put" and not update.time < until <= now}
        return items, until if items and until > now else NEVER


def issued(dots: FrozenSet[Dot]) -> Set[Dot]:
    return {dot for dot in dots if dot[1] != NEVER}


class Reader:
    """Holds the cursor and the copy. Each page carries at most one item."""

    def __init__(self, mutation: str) -> None:
        self.mutation = mutation
        self.done: Set[Dot] = set()
        self.shown: Set[Dot] = set()
        self.items: List[Dict[int, int]] = [{} for _ in KEYS]
        self.until = [NEVER for _ in KEYS]
        self.unread: List[Tuple[int, int]] = []  # A dump or a large key continues with these items.
        self.is_dumping = False
        self.resets = 0

    def read_page(self, replica: Replica, now: int) -> bool:
        """Returns whether the page is complete."""
        clock = replica.clock()
        unchecked = ("a dump" if self.is_dumping else "the coordinator") + " need not cover `shown`"
        if not self.shown <= clock and self.mutation != unchecked:
            return False
        if not (self.is_dumping and self.mutation == "a dump does not raise `shown`"):
            self.shown |= clock
        if self.unread:
            self.continue_items(replica, now)
        else:
            self.take_update(replica, now)
        return not self.unread and clock <= self.done

    def continue_items(self, replica: Replica, now: int) -> None:
        key, item = self.unread.pop()
        self.copy_item(replica, key, item, now)
        if self.unread:
            return
        if self.is_dumping and self.mutation == "a reset takes its cursor after the dump":
            self.done = replica.clock()
        if self.mutation == "a large key covers the updates up to its last page":
            self.done |= {dot for dot, update in replica.updates.items() if update.key == key}
        self.is_dumping = False

    def join_floors(self, replica: Replica) -> Set[Dot]:
        """Returns the fillers that need no entry. Only the entry of a fold tells fillers from updates."""
        fillers: Set[Dot] = set()
        for fold in (replica.updates[dot] for dot in replica.index if replica.updates[dot].kind == "fold"):
            fillers |= fold.seen - issued(fold.seen)
            if issued(fold.seen) <= self.done or self.mutation == "floors are done before their updates":
                self.done |= fold.seen
        return fillers

    def take_update(self, replica: Replica, now: int) -> None:
        fillers = set() if self.mutation == "floors are never done" else self.join_floors(replica)
        due = replica.clock() - self.done - fillers
        if self.resets == 0 or (not due <= replica.index and self.mutation != "a missing entry is skipped"):
            self.resets += 1
            self.done, self.is_dumping = replica.clock(), True
            self.unread = [(key, item) for key in KEYS for item in ITEMS]
        elif due:
            self.done.add(min(due))
            if min(due) in replica.index:
                self.report(replica, replica.updates[min(due)], now)

    def report(self, replica: Replica, update: Update, now: int) -> None:
        if update.kind == "timer" and self.mutation == "a timer is reported by its expiry time":
            items, until = replica.read(update.key, now)
            self.until[update.key] = until if items else now
        elif update.kind in ("put", "remove") or self.mutation == f"a {update.kind} is reported by its items":
            self.copy_item(replica, update.key, update.item, now)
        elif update.kind != "fold":
            self.unread = [(update.key, item) for item in ITEMS]

    def copy_item(self, replica: Replica, key: int, item: int, now: int) -> None:
        if self.until[key] <= now and self.mutation != "the reader adds items to an expired key":
            self.items[key].clear()
        items, self.until[key] = replica.read(key, now)
        if item in items:
            self.items[key][item] = items[item]
        elif not (self.is_dumping and self.mutation == "a reset keeps what the dump lacks"):
            self.items[key].pop(item, None)

    def read(self, key: int, now: int) -> Tuple[Dict[int, int], int]:
        return (self.items[key], self.until[key]) if self.items[key] and self.until[key] > now else ({}, NEVER)


class Run:
    def __init__(self, seed: int, mutation: str) -> None:
        self.seed, self.dice = seed, random.Random(seed)
        self.replicas = [Replica(-number) for number in (1, 2, 3)]
        self.updates: Dict[Dot, Update] = {}
        self.reader = Reader(mutation)

    def write(self, replica: Replica, now: int, floor: Optional[Set[Dot]] = None) -> None:
        kind = "fold" if floor else self.dice.choice(["put", "put", "put", "put", "remove", "clear", "timer", "timer"])
        update = Update(kind, self.dice.choice(KEYS), self.dice.choice(ITEMS), now, now + self.dice.randrange(1, 50),
                        frozenset(floor or replica.updates))
        self.updates[replica.actor, now] = update
        replica.merge((replica.actor, now), update)

    def restart_and_fold(self, replica: Replica, now: int) -> None:
        floor = {dot for dot in self.updates if dot[0] == replica.actor} | {(replica.actor, NEVER)}
        replica.actor = now
        self.write(replica, now, floor)

    def deliver(self, replica: Replica, share: float) -> None:
        for dot, update in self.updates.items():
            if dot not in replica.updates and self.dice.random() < share:
                replica.merge(dot, update)

    def read(self, replica: Replica, now: int) -> bool:
        if not self.reader.read_page(replica, now):
            return False
        require(all(self.reader.read(key, now) == replica.read(key, now) for key in KEYS),
                f"the copy is wrong at step {now} of seed {self.seed}")
        return True

    def play(self, has_gaps: bool) -> None:
        for now in range(STEPS):
            replica, choice = self.dice.choice(self.replicas), self.dice.randrange(100)
            if choice < 12:
                self.write(replica, now)
            elif choice < 14:
                self.restart_and_fold(replica, now)
            elif choice < 40:
                self.deliver(replica, 0.7)
            elif choice < 44 and has_gaps:
                replica.updates.update(self.dice.choice(self.replicas).updates)
            elif choice < 48 and has_gaps and replica.index:
                replica.index.remove(min(replica.index))
            else:
                self.read(replica, now)
        self.deliver(self.replicas[0], 1)
        require(any(self.read(self.replicas[0], STEPS) for _ in range(STEPS)), f"seed {self.seed} never completes")
        if not has_gaps and self.reader.resets > 1:
            raise Violation(f"seed {self.seed} has a needless reset")


def check(scenario: str, mutation: str) -> None:
    for seed in range(3000 if mutation else int(sys.argv[1]) if sys.argv[1:] else 300):
        Run(seed, mutation).play(scenario == "gaps")


if __name__ == "__main__":
    sys.exit(report(check, ["calm", "gaps"], MUTATIONS))
