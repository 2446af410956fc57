"""Executable specification of how keys expire (EXPIRY.md).

expiry_region.py has the rules, expiry_oracle.py what they promise, and expiry_world.py what happens to regions.  This
file explores: all short sequences, random ones from seeds, and those with bugs put back (mutations), each of which must
be caught.

    python3 expiry_model.py                          short sequences, random runs, mutation table: about a minute
    python3 expiry_model.py --runs N [FIRST]         N random runs instead
    python3 expiry_model.py --mutations [WORDS]      the table with shortened counterexamples, or those with WORDS only
"""

from __future__ import annotations

import itertools
import random
import sys
import time as wall
from typing import Any, Optional

from data_model import BUGS
from expiry_oracle import Failure
from expiry_world import SKEW, Action, World

# Each write of a client is a command, its argument, and the seconds to live.
WRITES: dict[str, list[tuple[str, Any, Any]]] = {
    "string": [("set", 1, None), ("set", "x", None), ("set", 2, 4), ("set", "y", 9), ("set", 3, "keep"),
               ("set_nx", 4, 5), ("add", 1, None), ("delete", None, None)],
    "counter": [("add", 1, None), ("add", 5, None), ("add", -2, None), ("delete", None, None)],
    "set": [("sadd", "a", None), ("sadd", "b", None), ("srem", "a", None), ("delete", None, None)],
    "map": [("hset", ("a", 1), None), ("hset", ("b", 2), None), ("hdel", "a", None), ("hadd", ("a", 3), None),
            ("hset_nx", ("a", 4), None), ("delete", None, None)],
}
TIMERS = [("expire", None, 3), ("expire", None, 8), ("expire", None, 15), ("expire", None, None)]


class Explorer:
    """Random actions from a seed."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.world = World("ABC"[:self.rng.choice((2, 3, 3))], self.rng.choice(("k", "k", "kl")))
        theme = self.rng.choice(("string", "string", "counter", "counter", "set", "map", "all"))
        self.writes = WRITES.get(theme) or [w for some in WRITES.values() for w in some]
        self.days = self.rng.random() < .2
        self.steps: Optional[int] = None  # without those of the end

    def run(self) -> World:
        for _ in range(self.rng.randrange(6, 30)):
            for action in self.actions():
                self.world.step(action)
        self.steps = len(self.world.log)
        self.world.finish()
        return self.world

    def actions(self) -> list[Action]:
        """Mostly one, of any kind; now and then a few that belong together."""
        rng, w = self.rng, self.world
        i, k = rng.randrange(len(w.regions)), rng.choice(w.keys)
        j = rng.choice([j for j in range(len(w.regions)) if j != i])
        return [self.action(i, j, k)] if rng.random() < .8 else self.story(i, j, k)

    def story(self, i: int, j: int, k: str) -> list[Action]:
        """What random actions lead to too rarely.  -1 is the latest delta or marker."""
        rng = self.rng
        back = rng.choice(("clock", "takeover"))
        expire: Action = ("write", j, "expire", k, None, rng.choice((3, 8, 15, None)))
        news: list[Action] = [("mark", j), ("exchange", i, j), ("hear", i, -1)]
        if rng.random() < .3:
            del news[1]  # the marker overtakes the updates
        tick: Action = ("tick", rng.choice((2, 4, 8)))
        third = (3 - i - j) % len(self.world.regions)
        stories: list[list[Action]] = [
            [("read", i, k), (back, i, -SKEW), ("read", i, k)],
            [("session", 0, j, k), *news, (back, i, -SKEW), ("session", 0, i, k)],
            [("write", i, "expire", k, None, 3), ("exchange", j, i), ("tick", 3), *news, (back, j, -SKEW),
             ("remove", i, k), expire],  # prolonged just in time, by a clock that is behind
            [expire, tick, *news, ("remove", i, k)],
            [expire, tick, expire, tick, expire],
            [self.write(j, k), tick, ("read", j, k), self.write(i, k), ("write", i, *expire[2:]), ("exchange", j, i),
             ("read", j, k)],  # the key begins anew elsewhere
            [("exchange", j, i), ("lose", i), self.write(i, k), ("session", 0, i, k), ("session", 0, j, k)],
            [("exchange", j, i), ("exchange", j, third), expire, ("deliver", i, -1),
             rng.choice((self.write(i, k), ("write", i, *expire[2:])))],  # the value itself is under way
            [("write", i, "expire", k, None, 3), ("exchange", j, i), expire, tick, self.write(i, k),
             ("write", i, *expire[2:]), ("exchange", j, i), ("read", j, k)],  # written where the extension is unknown
            [("exchange", i, j), expire, self.write(i, k), ("exchange", j, i), tick, self.write(j, k)],
            [("exchange", i, j), expire, self.write(i, k), ("write", i, *expire[2:5], 3), ("exchange", j, i)],
            [("exchange", i, j), expire, self.write(i, k), self.write(i, k), tick, *news, ("remove", i, k)],
        ]
        if self.writes is WRITES["string"]:  # An EXPIRE or a removal overtakes the overwrite that it has seen.
            stories.append([("exchange", i, j), ("exchange", third, j), expire, self.write(third, k),
                            ("exchange", i, j), ("exchange", i, third),
                            rng.choice((("write", i, *expire[2:5], 15), ("remove", i, k))), ("deliver", j, -1)])
        if self.writes is WRITES["map"] or self.writes is WRITES["counter"]:
            stories += [self.story_of_anchor(i, j, k)] * 3
        if self.writes is WRITES["map"] or self.writes is WRITES["set"]:
            stories += [self.story_of_deleted_anchor(i, j, k)] * 3
            add, other_add = [("write", at, kind, k, arg, ttl) for at, (kind, arg, ttl) in zip((j, i), self.writes)]
            stories.append([add, ("exchange", i, j), expire, ("write", i, "delete", k, None, None), other_add])
        if self.days:
            stories.append([expire, ("day", j), ("remove", i, k), expire, ("read", i, k), *news, ("read", i, k)])
        return rng.choice(stories)

    def story_of_anchor(self, i: int, j: int, k: str) -> list[Action]:
        """Region j's total anchors a timer that ends a write of region i.  The next life writes that total."""
        rng, is_map = self.rng, self.writes is WRITES["map"]
        add: Action = ("write", j, "hadd", k, ("a", 3), None) if is_map else ("write", j, "add", k, 1, None)
        unseen: Action = ("write", i, "hset", k, ("b", 2), None) if is_map else self.write(i, k)
        others = [x for x in range(len(self.world.regions)) if x != j]
        asks: list[Action] = [a for x in others for a in (("exchange", x, j), ("exchange", j, x), ("ask", j, x))]
        ends: list[list[Action]] = [
            [], [("gather", j), *asks, ("collect", j)], [add, self.write(j, k)],
            [("write", i, "delete", k, None, None), unseen, ("exchange", j, i)],
            [("write", i, "expire", k, None, 8), ("write", j, "delete", k, None, None), add, ("exchange", j, i)]]
        return [add, ("exchange", i, j), ("write", j if is_map else rng.choice(others), "expire", k, None, 3), unseen,
                add, *[("exchange", j, x) for x in others], ("tick", 4), add, self.write(j, k), *rng.choice(ends)]

    def story_of_deleted_anchor(self, i: int, j: int, k: str) -> list[Action]:
        """Region j writes and deletes an expired anchor, while region i extends the TTL or writes."""
        add, unseen, delete = [("write", at, kind, k, arg, ttl) for at, (kind, arg, ttl) in zip((j, i, j), self.writes)]
        meanwhile = self.rng.choice((("write", i, "expire", k, None, 15), self.write(i, k)))
        return [add, ("exchange", i, j), ("write", j, "expire", k, None, 3), unseen, ("exchange", j, i),
                *self.rng.choice(([], [("exchange", i, j)])), meanwhile, ("tick", 4), add, delete,
                ("deliver", self.rng.randrange(len(self.world.regions)), -1)]

    def action(self, i: int, j: int, k: str) -> Action:
        rng, w, x = self.rng, self.world, self.rng.random()
        if x < .30:
            return self.write(i, k)
        if x < .52 and w.deltas:
            return ("deliver", i, *self.some_deltas())
        if x < .64:
            return "tick", rng.choice((1, 1, 2, 4, 8))
        if x < .74:
            return ("mark", i) if not w.markers or rng.random() < .4 else ("hear", i, rng.randrange(len(w.markers)))
        if x < .80:
            return "remove", i, k
        if x < .88:
            return ("read", i, k) if rng.random() < .5 else ("session", rng.randrange(2), i, k)
        if x < .92:
            return rng.choice(("clock", "takeover")), i, rng.randint(-SKEW, SKEW)
        if x < .95:
            return "exchange", i, j
        if x < .96 and self.days:
            return "day", i
        if x < .97:
            return rng.choice((("gather", i), ("ask", i, j), ("ask", i, j), ("collect", i)))
        return rng.choice((("cut", i, j), ("context", i, k)))

    def write(self, i: int, k: str) -> Action:
        contexts = self.world.contexts
        if contexts and self.rng.random() < .2:
            number = self.rng.randrange(len(contexts))
            return "write", i, "set_ctx", contexts[number][0], 7, self.rng.choice((None, 5)), number
        kind, arg, ttl = self.rng.choice(TIMERS if self.rng.random() < .3 else self.writes)
        return "write", i, kind, k, arg, ttl

    def some_deltas(self) -> list[int]:
        deltas = self.world.deltas
        first = self.rng.randrange(len(deltas))
        same = [n for n, (d, j) in enumerate(deltas) if d.key == deltas[first][0].key and j == deltas[first][1]]
        return sorted({first, *self.rng.sample(same, min(len(same), self.rng.choice((0, 0, 1, 2))))})


def attempt(seed: int) -> Optional[tuple[World, list[Action], str]]:
    """The violation that a seed leads to: where, with which actions, and what is wrong."""
    explorer = Explorer(seed)
    try:
        explorer.run()
    except Failure as failure:
        return explorer.world, explorer.world.log[:explorer.steps], str(failure)
    return None


def replay(names: str, keys: str, actions: list[Action]) -> Optional[str]:
    """What is wrong after these actions.  Some may make no sense without others that were left out."""
    world = World(names, keys)
    try:
        for action in actions:
            world.step(action)
        world.finish()
    except Failure as failure:
        return str(failure)
    except (IndexError, KeyError, ValueError):
        pass
    return None


def shortened(names: str, keys: str, actions: list[Action]) -> list[Action]:
    """Leaves out actions, one at a time, while the run still fails."""
    again = True
    while again:
        again = False
        for n in reversed(range(len(actions))):
            less = actions[:n] + actions[n + 1:]
            if replay(names, keys, less):
                actions, again = less, True
    return actions


def runs(count: int, first: int) -> None:
    begun, steps = wall.time(), 0
    for seed in range(first, first + count):
        explorer = Explorer(seed)
        try:
            steps += len(explorer.run().log)
        except Failure as failure:
            world, keys = explorer.world, explorer.world.keys
            actions = shortened(world.names, keys, world.log[:explorer.steps])
            sys.exit("VIOLATION in run %d: %s\n  %s\nshortened: %s\n  %s" % (
                seed, failure, "\n  ".join(map(str, world.log[:explorer.steps])),
                replay(world.names, keys, actions), "\n  ".join(map(str, actions))))
    print("  %d random runs, %d steps, no violation, %.1f s" % (count, steps, wall.time() - begun), flush=True)


# Two regions, one key.
SCOPE: list[Action] = [
    ("write", 0, "set", "k", 2, 4), ("write", 1, "add", "k", 1, None), ("write", 0, "expire", "k", None, 3),
    ("write", 1, "expire", "k", None, None), ("write", 1, "delete", "k", None, None),
    ("exchange", 0, 1), ("exchange", 1, 0), ("tick", 4),
]


def check_longer_ttl() -> None:
    """The region with the shorter of two TTLs overwrites the anchor of the longer one.  Random runs rarely get here."""
    actions: list[Action] = [
        ("write", 0, "hset", "k", ("a", 1), None), ("exchange", 1, 0), ("write", 0, "expire", "k", None, 15),
        ("write", 1, "hset", "k", ("a", 2), None), ("write", 1, "expire", "k", None, 3), ("tick", 8), ("mark", 1),
        ("exchange", 0, 1), ("hear", 0, -1), ("remove", 0, "k")]
    if wrong := replay("AB", "k", actions):
        sys.exit("VIOLATION: " + wrong)
    BUGS.add("a removal ends the longer TTL")
    if not replay("AB", "k", actions):
        sys.exit("the loss of the longer TTL went unnoticed")
    BUGS.discard("a removal ends the longer TTL")


def check_total_beside_sibling() -> None:
    """A counter's TTL passes beside a concurrent SET with a longer TTL.  The key must end with that SET."""
    def survives() -> bool:
        world = World("AB", "k")
        actions: list[Action] = [
            ("write", 1, "add", "k", 1, None), ("write", 1, "expire", "k", None, 3), ("write", 0, "set", "k", 2, 15),
            ("tick", 8), ("mark", 1), ("exchange", 0, 1), ("hear", 0, -1), ("remove", 0, "k")]
        for action in actions:
            world.step(action)
        return world.regions[0].at("k", 1000).holds("k")
    if survives():
        sys.exit("VIOLATION: a counter has outlived both of its TTLs")
    BUGS.add("a removal frees a total from its TTL")
    if not survives():
        sys.exit("the loss of the counter's TTL went unnoticed")
    BUGS.discard("a removal frees a total from its TTL")


def every(length: int) -> None:
    """Runs every sequence of so many actions."""
    begun, count = wall.time(), 0
    for actions in itertools.product(SCOPE, repeat=length):
        wrong = replay("AB", "k", list(actions))
        if wrong:
            sys.exit("VIOLATION: %s\n  %s" % (wrong, "\n  ".join(map(str, actions))))
        count += 1
    print("  all %d sequences of %d actions, no violation, %.1f s" % (count, length, wall.time() - begun), flush=True)


MUTATIONS = [
    # which deadline counts
    "EXPIRE applies to a SET at the same time", "a repeated deadline overrules PERSIST",
    "EXPIRE replaces no earlier one", "of concurrent deadlines the earlier stands",
    "EXPIRE sends the value again", "EXPIRE forgets how long the key has lived", "EXPIRE forgets a value under way",
    "EXPIRE forgets an overwritten value", "SET drops the deadline of a value under way",
    "SET leaves a counter's deadline while the clock has gaps", "a new counter gets the deadline of a value under way",
    "a counter's EXPIRE takes what is added to a concurrent SET",
    "an add repeats no deadline", "EXPIRE leaves out what was added to a string",
    "an exchange leaves the deadlines out",
    "a journal record outlives its value's deadline",
    # what time it is
    "stamps begin above the request ids that disks have lost",
    "expired by the local clock alone", "no stamp raised before the answer", "a session raises no stamp elsewhere",
    # writes after the deadline
    "INCR after the deadline adds to the old total", "a write removes what has expired",
    "SET NX removes what has expired", "INCR restarts an expired total", "a new life is not marked",
    "a new life's timer revives the old life", "a timer outlives a delete that it had not seen",
    "a concurrent timer leaves no record", "removal stops waiting after a day",
    "a new life's deadline brings back what expired", "a delete leaves what has expired",
    # anchors
    "without its anchor the later of two timers loses", "a new life overwrites an expired anchor",
    "a baseline keeps no anchor", "a baseline goes before its anchor's timer", "a delete passes kept anchors on",
    "a timer extends a superseded anchor",
    # removal
    "removal waits for no marker", "a marker counts before its updates are here", "a marker raises no stamp",
    "a removal takes the timer of an overwritten value", "removal deletes the key whole", "baselines stay",
]


def mutations(most: int, show: bool, words: str = "") -> int:
    """Puts each bug in and looks for a run that minds."""
    caught = 0
    for name in [m for m in MUTATIONS if words in m]:
        BUGS.add(name)
        found = next(((seed, hit) for seed in range(most) if (hit := attempt(seed))), None)
        if found is None:
            print("  %-52s NOT CAUGHT in %d runs" % (name, most), flush=True)
        else:
            caught += 1
            seed, (world, actions, _) = found
            actions = shortened(world.names, world.keys, actions)
            print("  %-52s run %-5d %2d actions" % (name, seed, len(actions)), flush=True)
            if show:
                print("     ", replay(world.names, world.keys, actions), *actions, sep="\n      ", flush=True)
        BUGS.discard(name)
    print("  %d of %d caught" % (caught, len(MUTATIONS)))
    return caught


if __name__ == "__main__":
    arguments = sys.argv[1:]
    check_longer_ttl()
    check_total_beside_sibling()
    if arguments[:1] == ["--runs"]:
        runs(int(arguments[1]), int(arguments[2]) if len(arguments) > 2 else 0)
    elif arguments[:1] == ["--mutations"]:
        mutations(6000, show=True, words=" ".join(arguments[1:]))
    else:
        every(4)
        runs(4000, 0)
        if mutations(4000, show=False) < len(MUTATIONS):
            sys.exit("a mutation went unnoticed")
