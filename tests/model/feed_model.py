"""The change feed (rule 59 of docs/internals/replication.md): python3 feed_model.py [RUNS]

A reader follows one partition, and may send each request to another replica. Replicas receive updates in any order or
by syncs, trim their indexes, and fold finished actors. After each complete page, the copy must equal the replica.
The scenario "gaps" has the syncs and the trimming, and "losses" destroys disks. Elsewhere, only the first read may be a
reset. In "parts", values have expiry times that the reader does not learn. Commits, repairs, skewed clocks and the
removal of expired data are left to the simulator.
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
    "a fold may leave out updates that are done": "losses",
    "a fold may leave out updates that were only shown": "losses",
    "a reset vouches for fillers": "losses",
    "a reset vouches for updates that were only shown": "losses",
    "partial expiry is not reported": "parts",
    "a due entry does not list the key's next expiry": "parts",
    "an update does not list the key's next expiry": "parts",
    "the position in the expiry index holds at other replicas": "parts",
}

Dot = Tuple[int, int]  # A dot is an actor and a counter. The counter NEVER stands for all fillers of the actor.


class Update(NamedTuple):
    kind: str
    key: int
    item: int
    time: int
    until: int
    seen: FrozenSet[Dot]  # For a fold, these are the dots beneath its floor.
    fillers: FrozenSet[Dot]  # A fold knows no updates with these dots.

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
        self.folded: Set[Dot] = set()  # The issued dots of the merged folds outlast the index.
        self.expiries: Set[Tuple[int, int]] = set()  # An entry of the expiry index is a time and a key.

    def clock(self) -> Set[Dot]:
        return set(self.updates).union(*(update.seen for update in self.updates.values() if update.kind == "fold"))

    def merge(self, dot: Dot, update: Update) -> None:
        if update.kind != "fold" or update.seen - update.fillers <= set(self.updates):
            self.updates[dot] = update
            self.index.add(dot)
            if update.kind == "fold":
                self.folded |= update.seen - update.fillers
            self.list_expiry(update.key, 0)

    def next_expiry(self, key: int, after: int) -> int:
        return min((update.until for update in self.updates.values()
                    if update.kind == "put" and update.key == key and update.until > after), default=NEVER)

    def list_expiry(self, key: int, after: int) -> None:
        self.expiries.add((self.next_expiry(key, after), key))

    def read(self, key: int, now: int) -> Tuple[Dict[int, int], int]:
        """Returns the items and the expiry time. The latest timer ends what was written before its expiry time."""
        live = [update for dot, update in self.updates.items()
                if update.key == key and not any(other.removes(dot, update) for other in self.updates.values())]
        until = max((update.until for update in live if update.kind == "timer"), default=NEVER)
        items = {update.item: update.time for update in sorted(live)
                 if update.kind == "put" and update.until > now and not update.time < until <= now}
        return items, until if items and until > now else NEVER


class Reader:
    """Holds the cursor and the copy. Each page carries at most one item."""

    def __init__(self, mutation: str) -> None:
        self.mutation = mutation
        self.done: Set[Dot] = set()
        self.shown: Set[Dot] = set()
        self.unsure: Set[Dot] = set()  # These updates were shown but not done when a floor came to cover them.
        self.server: Optional[int] = None
        self.expired_until = 0  # The copy lacks all parts that had expired by this time.
        self.visited_until = 0  # This position is valid only in the server's expiry index.
        self.items: List[Dict[int, int]] = [{} for _ in KEYS]
        self.until = [NEVER for _ in KEYS]
        self.unread: List[Tuple[int, int]] = []  # A dump or a large key continues with these items.
        self.is_dumping = False
        self.resets = 0
        self.witnessed: Set[Dot] = set()  # Only the check knows these updates, which pages have shown since the reset.

    def read_page(self, replica: Replica, now: int) -> bool:
        """Returns whether the page is complete."""
        clock = replica.clock()
        unchecked = ("a dump" if self.is_dumping else "the coordinator") + " need not cover `shown`"
        if not self.shown <= clock and self.mutation != unchecked:
            return False
        new_floors = {actor for actor, counter in clock - self.shown if counter == NEVER}
        self.unsure |= {dot for dot in self.shown - self.done if dot[0] in new_floors}
        if self.server != replica.actor and self.mutation != "the position in the expiry index holds at other replicas":
            self.server, self.visited_until = replica.actor, 0
        if not (self.is_dumping and self.mutation == "a dump does not raise `shown`"):
            self.shown |= clock
        if self.unread:
            self.continue_items(replica, now)
        else:
            self.take_update(replica, now)
        self.witnessed |= {dot for dot in replica.updates if (dot[0], NEVER) not in clock}
        if self.unread or not clock <= self.done:
            return False
        if self.mutation != "partial expiry is not reported":
            self.report_expiries(replica, now)
        return not self.unread

    def report_expiries(self, replica: Replica, now: int) -> None:
        for key in {key for time, key in replica.expiries if self.visited_until < time <= now}:
            if replica.next_expiry(key, self.expired_until) <= now:
                self.unread += [(key, item) for item in ITEMS]
            if self.mutation != "a due entry does not list the key's next expiry":
                replica.list_expiry(key, now)
        self.expired_until = self.visited_until = now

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

    def has_strays(self, replica: Replica) -> bool:
        """Returns whether the copy may show a lost update, which a fold takes for a filler."""
        seen: Set[Dot] = set()
        if self.mutation != "a fold may leave out updates that are done":
            seen |= self.done
        if self.mutation != "a fold may leave out updates that were only shown":
            seen |= self.unsure
        return any((actor, NEVER) not in self.done
                   for dot in replica.index for actor, _ in replica.updates[dot].fillers & seen)

    def has_all_shown(self, replica: Replica) -> bool:
        """Returns whether a reset tells the reader that no shown update was lost."""
        shown = {dot for dot in self.done if (dot[0], NEVER) not in self.done}
        if self.mutation != "a reset vouches for updates that were only shown":
            shown |= self.unsure
        clock = replica.clock()
        known = clock if self.mutation == "a reset vouches for fillers" else replica.folded
        return all(dot in known for dot in shown if (dot[0], NEVER) in clock)

    def join_floors(self, replica: Replica) -> Set[Dot]:
        """Returns the fillers that need no entry. Only the entry of a fold tells fillers from updates."""
        fillers: Set[Dot] = set()
        for fold in (replica.updates[dot] for dot in replica.index if replica.updates[dot].kind == "fold"):
            fillers |= fold.fillers
            if fold.seen - fold.fillers <= self.done or self.mutation == "floors are done before their updates":
                self.done |= fold.seen
        return fillers

    def take_update(self, replica: Replica, now: int) -> None:
        must_reset = self.resets == 0 or self.has_strays(replica)
        vouches = self.has_all_shown(replica)
        fillers = set() if self.mutation == "floors are never done" else self.join_floors(replica)
        due = replica.clock() - self.done - fillers
        if must_reset or (not due <= replica.index and self.mutation != "a missing entry is skipped"):
            lost = {dot for dot in self.witnessed if dot not in replica.updates}
            require(not (vouches and lost), "a reset hides a lost update")
            self.witnessed = set()
            self.resets += 1
            self.done, self.is_dumping = replica.clock(), True
            self.unsure, self.expired_until, self.visited_until = set(), now, 0
            self.unread = [(key, item) for key in KEYS for item in ITEMS]
        elif due:
            self.done.add(min(due))
            if min(due) in replica.index:
                self.report(replica, replica.updates[min(due)], now)

    def report(self, replica: Replica, update: Update, now: int) -> None:
        if self.mutation != "an update does not list the key's next expiry":
            replica.list_expiry(update.key, now)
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
    def __init__(self, seed: int, scenario: str, mutation: str) -> None:
        self.seed, self.scenario, self.dice = seed, scenario, random.Random(seed)
        self.replicas = [Replica(-number) for number in (1, 2, 3)]
        self.updates: Dict[Dot, Update] = {}
        self.fillers: Set[Dot] = set()
        self.reader = Reader(mutation)

    def write(self, replica: Replica, now: int, floor: Optional[Set[Dot]] = None) -> None:
        kind = "fold" if floor else self.dice.choice(["put", "put", "put", "put", "remove", "clear", "timer", "timer"])
        until = now + self.dice.randrange(1, 50) if kind == "timer" or self.scenario == "parts" else NEVER
        update = Update(kind, self.dice.choice(KEYS), self.dice.choice(ITEMS), now, until,
                        frozenset(floor or replica.updates), frozenset(self.fillers.intersection(floor or ())))
        self.updates[replica.actor, now] = update
        replica.merge((replica.actor, now), update)

    def restart_and_fold(self, replica: Replica, now: int) -> None:
        floor = {dot for dot in self.updates if dot[0] == replica.actor} | {(replica.actor, NEVER)}
        self.fillers.add((replica.actor, NEVER))
        replica.actor = now
        self.write(replica, now, floor)

    def lose_disks_and_fold(self, now: int) -> None:
        """Empties some or all replicas, restarts all replicas, and folds all earlier actors."""
        for replica in self.dice.sample(self.replicas, self.dice.randint(1, len(self.replicas))):
            replica.updates, replica.index, replica.expiries, replica.folded = {}, set(), set(), set()
        self.fillers |= set(self.updates).difference(*(replica.updates for replica in self.replicas))
        self.updates = {dot: update for dot, update in self.updates.items() if dot not in self.fillers}
        for number, replica in enumerate(self.replicas):
            self.fillers.add((replica.actor, NEVER))
            replica.actor = now + number * STEPS
        self.write(self.replicas[0], now, self.fillers.union(self.updates))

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

    def play(self) -> None:
        has_gaps = self.scenario == "gaps"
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
            elif choice < 42 and self.scenario == "losses":
                self.lose_disks_and_fold(now)
            elif self.scenario == "parts":  # A reader that kept moving would always visit all due entries.
                self.read(self.replicas[now // 40 % len(self.replicas)], now)
            else:
                self.read(replica, now)
        self.deliver(self.replicas[0], 1)
        require(any(self.read(self.replicas[0], STEPS) for _ in range(STEPS)), f"seed {self.seed} never completes")
        if self.scenario in ("calm", "parts") and self.reader.resets > 1:
            raise Violation(f"seed {self.seed} has a needless reset")


def check(scenario: str, mutation: str) -> None:
    for seed in range(3000 if mutation else int(sys.argv[1]) if sys.argv[1:] else 100):
        Run(seed, scenario, mutation).play()


if __name__ == "__main__":
    sys.exit(report(check, ["calm", "gaps", "losses", "parts"], MUTATIONS))
