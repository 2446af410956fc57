#!/usr/bin/env python3
"""Lists (docs/internals/data-model.md) and the wake-ups of blocking pops (rule 43).

Three regions with skewed clocks write one list, and their updates arrive in any order. The oracle knows only which
writes each command had seen, and what a Python list does. It requires:

- A command changes its region's list as it would change a Python list.
- A region shows an item exactly if it has received a write of the item that no received update has replaced.
- Two items are in the same order in all regions, at all times.

The second part explores every order in which pushes, waits, wake-ups, lost messages and pops can follow each other.
No client may wait for ever beside an item, and the clients that have waited longest are woken first. Without a
fault, no later pop takes an item from a waiting client. The hold that ensures this must end even if a client has gone.
A client may be woken before its item exists.

The third part runs requests and the pops of woken clients in one batch. Each request must find what it would find in
Redis, and one batch must serve all requests if enough clients were woken.

Then each rule is left out in turn, and the program shows what goes wrong without it.
"""

import itertools
import random
import sys
from fractions import Fraction
from typing import Dict, FrozenSet, Iterator, List, NamedTuple, Optional, Set, Tuple

Id = Tuple[Fraction, int]  # the position, and the node that chose it
Dot = Tuple[int, int]  # the node, and its counter

DATA_MUTATIONS = ("a push goes by the clock alone", "an id lacks its node",
                  "a removal takes writes that it has not seen", "a removal is forgotten until its write arrives")
WAIT_MUTATIONS = ("waits are not repeated", "a new wait does not look at the key", "the newest wait is woken first",
                  "followers keep no waits")
HOLD_MUTATIONS = ("the hold begins only with the wake-up", "the hold ends with the wake-up",
                  "the first woken pop ends the hold", "the hold has no timeout", "a vain pop ends the hold")
BATCH_MUTATIONS = ("a batch overlooks its own pushes", "a request's own push hides the earlier items",
                   "a vain pop is not repeated")


class Update(NamedTuple):
    dot: Dot
    stamp: int
    item: Optional[int]  # The oracle's name of the item that is written.
    written: Optional[Id]
    seen: Dict[Id, FrozenSet[Dot]]  # The writes that it replaces.


class Region:
    def __init__(self, node: int, skew: int, mutation: str) -> None:
        self.node, self.skew, self.mutation = node, skew, mutation
        self.rows: Dict[Id, Dict[Dot, Update]] = {}
        self.void: Set[Dot] = set()
        self.received: List[Update] = []

    def ids(self) -> List[Id]:
        return sorted(place for place, siblings in self.rows.items() if siblings)

    def shown(self) -> List[Update]:
        return [max(self.rows[place].values(), key=lambda write: (write.stamp, write.dot)) for place in self.ids()]

    def new_id(self, index: int, now: int) -> Optional[Id]:
        """Returns the id of an item that is to get this index, or None if there is no room."""
        positions = [position for position, _ in self.ids()]
        by_clock = Fraction(now + self.skew)
        if not positions or (self.mutation == "a push goes by the clock alone" and index in (0, len(positions))):
            position = by_clock if index == len(positions) else -by_clock
        elif index == len(positions):
            position = max(by_clock, positions[-1] + 1)
        elif index == 0:
            position = min(-by_clock, positions[0] - 1)
        elif positions[index - 1] == positions[index]:
            return None
        else:
            position = (positions[index - 1] + positions[index]) / 2
        # The product's positions contain random bits. Here, a node avoids the positions that it has used before.
        while (position, self.node) in self.rows:
            inner = 0 < index < len(positions)
            position = (position + positions[index]) / 2 if inner else position + (1 if index == len(positions) else -1)
        return position, 0 if self.mutation == "an id lacks its node" else self.node

    def merge(self, update: Update) -> None:
        self.received.append(update)
        for place, dots in update.seen.items():
            siblings = self.rows.setdefault(place, {})
            if self.mutation != "a removal is forgotten until its write arrives":
                self.void |= dots
            for dot in list(siblings):
                if dot in dots or self.mutation == "a removal takes writes that it has not seen":
                    del siblings[dot]
        if update.written is not None and update.dot not in self.void:
            self.rows.setdefault(update.written, {})[update.dot] = update

    def seen(self, places: List[Id]) -> Dict[Id, FrozenSet[Dot]]:
        """An update has seen everything that its region has heard of a row."""
        return {place: frozenset({one.dot for one in self.received if one.written == place}.union(
            *(one.seen.get(place, ()) for one in self.received))) for place in places}


def command(region: Region, choices: random.Random, now: int) -> Tuple[Optional[Update], List[Optional[int]]]:
    """Returns a random update, and the items that a Python list has after that command."""
    items, places, dot = [write.item for write in region.shown()], region.ids(), (region.node, now)
    kind = choices.choice(["push", "push", "insert", "remove", "set", "trim"]) if items else "push"
    index, stamp = choices.randrange(max(1, len(items))), now + region.skew
    if kind in ("push", "insert"):
        index = choices.choice([0, len(items)]) if kind == "push" else index
        place = region.new_id(index, now)
        if place is None:
            return None, items
        return Update(dot, stamp, now, place, {}), items[:index] + [now] + items[index:]
    if kind == "set":
        return Update(dot, stamp, items[index], places[index], region.seen([places[index]])), items
    end = index + 1 if kind == "remove" else len(items)
    return Update(dot, stamp, None, None, region.seen(places[index:end])), items[:index] + items[end:]


def judge(region: Region, order: Set[Tuple[Optional[int], Optional[int]]]) -> Optional[str]:
    replaced = {dot for update in region.received for dots in update.seen.values() for dot in dots}
    expected = {update.item for update in region.received if update.written and update.dot not in replaced}
    items = [write.item for write in region.shown()]
    if set(items) != expected or len(items) != len(expected):
        return f"region {region.node} shows {items} instead of the items {sorted(map(str, expected))}"
    order.update(itertools.combinations(items, 2))
    swapped = [pair for pair in itertools.combinations(items, 2) if pair[::-1] in order]
    return f"the items {swapped[0]} have been seen in both orders" if swapped else None


def run_history(seed: int, mutation: str) -> Optional[str]:
    choices = random.Random(seed)
    regions = [Region(node, choices.choice([1, 20, 21]), mutation) for node in (1, 2, 3)]
    under_way: List[Tuple[Region, Update]] = []
    order: Set[Tuple[Optional[int], Optional[int]]] = set()
    for now in itertools.count(1):
        if now < 40 and (not under_way or choices.random() < 0.45):
            region = choices.choice(regions)
            update, expected = command(region, choices, now)
            if update is not None:
                region.merge(update)
                under_way += [(other, update) for other in regions if other is not region]
            if [write.item for write in region.shown()] != expected:
                return f"seed {seed}: a command leaves {[write.item for write in region.shown()]} instead of {expected}"
        elif under_way:
            region, update = under_way.pop(choices.randrange(len(under_way)))
            region.merge(update)
        else:
            break
        if wrong := judge(region, order):
            return f"seed {seed}: {wrong}"
    return None if regions[0].shown() == regions[1].shown() == regions[2].shown() else f"seed {seed}: regions differ"


class Waits(NamedTuple):
    """Clients are numbered in the order in which they began to wait."""
    pushes: int  # that are still to come
    faults: int  # likewise: a lost wake-up, a restart, or a pop by a client that has not waited
    items: int = 0
    changed: bool = False
    line: FrozenSet[int] = frozenset()  # at the coordinator
    asleep: FrozenSet[int] = frozenset()
    woken: FrozenSet[int] = frozenset()
    served: FrozenSet[int] = frozenset()


def duties(state: Waits, mutation: str) -> Iterator[Waits]:
    """Yields the steps that the protocol takes by itself."""
    looks = mutation != "a new wait does not look at the key"
    if state.changed:
        first = sorted(state.line, reverse=mutation == "the newest wait is woken first")[:state.items]
        yield state._replace(changed=False, line=state.line.difference(first), asleep=state.asleep.difference(first),
                             woken=state.woken.union(first))
    for client in state.woken:
        after = state._replace(woken=state.woken - {client})
        if state.items > 0:
            yield after._replace(items=state.items - 1, served=state.served | {client}, changed=True)
        else:
            yield after._replace(asleep=state.asleep | {client}, line=state.line | {client},
                                 changed=state.changed or looks)
    if mutation != "waits are not repeated":
        yield state._replace(line=state.asleep, changed=state.changed or (looks and bool(state.asleep)))


def events(state: Waits, mutation: str) -> Iterator[Waits]:
    if mutation == "followers keep no waits":  # After an election, only the newest wait reaches the coordinator.
        yield state._replace(line=frozenset(sorted(state.line)[-1:]))
    if state.pushes > 0:
        yield state._replace(pushes=state.pushes - 1, items=state.items + 1, changed=True)
    if state.faults > 0:
        after = state._replace(faults=state.faults - 1)
        yield after._replace(line=frozenset(), changed=False)
        yield after._replace(items=max(0, state.items - 1), changed=True)
        for client in state.woken:
            yield after._replace(woken=state.woken - {client}, asleep=state.asleep | {client})


def reachable(start: Waits, mutation: str, with_events: bool) -> Set[Waits]:
    states, open_states = {start}, [start]
    while open_states:
        state = open_states.pop()
        found = set(duties(state, mutation)).union(events(state, mutation) if with_events else ()) - states
        states |= found
        open_states += found
    return states


def check_waits(mutation: str) -> Optional[str]:
    clients = frozenset(range(3))
    for pushes, faults in itertools.product((1, 2, 3), (0, 2)):
        for state in reachable(Waits(pushes, faults, line=clients, asleep=clients), mutation, True):
            if all(later.items > 0 and later.served != clients for later in reachable(state, mutation, False)):
                return f"clients {sorted(clients - state.served)} wait for ever beside an item"
            if faults == 0 and not state.served and max(state.woken, default=0) > min(state.asleep, default=3):
                return f"a later client is woken before client {min(state.asleep)}"
    return None


class Hold(NamedTuple):
    """The clients began to wait before the first push. A rival's ordinary pop may come at any time."""
    pushes: int  # that are still to come
    asleep: int
    items: int = 0
    woken: int = 0
    reserved: int = 0  # This is the coordinator's count of the woken clients.
    returning: int = 0  # Their pops have found nothing, and their new waits are under way.


def is_held(state: Hold, mutation: str) -> bool:
    is_wake_up_due = state.asleep > 0 and mutation != "the hold begins only with the wake-up"
    return state.items > 0 and (is_wake_up_due or (state.reserved > 0 and mutation != "the hold ends with the wake-up"))


def hold_steps(state: Hold, mutation: str) -> Iterator[Hold]:
    if state.pushes > 0:
        yield state._replace(pushes=state.pushes - 1, items=state.items + 1)
    if state.asleep > 0:
        yield state._replace(asleep=state.asleep - 1, woken=state.woken + 1, reserved=state.reserved + 1)
    keeps = mutation != "a vain pop ends the hold"
    if state.returning > 0:
        yield state._replace(returning=state.returning - 1, asleep=state.asleep + 1,
                             reserved=max(0, state.reserved - keeps))
    if state.woken > 0:
        reserved = 0 if mutation == "the first woken pop ends the hold" else max(0, state.reserved - 1)
        if state.items > 0:
            yield state._replace(woken=state.woken - 1, items=state.items - 1, reserved=reserved)
        else:
            yield state._replace(woken=state.woken - 1, returning=state.returning + 1,
                                 reserved=state.reserved if keeps else reserved)
        yield state._replace(woken=state.woken - 1)  # The client's node dies.
    elif state.reserved > 0 and state.returning == 0 and mutation != "the hold has no timeout":
        yield state._replace(reserved=0)  # The model assumes that a living client pops before the timeout.


def check_hold(mutation: str) -> Optional[str]:
    states = [Hold(pushes, asleep) for pushes, asleep in itertools.product((1, 2, 3), repeat=2)]
    for state in states:
        following = set(hold_steps(state, mutation))
        if is_held(state, mutation):
            if not following:
                return "a pop is held back for ever"
        elif state.items > 0:
            if state.items <= state.asleep + state.woken + state.returning:
                return "a later pop takes the item of a waiting client"
            following.add(state._replace(items=state.items - 1))
        states += following.difference(states)
    return None


def run_batch(requests: Tuple[str, ...], blocked: int, pops: int, mutation: str) -> List[List[int]]:
    """Returns the lengths that each request of the batch reads. The letters of a request push and read. The batch
    begins with the vain pops of some of the blocked clients, and ends at the first request that has to wait."""
    items = 0
    answers: List[List[int]] = []
    for request in requests:
        before, seen = items, []
        for letter in request:
            if letter == "p":
                items += 1
                before = 0 if mutation == "a request's own push hides the earlier items" else before
            elif before > 0 and blocked > 0 and mutation != "a batch overlooks its own pushes":
                return answers
            else:
                seen.append(items)
        answers.append(seen)
        served = 0 if mutation == "a vain pop is not repeated" else min(items, pops)
        items, pops, blocked = items - served, pops - served, blocked - served
    return answers


def run_redis(requests: Tuple[str, ...], blocked: int) -> Iterator[List[int]]:
    items = 0
    for request in requests:
        yield [items + request[:at].count("p") for at, letter in enumerate(request) if letter == "r"]
        items += request.count("p")
        items, blocked = max(0, items - blocked), max(0, blocked - items)


def check_batches(mutation: str) -> Optional[str]:
    for requests in itertools.product(("p", "r", "pr", "rp", "ppr"), repeat=3):
        for pops, blocked in itertools.combinations_with_replacement(range(5), 2):
            answers = run_batch(requests, blocked, pops, mutation)
            if answers != list(run_redis(requests, blocked))[:len(answers)]:
                return f"the requests {requests} read {answers} beside {blocked} blocked clients"
            if pops == blocked and len(answers) < len(requests):
                return f"the requests {requests} need several batches, although all pops have arrived"
    return None


def check(mutation: str, runs: int) -> Optional[str]:
    if mutation not in DATA_MUTATIONS and (
            wrong := check_hold(mutation) or check_batches(mutation) or check_waits(mutation)):
        return wrong
    return next(filter(None, (run_history(seed, mutation) for seed in range(runs))), None)


def main() -> int:
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 300
    wrong = check("", runs)
    print("the rules:", wrong or "hold")
    missed = 0
    for mutation in DATA_MUTATIONS + WAIT_MUTATIONS + HOLD_MUTATIONS + BATCH_MUTATIONS:
        found = check(mutation, runs)
        print(f"{mutation}: {found or 'NOT NOTICED'}")
        missed += found is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())
