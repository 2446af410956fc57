"""Executable specification of `dump` and `put_back` (docs/internals/backup.md), on the regions of the expiry model.

Each run tells the story of one key in three regions, whose updates arrive late and in any order: the key is written,
one region takes a backup, one region flushes the key, and clients go on incrementing it.  Meanwhile restores begin in
several regions, stop after any update, and begin again.  Some of their requests reach a deposed coordinator.  The judge
knows nothing of rows or baselines.  Each increment adds a power of 4, so the digits of a counter tell how often each
increment counts.

    python3 backup_model.py [RUNS]     random runs; then each rule is left out in turn, and some run must notice
"""

from __future__ import annotations

import random
import sys
from typing import Any, Iterator, NamedTuple, Optional

from data_model import BUGS, NOTHING, Part, bug, later
from expiry_region import NEVER, Region, Timer, hlc, own

KEY = "k"
FIELDS = ("a", "b")
MISSING, BENEATH, REPLACE = "missing", "beneath_increments", "replace"


class Value(NamedTuple):
    stamp: int  # 0 for a sum that includes increments
    value: Any
    until: int


class Register(NamedTuple):
    """A string or field: first what a read returns, then the losing siblings."""

    values: tuple[Value, ...]
    totals: dict[Any, Any]  # the context: the running totals that the numbers include


class Piece(NamedTuple):
    kind: str
    until: int
    items: dict[Any, Optional[Register]]  # a string has the one item None, and a member has no register
    has_own_times: bool = False


class Failure(Exception):
    pass


# -- the specification

def remainder_stamp(whole: Value) -> int:
    """A remainder loses against the whole sum, which another region may write together with baselines."""
    return whole.stamp + (1 if bug("a remainder wins over the whole sum") else -1)


class Backed(Region):
    has_floor = False  # The totals lie beneath a floor, so a baseline must not split them.

    def clone(self) -> "Backed":
        copy = super().clone()
        copy.__class__ = Backed
        return copy

    def cell(self, name: Any) -> tuple[dict[Any, Any], dict[Any, Any]]:
        """The siblings and the totals of the string (None) or of a field.  Requires a view without expired values."""
        live = self.context(KEY) if name is None else self.live(("f", KEY, name))
        return {d: v for d, v in live.items() if v[0] == "b"}, {d: v for d, v in live.items() if v[0] == "t"}

    def shown(self, name: Any) -> Any:
        return self.read(KEY)[2] if name is None else self.field(self.row(("f", KEY, name)))[1]

    def register(self, name: Any) -> Register:
        """Rule 10: at any later time, a read returns the first value that has not expired.  A number therefore has a
        step for each time at which increments expire before it.  Equal siblings count once: two restores wrote them."""
        siblings, totals = self.cell(name)
        ranked = [Value(v[1], v[2], own(v)) for _, v in sorted(siblings.items(), key=lambda one: (one[1][1], one[0]))]
        ends = sorted({own(v) for v in totals.values()})
        if ends and all(one.until < ends[-1] for one in ranked if isinstance(one.value, int)):
            ranked.insert(0, Value(1, 0, ends[-1]))
        values: list[Value] = []
        for one in reversed(ranked):
            hidden_until = max((value.until for value in values), default=0)
            is_sum = isinstance(one.value, int) and not (values and bug("a sibling lacks the increments"))
            steps = [end for end in ends if is_sum and hidden_until < end < one.until]
            for end in [*([] if bug("increments expire with the value") else steps), one.until]:
                added = [self.counted(name, d, v, None) for d, v in totals.items() if is_sum and own(v) >= end]
                stamp = 0 if added and not values else one.stamp
                step = Value(stamp, one.value + sum(added) if added else one.value, end)
                if step not in values:
                    values.append(step)
        if bug("siblings expire with the winner"):
            values = [one._replace(until=values[0].until) for one in values]
        return Register(tuple(values), totals)

    def dump(self, time: int) -> Optional[Piece]:
        view, until = self.at(KEY, time), self.expires(KEY, time)
        kind, shown, _ = view.read(KEY)
        if not shown:
            return None
        if kind == "set":
            return Piece(kind, until, dict.fromkeys(view.elements(KEY)))
        names = [None] if kind == "string" else view.fields(KEY)
        items = {x: view.register(x) for x in names}
        return Piece(kind, until, {**items}, any(one.until != until for r in items.values() for one in r.values))

    def stamped(self, register: Register, taken: int, time: int) -> list[Value]:
        """Rule 1: values keep their stamps, and a sum gets the time of the backup.  Expired values are left out."""
        out: list[Value] = []
        for one in reversed(register.values):
            stamp = hlc(time, self.n) if bug("values get fresh stamps") else one.stamp or hlc(taken, 0)
            out.insert(0, one._replace(stamp=max(stamp, out[0].stamp + 1) if out else stamp))
        return [one for one in out if one.until > time or bug("expired values are written without a deadline")]

    def next_value(self, name: Any, wanted: list[Value], totals: dict[Any, Any], mode: str) -> Optional[Value]:
        """Rules 2 to 4: the value that this update adds to a string or field, if any."""
        siblings, held = self.cell(name)
        there = {(v[1], v[2]) for v in siblings.values()}
        missing = [one for one in wanted if (one.stamp, one.value) not in there]
        remainders = {one for one in there if totals and one[0] == remainder_stamp(wanted[0])}
        foreign = there - {(one.stamp, one.value) for one in wanted} - remainders
        if not missing or foreign and not bug("a value is written beside a newer one"):
            return None
        included = sum(self.counted(name, d, v, None) - self.counted(name, d, v, self.named(d, v, totals))
                       for d, v in held.items())
        if there and included and not remainders and not bug("sums are written behind their original"):
            return None
        if missing[0] != wanted[0]:
            return None if bug("only the winner comes back") else missing[0]
        if not held:
            return missing[0]
        if mode != BENEATH or not isinstance(wanted[0].value, int):
            return None
        if bug("a counter that was incremented again is left alone"):
            return None
        intact = not siblings and included == wanted[0].value
        if intact and not bug("an intact counter is written"):
            return None
        if not self.has_floor or not included:
            return wanted[0]
        remainder = Value(remainder_stamp(wanted[0]), wanted[0].value - included, wanted[0].until)
        is_there = there == {(remainder.stamp, remainder.value)}
        return None if is_there or bug("a counter beneath a floor counts as intact") else remainder

    def baseline(self, name: Any, actor: str) -> Any:
        if name is None:
            return self.row(("t", KEY, actor)).base
        return dict(self.row(("f", KEY, name)).base or ()).get(actor)

    def counted(self, name: Any, dot: Any, total: Any, further: Any) -> int:
        """What counts of a total if it gets a further baseline."""
        base = later(self.baseline(name, dot[0]), further)
        return total[2] if base is None or base[0] < total[1] else total[2] - base[1]

    def named(self, dot: Any, total: Any, totals: dict[Any, Any]) -> Any:
        """The baseline that the backup's context gives to a total that this region holds."""
        for other, (_, start, amount) in totals.items():
            if other[0] != dot[0] or bug("no baselines for the backup's increments"):
                continue
            if other[1] >= dot[1] or bug("baselines cover later increments"):
                return dot[1], total[2]
            if start == total[1]:
                return other[1], amount
        return None

    def beneath(self, dot: Any, name: Any, value: Value, wanted: Value, totals: dict[Any, Any]) -> dict[Any, Any]:
        """Rule 5: the parts that add a value, supersede only remainders, and pass on every baseline."""
        siblings, held = self.cell(name)
        stay = [d for d, v in siblings.items() if not totals or v[1] != remainder_stamp(wanted)]
        live = {dot: ("b", value.stamp, value.value), **dict.fromkeys(stay)}
        if value != wanted:
            totals = {}
        rid = ("s", KEY) if name is None else ("f", KEY, name)
        actors = [r[2] for r in self.rows_of(KEY, "t")] if name is None else dict(self.row(rid).base or ())
        bases = {} if bug("held baselines stay behind") else {actor: self.baseline(name, actor) for actor in actors}
        for d, v in held.items():
            bases[d[0]] = later(bases.get(d[0]), self.named(d, v, totals))
        if name is not None:
            return {rid: Part(live, self.seen(rid), frozenset(b for b in bases.items() if b[1]) or None)}
        of_totals = {("t", KEY, actor): Part({}, NOTHING, base) for actor, base in bases.items()}
        return {rid: Part(live, self.seen(rid), None), **of_totals}

    def put_back(self, piece: Piece, taken: int, time: int, mode: str) -> Any:
        """Returns one update, or None if there is nothing to write."""
        view, dot, replace = self.at(KEY, time), (self.actor, self.n + 1), mode == REPLACE
        view.has_floor = self.has_floor
        kind, present, _ = view.read(KEY)
        wanted = {x: r and self.stamped(r, taken, time) for x, r in piece.items.items()}
        if not (piece.until > time if piece.kind == "set" else any(wanted.values())):
            return None
        if replace and content(self.dump(time), time) == content(piece, time):
            return None
        if present and kind != piece.kind and not replace:
            return None
        parts = view._plain(dot, KEY, {}) if replace else {}
        value = None
        for x, register in piece.items.items():
            if register is None:
                if replace or x not in view.elements(KEY):
                    parts["e", KEY, x] = Part({dot: ("e", x)}, view.seen(("e", KEY, x)), None)
            elif not wanted[x] or (value and piece.has_own_times):  # Here, an update has one deadline.
                continue
            elif replace:
                value, rid = wanted[x][0], ("s", KEY) if x is None else ("f", KEY, x)
                over = parts.get(rid, Part({}, view.seen(rid), None))
                parts[rid] = over._replace(live={dot: ("b", value.stamp, value.value)})
            elif found := view.next_value(x, wanted[x], register.totals, mode):
                value = found
                parts.update(view.beneath(dot, x, found, wanted[x][0], register.totals))
        if not parts:
            return None
        # Rule 6: a key that is there keeps its deadline.  A losing sibling of a string has a deadline of its own.
        begins = replace or not present
        has_own = piece.has_own_times or piece.kind == "string" and (begins or bool(view.cell(None)[0]))
        until = value.until if has_own else piece.until if begins else self.expires(KEY, time)
        if bug("the deadline is not restored") or until <= time:
            until = NEVER
        if begins and not has_own and until != NEVER:
            string = parts.get(("s", KEY), Part({}, NOTHING, None))
            anchor = next((rid for rid, part in parts.items() if rid[0] in "ef" and part.live), None)
            timer = Timer("timer", hlc(time, self.n), until, False, NOTHING, self.clock | {dot}, (anchor, dot),
                          self.has_passed_timers(KEY, time))
            parts["s", KEY] = string._replace(live={dot: timer})
        if piece.kind == "string" and not replace:
            self.leave_standing(parts, KEY, self.left_by_context(view, parts, KEY, time))
        return self.command("delete" if replace else "hset", KEY, Given(parts), time, until)

    # Region.command() gives a deadline to the parts that put_back() has made.
    def _delete(self, dot: Any, stamp: int, k: str, arg: Any, named: Any) -> Any:
        return arg if isinstance(arg, Given) else super()._delete(dot, stamp, k, arg, named)

    def _hset(self, dot: Any, stamp: int, k: str, arg: Any, named: Any) -> Any:
        return arg if isinstance(arg, Given) else super()._hset(dot, stamp, k, arg, named)


class Given(dict[Any, Any]):
    """The parts of an update that is already made."""


# -- the judge

def content(piece: Optional[Piece], time: int) -> Any:
    """What clients can read of a key at that time, if nobody writes to it."""
    if piece is None:
        return None
    if piece.kind == "string":
        return [(one.value, one.until) for one in piece.items[None].values if one.until > time] or None
    if piece.kind == "set":
        return (piece.until, piece.items) if piece.until > time else None
    fields = {x: [(one.value, one.until) for one in r.values if one.until > time] for x, r in piece.items.items()}
    return {x: values for x, values in fields.items() if values} or None


def reads(region: Backed, time: int) -> Any:
    view = region.at(KEY, time)
    return {name: view.shown(name) for name in (None, *FIELDS) if any(view.cell(name))}


class Story:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.regions = [Backed(name, 0) for name in "ABC"]
        self.now = 10
        self.deltas: list[Any] = []
        self.increments: dict[Any, tuple[Any, int]] = {}  # by dot: the field, or None, and the amount
        self.piece: Optional[Piece] = None
        self.taken, self.token = 0, NOTHING

    def write(self, region: Backed, kind: str, arg: Any = None, until: Optional[int] = None) -> Any:
        self.now += 1
        if until is None:
            until = NEVER if kind == "set" else region.expires(KEY, self.now) or NEVER
        return self.note(region.command(kind, KEY, arg, self.now, until))

    def note(self, delta: Any) -> Any:
        if delta is not None:
            self.deltas.append(delta)
        return delta

    def increment(self, names: Any) -> None:
        region, name, amount = self.random.choice(self.regions), self.random.choice(names), 4 ** len(self.increments)
        if self.random.random() < 0.1:
            region.restart()
        delta = self.write(region, "add", amount) if name is None else self.write(region, "hadd", (name, amount))
        self.increments[min(delta.dots)] = name, amount

    def ready(self, region: Backed) -> Iterator[Any]:
        """An increment is merged only after the earlier increments of its actor."""
        blocked = set()
        for delta in self.deltas:
            dot = min(delta.dots)
            if dot not in region.clock:
                if region.ready(delta) and not (dot in self.increments and dot[0] in blocked):
                    yield delta
                if dot in self.increments:
                    blocked.add(dot[0])

    def deliver(self) -> None:
        region = self.random.choice(self.regions)
        if waiting := list(self.ready(region)):
            region.apply(self.random.choice(waiting))

    def heal(self) -> None:
        for region in self.regions:
            for delta in self.deltas:
                region.apply(delta)

    def back_up(self) -> None:
        region = self.random.choice(self.regions)
        self.now += 1
        self.piece, self.taken, self.token = region.dump(self.now), self.now, region.clock

    def restore_step(self, region: Backed, mode: str = BENEATH) -> bool:
        """One update of a restore.  A collection comes in any pieces.  Rule 7: the region has what the token names."""
        if self.piece is None or not (self.token <= region.clock or bug("a restore does not wait for the token")):
            return False
        self.now += 1
        names = list(self.piece.items)
        if mode != REPLACE:
            names = self.random.sample(names, self.random.randint(1, len(names)))
        piece = self.piece._replace(items={x: self.piece.items[x] for x in names})
        return self.note(region.put_back(piece, self.taken, self.now, mode)) is not None

    def restore_at_deposed(self, deposed: Backed) -> None:
        """Rule 7: a piece with a context carries a verdict, so the late update of a deposed coordinator is void."""
        if self.piece is None or not any(register and register.totals for register in self.piece.items.values()):
            return
        self.now += 1
        update = deposed.put_back(self.piece, self.taken, self.now, BENEATH)
        if bug("a deposed coordinator's sum takes effect"):
            self.note(update)

    def restore(self, region: Backed, mode: str = BENEATH) -> None:
        for _ in range(10):
            self.now += 1
            if self.piece is None or self.note(region.put_back(self.piece, self.taken, self.now, mode)) is None:
                return
        raise Failure("a repeated restore never stops writing")

    def counter(self, region: Backed, name: Any) -> int:
        view = region.at(KEY, self.now)
        return view.shown(name) if any(view.cell(name)) else 0

    def expect(self, wanted: Any, why: str) -> None:
        for region in self.regions:
            if (found := content(region.dump(self.now), self.now)) != wanted:
                raise Failure("{}: {} has {}, expected {}".format(why, region.node, found, wanted))

    def counters(self) -> None:
        """Every counter ends as the backup plus the increments that neither the backup nor the flush had seen."""
        names = self.random.choice([(None,), FIELDS])
        base = self.random.choice([0, 4 ** 60])
        if base:
            self.write(self.regions[0], *(("set", base) if names == (None,) else ("hset", (names[0], base))))
            self.heal()

        def some(steps: int, restores: float) -> None:
            for _ in range(steps):
                dice = self.random.random()
                if dice < restores:
                    self.restore_step(self.random.choice(self.regions))
                elif dice < restores + 0.25:
                    self.increment(names)
                else:
                    self.deliver()
                for region in self.regions:
                    if any(self.counter(region, name) & int("2" * 62, 4) for name in names):
                        raise Failure("an increment counts twice in " + region.node)

        some(self.random.randint(0, 6), 0)
        deposed = Backed("D", 0)  # It has what one region has now, and hears of nothing later.
        knows = self.random.choice(self.regions).clock
        for delta in self.deltas:
            if delta.dots <= knows:
                deposed.apply(delta)
        some(self.random.randint(2, 6), 0)
        self.back_up()
        some(self.random.randint(0, 6), 0)
        flusher, flushed = self.random.choice(self.regions), NOTHING
        written = len(self.deltas)
        if self.random.random() < 0.15:
            self.heal()
            self.restore(flusher)
            if len(self.deltas) != written:
                raise Failure("a restore wrote to a key that was never deleted")
        else:
            flushed = flusher.clock
            self.write(flusher, "delete")
        for region in self.regions:
            region.has_floor = self.random.random() < 0.5
        self.restore_at_deposed(deposed)
        some(self.random.randint(0, 25), 0.25)
        self.heal()
        for region in self.random.sample(self.regions, self.random.randint(1, 2)):
            self.restore(region)
        self.heal()
        for name in names:
            wanted = (base if name == names[0] else 0) + sum(
                amount for dot, (of, amount) in self.increments.items()
                if of == name and (dot in self.token or dot not in flushed))
            if any(self.counter(region, name) != wanted for region in self.regions):
                raise Failure("a counter is not the backup plus the increments that the flush had not seen")

    def scribble(self, kinds: list[str]) -> None:
        for number in range(self.random.randint(1, 7)):
            region, kind = self.random.choice(self.regions), self.random.choice(kinds)
            until = self.random.choice([NEVER, self.now + self.random.randint(15, 80)])
            text, name = self.random.choice(["v%d" % self.now, 100 * self.now]), self.random.choice(FIELDS)
            if kind in ("set", "expire"):
                self.write(region, kind, text, until)
            elif kind in ("add", "hadd"):
                if delta := self.write(region, kind, 1 if kind == "add" else (name, 1)):
                    self.increments[min(delta.dots)] = None, 1
            else:
                self.write(region, kind, (name, text) if kind == "hset" else name)
            if number % 3 == 2:
                self.deliver()
        self.heal()

    def contents(self) -> None:
        """Siblings, members, fields and deadlines come back, and newer writes stay in front."""
        self.scribble(self.random.choice([["set", "set", "add"], ["hset", "hadd"], ["sadd"]]) + ["expire"])
        self.back_up()
        original = self.regions[0].clone()
        self.now += self.random.choice([0, 0, 40])
        ending = self.random.choice(["flush", "flush", "newer", "replace"])
        first, second, third = self.random.sample(self.regions, 3)
        if ending == "replace":
            self.scribble(["set", "add", "hset", "hadd", "sadd", "expire", "delete"])
            replaced = content(self.piece, self.now + 2) is not None
            for region in (first, second):
                self.restore_step(region, REPLACE)
            self.heal()
            self.restore(first, MISSING)
            self.heal()
            return self.expect(content(self.piece, self.now), "after --replace") if replaced else None
        self.write(first, "delete")
        self.heal()
        if ending == "newer":
            self.write(third, "set", "newer")
            self.restore(third)
            self.restore(first)
            if content(third.dump(self.now), self.now) != [("newer", NEVER)]:
                raise Failure("a restore changed a string that was written after the flush")
            self.heal()
            if any(region.at(KEY, self.now).read(KEY)[2] != "newer" for region in self.regions):
                raise Failure("an old value hides a newer one")
            return None
        for _ in range(self.random.randint(0, 8)):
            self.restore_step(self.random.choice(self.regions))
            self.deliver()
        self.restore(second)
        self.heal()
        for _ in range(4):
            self.expect(content(self.piece, self.now), "after a restore")
            if reads(second, self.now) != reads(original, self.now):
                raise Failure("a restored key reads otherwise than the original")
            self.now += 20
        return None


MUTATIONS = [
    "no baselines for the backup's increments", "baselines cover later increments", "held baselines stay behind",
    "a restore does not wait for the token", "a counter that was incremented again is left alone",
    "an intact counter is written", "values get fresh stamps", "only the winner comes back",
    "a value is written beside a newer one", "the deadline is not restored",
    "expired values are written without a deadline", "a counter beneath a floor counts as intact",
    "a remainder wins over the whole sum", "a deposed coordinator's sum takes effect",
    "a sibling lacks the increments", "increments expire with the value", "siblings expire with the winner",
    "sums are written behind their original",
]


def first_failure(runs: int) -> Optional[str]:
    for seed in range(runs):
        try:
            story = Story(seed)
            story.counters() if seed % 2 else story.contents()
        except Failure as failure:
            return "run {}: {}".format(seed, failure)
    return None


def main(runs: int) -> None:
    if failure := first_failure(runs):
        sys.exit("VIOLATION in " + failure)
    print("{} runs, no violation".format(runs))
    for name in MUTATIONS:
        BUGS.add(name)
        failure = first_failure(2000)
        BUGS.discard(name)
        print("  {:52} {}".format(name, failure and failure[:100]))
        if not failure:
            sys.exit("a mutation went unnoticed")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 1000)
