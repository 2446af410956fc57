"""How keys expire, as one region does it: the rules of EXPIRY.md on top of the data model's replica.

A `Region` is what W logs of a region have of one partition.  Its coordinator may change at any time; what survives is
the rows, the clock and the stamp."""

from __future__ import annotations

from itertools import takewhile
from typing import Any, Callable, Iterable, NamedTuple, Optional

from data_model import NOTHING, Delta, Part, Replica, bug, coalesce, later, unit

Dot = tuple[str, int]
Dots = frozenset[Dot]
Parts = dict[Any, Any]

NEVER = 1 << 40
IDS_AHEAD = 60  # request ids may name a time so far ahead
VALUES = "stef"  # rows that a read shows: string, total, element, field
ADDS = ("add", "hadd", "sadd", "hset")  # updates that may begin a key and give no deadline
OVERWRITES = ("set", "set_ctx", "delete")
RECORD_LIFE = 604_800_000  # of the journal record of a value that a concurrent timer has ended


class Said(tuple[Any, ...]):
    """What a live dot says, with the deadline under which it was said.  `renewed` is the time of a write that had found
    expired data.  `earlier` has (counter, sum, deadline) of each expired life that a total continues.  A
    `superseded` value stays only as an anchor."""

    until: int = NEVER
    superseded: bool = False
    renewed: int = 0
    earlier: tuple[tuple[int, int, int], ...] = ()


class Timer(NamedTuple):
    """What an EXPIRE or PERSIST says, under its own dot in the string row.  It is about what a read showed: a string
    (the siblings that it names, and what was added; a counter has no siblings), or else a set or map.  A timer that
    replaces others has their `since`: the stamp from which the key has lived on.  `seen` covers the totals or items
    that its writer had, and `anchor` is the row and dot of the oldest one.  A timer that `renews` belongs to a life
    that began after the key had expired."""

    tag: str
    since: int
    until: int
    string: bool
    names: Dots
    seen: Dots
    anchor: Optional[tuple[Any, Dot]]
    renews: bool


def said(payload: Any, until: int, **more: Any) -> Any:
    out = Said(payload)
    out.__dict__.update(getattr(payload, "__dict__", {}), until=until, **more)
    return out


def baseline(rid: Any, base: Any, actor: str) -> tuple[int, ...]:
    """The baseline of an actor, in the row of a total or of a field: counter, sum, and the anchors that it keeps."""
    return (base if rid[0] == "t" else dict(base or ()).get(actor)) or (0, 0)


def raised(rid: Any, base: Any, actor: str, observed: tuple[int, ...]) -> Any:
    return later(base, observed if rid[0] == "t" else frozenset([(actor, observed)]))


def changed(rid: Any, part: Any, change: Callable[[str, Any], Any]) -> Any:
    """The part after `change` has got each of its baselines, with the baseline's actor."""
    if not part.base:
        return part
    return part._replace(base=change(rid[2], part.base) if rid[0] == "t" else
                         frozenset((actor, change(actor, base)) for actor, base in part.base))


def own(payload: Any) -> int:
    """The deadline that a value itself has."""
    return getattr(payload, "until", NEVER)


def hlc(time: int, n: int) -> int:
    return time * 1000 + n % 1000


def merged(deltas: list[Any]) -> Any:
    """Deltas of one key that leave together."""
    out = deltas[0]
    for delta in deltas[1:]:
        out = coalesce(out, delta)
    return out


class Region(Replica):
    def __init__(self, name: str, skew: int) -> None:
        super().__init__(name, skew)
        self.stamp = 0  # the highest that W logs have
        self.offset = 0  # of the coordinator's clock, within the bound
        self.forgotten = 0  # request ids made up to this time may have been lost with disks
        self.markers: dict[str, tuple[int, Dots]] = {}  # of other regions: stamp and clock
        self.away: frozenset[str] = frozenset()  # regions without a marker for a day; only a mutation minds

    def clone(self) -> "Region":
        copy = Region.__new__(Region)
        copy.__dict__.update(self.__dict__)
        copy.rows = dict(self.rows)
        return copy

    # -- time
    def time(self, now: int) -> int:
        if bug("expired by the local clock alone"):
            return now + self.offset
        if bug("stamps begin above the request ids that disks have lost"):
            return max(self.stamp, now + self.offset, self.forgotten)
        return max(self.stamp, now + self.offset)

    def lose_disks(self, now: int, marked: int) -> None:
        """W disks are replaced, and everything is fetched from other regions.  Only these still know a stamp: the
        highest marker.  Which increments had been counted, nobody can tell of request ids up to some time ahead."""
        self.restart()
        self.stamp, self.forgotten = marked, now + IDS_AHEAD

    def raise_stamp(self, to: int) -> None:
        if not bug("no stamp raised before the answer"):
            self.stamp = max(self.stamp, to)

    # -- rows
    def live(self, rid: Any) -> dict[Dot, Any]:
        live: dict[Dot, Any] = self.row(rid).live
        return live

    def rows_of(self, k: str, tags: str = VALUES) -> list[Any]:
        return [rid for rid in self.rows if rid[1] == k and rid[0] in tags]

    def holds(self, k: str) -> bool:
        return any(self.live(rid) for rid in self.rows_of(k))

    def timers(self, k: str) -> dict[Dot, Timer]:
        return {d: v for d, v in self.live(("s", k)).items() if isinstance(v, Timer)}

    def siblings(self, k: str) -> dict[Dot, Any]:
        return {d: v for d, v in self.live(("s", k)).items() if not isinstance(v, Timer)}

    # -- deadlines
    def deadline(self, rid: Any, dot: Dot, payload: Any) -> int:
        """A total lasts at least as long as its earlier lives."""
        return max([self.expiry(rid, dot, payload)[0], *[until for *_, until in self.earlier(rid, dot, payload)]])

    def earlier(self, rid: Any, dot: Dot, payload: Any) -> list[tuple[int, int, int]]:
        """The earlier lives of a total that no baseline has removed, each with the deadline that counts."""
        removed = baseline(rid, self.row(rid).base, dot[0])[0]
        lives = [life for life in getattr(payload, "earlier", ()) if life[0] > removed]
        return [(n, total, self.expiry(rid, (dot[0], n), said((), until, renewed=until - 1))[0])
                for n, total, until in lives]

    def expiry(self, rid: Any, dot: Dot, payload: Any) -> tuple[int, bool]:
        """The deadline that timers give, or else the value's own; and whether only concurrent timers shorten it."""
        if rid[0] == "j":
            return NEVER if bug("a journal record outlives its value's deadline") else own(payload), False
        if rid[0] == "s":
            return self.deadline_of_sibling(rid[1], dot, payload), False
        given, concurrent = self.given_by_timers(rid, dot, payload)
        if given and rid[0] == "t":
            given += self.given_by_siblings(rid[1], payload, max(given))
        until = self.latest(given, own(payload))
        if getattr(payload, "superseded", False) and not bug("a timer extends a superseded anchor"):
            until = min(until, own(payload))
        return until, concurrent and until < own(payload)

    def about(self, rid: Any, payload: Any) -> list[Timer]:
        return [t for _, t in sorted(self.timers(rid[1]).items())
                if t.string == (rid[0] == "t") and self.lived_at(t.since, payload)]

    def given_by_timers(self, rid: Any, dot: Dot, payload: Any) -> tuple[list[int], bool]:
        """A timer reaches what it had seen, what it prolongs, and anything else as long as no concurrent update has
        deleted the key.  A timer also prolongs what another timer has shortened."""
        given, concurrent = self.reaching(rid, dot, payload, NEVER)
        if given and not bug("without its anchor the later of two timers loses"):
            given = self.reaching(rid, dot, payload, max(given))[0]
        return given, concurrent

    def reaching(self, rid: Any, dot: Dot, payload: Any, shortened_to: int) -> tuple[list[int], bool]:
        """The timers of a new life skip what had expired before them, unless a later timer revives it."""
        siblings = {d for d, v in self.siblings(rid[1]).items() if self.lived_at(v[1], payload)}
        given: list[int] = []
        reached: list[tuple[int, bool]] = []
        concurrent = True
        for t in sorted(self.about(rid, payload), key=lambda t: t.since):
            named = t.names & (self.siblings(rid[1]).keys() if dot in t.seen else siblings)
            if t.names and (not named or bug("EXPIRE leaves out what was added to a string")):
                continue
            renews = t.renews and not bug("a new life's timer revives the old life")
            if dot not in t.seen and t.until <= getattr(payload, "renewed", 0):
                continue
            known = dot in t.seen or t.until >= own(payload)
            same_key = t.names or self.holds_anchor(t) or bug("a timer outlives a delete that it had not seen")
            if known or same_key or t.until > shortened_to:
                reached.append((t.until, known))
                if not (given and renews and t.since >= hlc(max(given), 0)):
                    given = [until for until, _ in reached]
                    concurrent = not any(knew for _, knew in reached)
        return given, concurrent

    def first_dot(self, rid: Any, dot: Dot, payload: Any) -> Dot:
        """Of a total, the first increment that counts."""
        return (dot[0], max(payload[1], baseline(rid, self.row(rid).base, dot[0])[0] + 1)) if payload[0] == "t" else dot

    def anchor_values(self, timer: Timer) -> list[tuple[Any, Dot, Any]]:
        """The value that is the timer's anchor or includes it, if the key still holds that value."""
        rid, anchor = timer.anchor or (None, ("", 0))
        return [(rid, d, v) for d, v in self.live(rid).items() if self.first_dot(rid, d, v) <= anchor <= d]

    def baseline_keeps_anchor(self, timer: Timer) -> bool:
        rid, (actor, n) = timer.anchor or ("-", ("", 0))
        return n in baseline(rid, self.row(rid).base, actor)[2:]

    def holds_anchor(self, timer: Timer) -> bool:
        return bool(self.anchor_values(timer)) or self.baseline_keeps_anchor(timer)

    def deadline_of_sibling(self, k: str, dot: Dot, payload: Any) -> int:
        timers = self.timers(k).values()
        return self.latest([t.until for t in timers
                            if dot in t.names or bug("EXPIRE applies to a SET at the same time")], own(payload))

    def given_by_siblings(self, k: str, payload: Any, by_timers: int) -> list[int]:
        """Beside a sibling that no timer had seen, a total lasts as long as that sibling, but no longer than by
        itself."""
        timers = self.about(("t", k), payload)
        if bug("a counter's EXPIRE takes what is added to a concurrent SET") and not any(t.names for t in timers):
            return []
        named = frozenset().union(*[t.names for t in timers])
        return [min(own(v), own(payload)) for d, v in self.siblings(k).items()
                if d not in named and self.lived_at(v[1], payload) and v.renewed < by_timers]

    def lived_at(self, stamp: int, payload: Any) -> bool:
        """Whether a value had not expired by then.  What was given later is about another life of the key."""
        return stamp < hlc(own(payload), 0) or bug("a new life's deadline brings back what expired")

    def latest(self, given: list[int], otherwise: int) -> int:
        """Of deadlines given at the same time the latest stands; what a value repeats counts only without them."""
        if bug("a repeated deadline overrules PERSIST"):
            return min([*given, otherwise])
        if bug("of concurrent deadlines the earlier stands"):
            return min(given, default=otherwise)
        return max(given, default=otherwise)

    # -- what a command finds
    def at(self, k: str, time: int) -> "Region":
        """The region as every command finds it: without what has expired, and without timers.  An expired total
        counts as observed, so that the next add begins a new one."""
        view = self.clone()
        for rid in self.rows_of(k, VALUES + "j"):
            row = self.row(rid)
            live, base = {}, row.base
            for d, v in row.live.items():
                if isinstance(v, Timer):
                    continue
                until = self.deadline(rid, d, v)
                for n, total, _ in takewhile(lambda life: life[2] <= time, self.earlier(rid, d, v)):
                    base = raised(rid, base, d[0], (n, total))
                if until > time:
                    over = [life for life in getattr(v, "earlier", ()) if life[0] <= baseline(rid, base, d[0])[0]]
                    live[d] = said(v, until, earlier=tuple(over))
                elif v[0] == "t" and rid[0] in "tf":
                    base = raised(rid, base, d[0], (d[1], v[2]))
            ahead = row.live.keys() - live.keys() - self.clock  # A superseded anchor can overtake its own update.
            view.rows[rid] = row._replace(live=live, base=base, ctx=row.ctx | ahead)
        return view

    def expires(self, k: str, time: int) -> Optional[int]:
        """What TTL answers: the deadline of the sibling that a read shows, else the latest of what it shows.  A
        collection ends with its anchored timer, even if a clock that is ahead has already begun the next life."""
        view = self.at(k, time)
        shown = view.read(k)[1]
        for field in view.fields(k).values():  # A losing value that equals the winner does not extend the TTL.
            ranked = sorted((v[1], d) for d, v in field.live.items() if v[0] == "b")
            shown = shown - {d for _, d in ranked[:-1]}
        deadlines = {d: own(v) for rid in view.rows_of(k) for d, v in view.live(rid).items() if d in shown}
        of_sibling = [deadlines[d] for d in shown if d in self.siblings(k)]
        timers = [t for t in self.timers(k).values() if not t.string and view.read(k)[0] != "string"]
        last = max((t.until for t in timers), default=0)
        limit = last if last > time and any(t.until == last and self.holds_anchor(t) for t in timers) else NEVER
        return max((min(until, limit) for until in of_sibling or deadlines.values()), default=None)

    # -- writing
    def command(self, kind: str, k: str, arg: Any, time: int, until: int = NEVER, named: Any = None) -> Any:
        """Runs a write on what has not expired, and leaves what has expired in place.  Returns the delta, or None where
        the command does nothing.  The kinds set_nx and hset_nx write only what is absent."""
        view, dot, replaced = self.at(k, time), (self.actor, self.n + 1), NOTHING
        absent = not view.read(k)[1]
        kind, conditional = kind.removesuffix("_nx"), kind.endswith("_nx")
        if conditional and (view.live(("f", k, arg[0])) if kind == "hset" else not absent):
            return None
        if kind == "expire":
            if absent or until == self.expires(k, time) == NEVER:
                return None
            replaced = self.replaced(view, k, time)
            wanted = self.set_timer(view, k, time, until, replaced)
        elif kind == "add" and bug("INCR after the deadline adds to the old total"):
            wanted = self._add(dot, 0, k, arg, None)
        else:
            wanted = getattr(view, "_" + kind)(dot, hlc(time, self.n), k, arg, named)
        if wanted is None and not bug("a delete leaves what has expired"):
            wanted = self.delete_expired(view, kind, k, arg)
        if wanted is None:
            return None
        parts: Parts = {rid: part if rid[0] == "j" else self.under(part, until) for rid, part in wanted.items()}
        if kind == "set_ctx":
            self.leave_standing(parts, k, self.left_by_context(view, parts, k, time))
        if conditional and not bug("SET NX removes what has expired"):
            self.spare(view, parts, k, time)
        in_force = frozenset(d for d, t in self.timers(k).items() if t.until > time)
        if absent and kind in ADDS and in_force:
            parts["s", k] = Part({}, self.seen(("s", k)), None)
        if absent and kind == "add" and not bug("a new counter gets the deadline of a value under way"):
            replaced = frozenset(d for d in in_force if self.timers(k)[d].names)
        if ("h", k) not in parts:
            self.renew(view, parts, k, time)
        if bug("a write removes what has expired") and absent and (old := self.removal(k, time)):
            parts = merged([Delta(NOTHING, old, k), Delta(NOTHING, parts, k)]).parts
        ends = kind in OVERWRITES and not bug("SET leaves a counter's deadline while the clock has gaps")
        if kind != "expire" or not view.siblings(k):
            self.keep_timers(parts, k, replaced, ends=ends)
        if ("h", k) not in parts:
            self.keep_anchors(view, parts, k, time)
        elif not bug("a delete passes kept anchors on"):
            parts = {rid: changed(rid, part, lambda _, base: base[:2]) for rid, part in parts.items()}
        return self.commit(k, parts)

    def delete_expired(self, view: "Region", kind: str, k: str, item: Any) -> Any:
        """A delete removes expired values, too, because another region may have extended their TTL."""
        def is_stored(tag: str) -> bool:
            return any(not getattr(v, "superseded", False) for v in self.live((tag, k, item)).values())

        dot = (self.actor, self.n + 1)
        if kind == "delete" and self.expired(k, NEVER):
            return view._plain(dot, k, {})
        if kind == "srem" and not view.other(k, "set") and is_stored("e"):
            return {("e", k, item): Part({}, view.seen(("e", k, item)), None)}
        if kind == "hdel" and not view.other(k, "map") and is_stored("f"):
            return view._over_field(dot, k, item, {})
        return None

    def has_dependents(self, k: str, timer: Timer) -> bool:
        return any(self.lived_at(timer.since, v) and d not in timer.seen and v.renewed < timer.until < own(v)
                   for rid in self.rows_of(k, "t" if timer.string else "ef") for d, v in self.live(rid).items())

    def keep_anchors(self, view: "Region", parts: Parts, k: str, time: int) -> None:
        """An expired anchor stays, so that the values which depend on it stay expired."""
        for timer in self.timers(k).values():
            if timer.until > time or not timer.anchor or timer.anchor[0] not in parts:
                continue
            if self.has_dependents(k, timer) and self.holds_anchor(timer) and not view.anchor_values(timer) \
                    and not bug("a new life overwrites an expired anchor"):
                self.keep_anchor(parts, *timer.anchor)

    def keep_anchor(self, parts: Parts, rid: Any, anchor: Dot) -> None:
        """A member or sibling stays as superseded.  An increment goes, and the baseline keeps its counter."""
        def keeping(actor: str, base: Any) -> Any:
            return (*base[:2], *sorted({*base[2:], anchor[1]})) if actor == anchor[0] and anchor[1] <= base[0] else base

        value = self.live(rid).get(anchor, "t")
        if value[0] != "t":
            if anchor in parts[rid].seen and anchor not in parts[rid].live:
                parts[rid].live[anchor] = said(value, self.deadline(rid, anchor, value), superseded=True)
        elif not bug("a baseline keeps no anchor"):
            parts[rid] = changed(rid, parts[rid], keeping)

    def leave_expired(self, parts: Parts, rid: Any, time: int) -> None:
        """Makes the part of a field keep the field's expired values."""
        part, expired = parts[rid], {d for at, d in self.expired(rid[1], time) if at == rid}
        actors = {d[0] for d in expired if self.live(rid)[d][0] == "t"}
        base = {b for b in part.base or () if b[0] not in actors}
        base |= {b for b in self.row(rid).base or () if b[0] in actors}
        parts[rid] = Part({**dict.fromkeys(expired), **part.live}, part.seen, frozenset(base) or None)

    def oldest(self, values: list[tuple[Any, Dot, Any]]) -> tuple[Any, Dot]:
        """Chooses an anchor.  The values of this actor come last, because they may not have left the node."""
        firsts = [(self.first_dot(rid, d, v), v[1] if v[0] == "b" else 0, rid) for rid, d, v in values]
        age = min((d[0] == self.actor, d[1] if d[0] == self.actor else stamp, d, rid) for d, stamp, rid in firsts)
        return age[3], age[2]

    def under(self, part: Any, until: int, **more: Any) -> Any:
        """The part with its deadline on what it adds."""
        plain = [d for d, v in part.live.items() if v and not isinstance(v, Timer)]
        return part._replace(live={**part.live, **{d: said(part.live[d], until, **more) for d in plain}})

    def has_passed_timers(self, k: str, time: int) -> bool:
        return any(t.until <= time for t in self.timers(k).values())

    def spare(self, view: "Region", parts: Parts, k: str, time: int) -> None:
        """A conditional write keeps even the expired values that it would replace."""
        if ("h", k) in parts and (self.expired(k, time) or self.rows_of(k, "ef") or self.has_passed_timers(k, time)):
            for rid in [rid for rid in parts if rid[0] in "hef"]:
                del parts[rid]
        if any(not t.string and t.until <= time for t in self.timers(k).values()):
            for rid in [rid for rid in parts if rid[0] == "f"]:
                self.leave_expired(parts, rid, time)

    def renew(self, view: "Region", parts: Parts, k: str, time: int) -> None:
        """Makes a write leave expired values and passed timers in place, and marks what the write adds after them."""
        if ("s", k) in parts and parts["s", k].seen >= self.clock:
            passed = [d for d, t in self.timers(k).items() if t.until <= time]
            self.leave_standing(parts, k, [*passed, *(self.siblings(k).keys() - view.siblings(k).keys())])
        renewed = bool(self.expired(k, time, "st")) or self.has_passed_timers(k, time)
        for rid, part in [(rid, part) for rid, part in parts.items() if rid[0] != "j"]:
            if rid[0] == "t" and not part.live and part.base == view.row(rid).base:
                parts[rid] = part._replace(base=self.row(rid).base)
            for d, v in [(d, v) for d, v in part.live.items() if v and not isinstance(v, Timer)]:
                part.live[d] = said(v, own(v), renewed=time if renewed and not bug("a new life is not marked") else 0)
                if v[0] == "t" and not bug("INCR after the deadline adds to the old total"):
                    self.continue_total(view, parts, rid, d, time)

    def continue_total(self, view: "Region", parts: Parts, rid: Any, dot: Dot, time: int) -> None:
        """The first increment of a new life continues the expired total, and notes how much of it has expired."""
        total = parts[rid].live[dot]
        for d, old in [(d, v) for d, v in self.live(rid).items() if v[0] == "t" and d[0] == dot[0]]:
            end = min(own(old), self.deadline(rid, d, old))
            if d in view.live(rid):
                total = said(total, own(total), earlier=view.live(rid)[d].earlier)
            elif self.expiry(rid, d, said((), end, renewed=end - 1))[0] > time:
                parts["j", rid[1], d] = Part({dot: said(old, time + RECORD_LIFE, earlier=())}, NOTHING, None)
                continue
            elif self.expiry(rid, d, old)[1] and own(old) > time or bug("INCR restarts an expired total"):
                parts.update(self.record(rid, d, time))
                continue
            else:
                lives = [life for life in old.earlier if life[0] > baseline(rid, self.row(rid).base, d[0])[0]]
                total = said(("t", old[1], old[2] + total[2]), own(total), renewed=total.renewed,
                             earlier=(*lives, (d[1], old[2], end)))
            held = baseline(rid, self.row(rid).base, d[0])
            parts[rid] = Part({dot: total}, NOTHING, raised(rid, None, d[0], held) if held[0] else None)

    def record(self, rid: Any, dot: Dot, time: int) -> Parts:
        """The journal record of a value that only concurrent timers have ended."""
        value = self.live(rid)[dot]
        if not self.expiry(rid, dot, value)[1] or own(value) <= time or bug("a concurrent timer leaves no record"):
            return {}
        kept = said(value, min(own(value), time + RECORD_LIFE), earlier=())
        return {("j", rid[1], dot): Part({(self.actor, self.n + 1): kept}, NOTHING, None)}

    def commit(self, k: str, parts: Parts) -> Any:
        self.n += 1
        records = NOTHING.union(*[self.live(rid) for rid in self.rows_of(k, "j")])
        delta = Delta(frozenset([(self.actor, self.n)]), parts, k, records)
        self.apply(delta)
        return delta

    def leave_standing(self, parts: Parts, k: str, dots: Iterable[Dot]) -> None:
        part = parts["s", k]
        parts["s", k] = part._replace(live={**dict.fromkeys(dots), **part.live})

    def nameless(self, k: str, time: int) -> Dots:
        """Timers in force that are not about siblings."""
        return frozenset(d for d, t in self.timers(k).items() if not t.names and t.until > time)

    def left_by_context(self, view: "Region", parts: Parts, k: str, time: int) -> Dots:
        """The timers that a set with context leaves standing: those of a set or map, and those of a counter if the
        context has not named all of its increments."""
        counts = any(d[1] > (parts[rid].base or (0,))[0] for rid in view.rows_of(k, "t") for d in view.live(rid))
        return frozenset(d for d in self.nameless(k, time) if counts or not self.timers(k)[d].string)

    def keep_timers(self, parts: Parts, k: str, replaced: Dots = NOTHING, ends: bool = False) -> None:
        """Leaves timers standing while something that they apply to may be under way: one with names until all of them
        are void, one without while its row keeps a context.  A timer without names would also apply to later writes, so
        it does not outlast a write that `ends` the key's life."""
        if ("s", k) not in parts:
            return
        part = parts["s", k]
        void = part.seen - part.live.keys()
        for d, timer in self.timers(k).items():
            if timer.names:
                stands = not timer.names <= void and not bug("SET drops the deadline of a value under way")
            else:
                stands = d in part.live or bool(self.row(("s", k)).ctx) and not ends
            if stands and d not in replaced:
                part.live[d] = None
            elif not bug("EXPIRE replaces no earlier one"):
                part.live.pop(d, None)

    def replaced(self, view: "Region", k: str, time: int) -> Dots:
        """The timers in force of the type that a read shows.  EXPIRE of a counter leaves those alone that name siblings
        under way."""
        string, siblings = view.read(k)[0] == "string", view.siblings(k)
        return frozenset(d for d, t in self.timers(k).items() if t.until > time and t.string == string
                         and (siblings or t.names <= self.seen(("s", k))))

    def set_timer(self, view: "Region", k: str, time: int, until: int, replaced: Dots) -> Parts:
        """EXPIRE and PERSIST.  They take over the names of the replaced timers, and leave everything else standing."""
        before = [self.timers(k)[d] for d in replaced]
        names, since = frozenset(view.siblings(k)), [hlc(time, self.n)]
        if names and not bug("EXPIRE forgets a value under way"):
            names = names.union(*[t.names - self.clock for t in before])
        if names and not bug("EXPIRE forgets an overwritten value"):
            names = names.union(*[t.names & self.clock - self.siblings(k).keys() for t in before])
        if not bug("EXPIRE forgets how long the key has lived"):
            since += [t.since for t in before]
        timer = Timer("timer", min(since), until, view.read(k)[0] == "string", names,
                      *self.scope(view, k, time, before))
        stay = dict.fromkeys(self.nameless(k, time) - (NOTHING if bug("EXPIRE replaces no earlier one") else replaced))
        if bug("EXPIRE sends the value again"):
            stay = dict(self.siblings(k))
        # EXPIRE of a string voids only timers: a value that replaced another may still be under way.
        seen = replaced if names else self.seen(("s", k))
        return {("s", k): Part({(self.actor, self.n + 1): timer, **stay}, seen, None)}

    def scope(self, view: "Region", k: str, time: int, before: list[Timer]) -> tuple[Dots, Any, bool]:
        """What a new timer has seen, its anchor, and whether it belongs to a new life."""
        tag = {"string": "t", "set": "e", "map": "f"}[view.read(k)[0]]
        values = [(rid, d, v) for rid in view.rows_of(k, tag) for d, v in view.live(rid).items()]
        seen = frozenset((d[0], n) for _, d, _ in values for n in range(1, d[1] + 1)) if tag == "t" else self.clock
        anchor = None if view.siblings(k) else view.oldest(values)
        renews = all(t.renews for t in before) if before else self.has_passed_timers(k, time)
        ended = [self.given_by_timers(rid, d, self.live(rid)[d])[0] for rid, d, _ in values if tag == "t"]
        return seen, anchor, renews and not any(given and max(given) <= time for given in ended)

    # -- removing what has expired
    def expired(self, k: str, time: int, tags: str = VALUES) -> dict[Any, int]:
        """The deadlines of what is here and has expired, by row and dot."""
        values = [(rid, d, v) for rid in self.rows_of(k, tags) for d, v in self.live(rid).items()]
        deadlines = {(rid, d): self.deadline(rid, d, v) for rid, d, v in values if not isinstance(v, Timer)}
        return {at: until for at, until in deadlines.items() if until <= time}

    def may_remove(self, k: str, time: int, others: list[str]) -> bool:
        """Every other region has told all that it did before the deadline."""
        until = max(self.expired(k, time, VALUES + "j").values(), default=0)
        until = max([until, *[t.until for t in self.timers(k).values() if t.until <= time],
                     *[end for rid in self.rows_of(k, "tf") for d, v in self.live(rid).items()
                       for *_, end in self.earlier(rid, d, v) if end <= time]])
        if bug("removal stops waiting after a day"):
            others = [name for name in others if name not in self.away]
        return all(self.covers_marker(name, until) for name in others) or bug("removal waits for no marker")

    def covers_marker(self, name: str, stamp: int) -> bool:
        marker, clock = self.markers.get(name, (0, NOTHING))
        return marker >= stamp and bool(clock <= self.clock or bug("a marker counts before its updates are here"))

    def relies_on_expired(self, view: "Region", k: str, time: int) -> bool:
        """Whether a timer in force may reach a value only through a passed timer, or through an expired anchor."""
        timers = self.timers(k).values()
        return any(not t.names and time < t.until < NEVER and not view.anchor_values(t) and self.has_dependents(k, t)
                   and any(p.string == t.string and p.until <= time
                           and (t.since < hlc(p.until, 0) or self.holds_anchor(t)) for p in timers)
                   for t in timers)

    def has_total_beside_sibling(self, view: "Region", k: str, time: int) -> bool:
        """Whether a total whose timers have passed lasts as long as a sibling, and would last longer without them."""
        totals = [(rid, d, self.live(rid)[d]) for rid in view.rows_of(k, "t") for d in view.live(rid)]
        return any(max(self.given_by_timers(*total)[0], default=NEVER) <= time and self.deadline(*total) < own(total[2])
                   for total in totals)

    def removal(self, k: str, time: int) -> Optional[Parts]:
        """An ordinary delete of what has expired, of timers that apply to nothing, and of journal records."""
        view, expired = self.at(k, time), self.expired(k, time)
        if view.holds(k) and self.relies_on_expired(view, k, time) and not bug("a removal ends the longer TTL"):
            return None
        if self.has_total_beside_sibling(view, k, time) and not bug("a removal frees a total from its TTL"):
            return None
        if view.holds(k) and not bug("removal deletes the key whole"):
            parts = self.partial_removal(view, k, time)
        else:
            parts = view._plain((self.actor, self.n + 1), k, {})
            self.keep_timers(parts, k)
            if not expired and self.timers(k).keys() <= parts["s", k].live.keys():
                parts = {}
        for rid, d in expired:
            parts.update(self.record(rid, d, time))
        for rid, d in self.expired(k, time, "j"):
            parts[rid] = Part({}, parts.get(rid, Part({}, NOTHING, None)).seen | {d}, None)
        return parts or None

    def partial_removal(self, view: "Region", k: str, time: int) -> Parts:
        """Names nothing but expired dots and sums, and passed timers that are about nothing that may still arrive."""
        parts: Parts = {}
        for rid in self.rows_of(k):
            gone = {d for d, v in self.live(rid).items() if d not in view.live(rid) and v[0] not in ("t", "timer")}
            if rid[0] == "s":
                void = self.seen(rid) - view.live(rid).keys()
                gone |= {d for d, t in self.timers(k).items()
                         if (t.until <= time or t.names and bug("a removal takes the timer of an overwritten value"))
                         and (t.names <= void if t.names else not self.row(rid).ctx)}
            base = view.row(rid).base
            if rid[0] == "f" and base:
                base = base - (self.row(rid).base or NOTHING)
            if gone or view.row(rid).base != self.row(rid).base:
                parts[rid] = Part({}, frozenset(gone), base or None)
        return parts

    def bare(self, rid: Any) -> dict[str, Any]:
        anchors = any(t.anchor and t.anchor[0] == rid and self.baseline_keeps_anchor(t)
                      for t in self.timers(rid[1]).values()) and not bug("a baseline goes before its anchor's timer")
        return {} if anchors or bug("baselines stay") else super().bare(rid)  # type: ignore[no-any-return]

    # -- exchanges
    def take_all(self, sender: "Region") -> None:
        """An exchange of the whole partition."""
        for u in sorted({unit(rid) for rid in [*self.rows, *sender.rows]}):
            self.receive(u, sender)
        self.join_clock(sender.clock)

    def parts(self, u: Any, asked: Any) -> Parts:
        out: Parts = super().parts(u, asked)
        if bug("an exchange leaves the deadlines out"):
            return {rid: p._replace(live={d: v if isinstance(v, Timer) else tuple(v) for d, v in p.live.items()})
                    for rid, p in out.items()}
        return out
