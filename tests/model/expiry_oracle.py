"""What must be seen of keys that expire, judged from definitions (EXPIRY.md).

The oracle keeps every update with what its region knew, and shares no code with the merge.  What a region knows is a
set of updates; an update's `kills` are those that it ended.  Everything else follows."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Any, Callable, Optional

from data_model import bug

Dot = tuple[str, int]
Dots = frozenset[Dot]
NONE: Dots = frozenset()
NEVER = 1 << 40
RECORD_LIFE = 604_800_000
SETS = ("set", "set_ctx")
ADDS = ("add", "hadd")  # INCR, HINCRBY
VALUES = (*SETS, *ADDS, "sadd", "hset")


class Failure(Exception):
    """A promise is broken."""


@dataclass(frozen=True)
class Op:
    """One update.

    string     of an EXPIRE or PERSIST: whether it is about a string or counter, not a set or map
    names      of an EXPIRE or PERSIST: the siblings that it is about
    since      of an EXPIRE or PERSIST: when the first was given of those that replaced each other
    stamp      of an EXPIRE or PERSIST: the stamp of that first one
    known      the updates that its region had
    seen       all that its region had heard of, directly or not, if this speaks of the key's string or timers
    shown, ttl what a read showed just before, and its deadline
    deadlines  what was there, each with its deadline
    hidden     what it overwrote unseen, likewise
    spares     it depends on what it has found, like SET NX
    renewed    its time, if it has found expired values or timers
    earlier    of an add: the last add and the deadline of each expired life of its total
    saw        of an EXPIRE or PERSIST: the totals or items that its region had
    anchor     of an EXPIRE or PERSIST: the oldest of them
    keeps      the adds among its `kills` that go on counting as anchors
    supersedes the members and siblings that it replaces but keeps as anchors, each with its deadline
    renews     of an EXPIRE or PERSIST: it belongs to a life that began after the key had expired"""

    dot: Dot
    region: str
    kind: str
    key: str
    arg: Any
    stamp: int
    until: int
    time: int
    kills: Dots = NONE
    string: bool = False
    names: Dots = NONE
    since: int = NEVER
    known: Dots = NONE
    seen: Dots = NONE
    shown: Dots = NONE
    ttl: int = NEVER
    hidden: dict[Dot, int] = field(default_factory=dict)
    deadlines: dict[Dot, int] = field(default_factory=dict)
    spares: bool = False
    renewed: int = 0
    earlier: tuple[tuple[Dot, int], ...] = ()
    saw: Dots = NONE
    anchor: Optional[Dot] = None
    keeps: Dots = NONE
    supersedes: dict[Dot, int] = field(default_factory=dict)
    renews: bool = False


class Standing(frozenset[Dot]):
    """The updates that no other has ended.  `anchors` also has the adds that all of their enders keep as anchors.
    `superseded` has the latest possible deadline of each value that stands only as an anchor."""

    anchors: Dots = NONE
    superseded: dict[Dot, int]


@dataclass
class State:
    """What a region's updates say of one key: all that it has heard of, what stands, what has not expired."""

    time: int
    past: Dots
    live: Standing
    deadlines: dict[Dot, int]
    fresh: Dots
    missing: Dots  # what others had seen of the key, and has not arrived
    kind: str
    shown: Dots
    value: Any


class Oracle:
    def __init__(self) -> None:
        self.ops: dict[Dot, Op] = {}

    def of(self, dots: Dots, *kinds: str) -> Dots:
        return frozenset(d for d in dots if self.ops[d].kind in kinds)

    # -- definitions
    def state(self, known: Dots, k: str, time: int) -> State:
        mine = frozenset(d for d in known if self.ops[d].key == k)
        dead = NONE.union(*[self.ops[d].kills for d in mine])
        last = {self.total(d): d for d in sorted(self.of(mine, *ADDS))}
        adds = frozenset(d for d, op in self.ops.items()
                         if op.kind in ADDS and op.key == k and d <= last.get(self.total(d), ("", 0)))
        superseded = dict(sorted((kept for d in mine for kept in self.ops[d].supersedes.items()), reverse=True))
        live = Standing(self.of(mine.union(adds, superseded), "expire", *VALUES) - dead)
        live.superseded = superseded
        live.anchors = live | dead.difference(*[self.ops[d].kills - self.ops[d].keeps for d in mine])
        past = mine | adds | dead | live
        deadlines = {d: self.deadline(live, d, last) for d in self.of(live, *VALUES)}
        fresh = frozenset(d for d, until in deadlines.items() if until > time)
        missing = NONE.union(*[self.ops[d].seen for d in mine]) - known
        return State(time, past, live, deadlines, fresh, missing, *self.read(fresh))

    def held(self, live: Standing, d: Dot) -> Op:
        """A superseded value has the deadline that it was superseded with."""
        return replace(self.ops[d], until=live.superseded[d]) if d in live.superseded else self.ops[d]

    def total(self, d: Dot) -> tuple[str, str]:
        """An actor's adds to a key or field are one running total: the last one brings those before it."""
        op = self.ops[d]
        return d[0], op.arg[0] if op.kind == "hadd" else ""

    def deadline(self, live: Standing, d: Dot, last: dict[tuple[str, str], Dot]) -> int:
        """A sibling goes by the timers that had seen it.  An add goes by the last add of its total in the same life,
        and lasts at least as long as the adds of earlier lives."""
        op = self.ops[d]
        if op.kind in SETS:
            return self.latest([self.ops[e].until for e in self.of(live, "expire")
                                if d in self.ops[e].names or bug("EXPIRE applies to a SET at the same time")], op.until)
        if op.kind not in ADDS:
            return self.expiry(live, self.held(live, d))[0]
        final, until = self.ops[last[self.total(d)]], 0
        for end, own in [life for life in final.earlier if life[0] in live]:
            until = max(until, self.expiry(live, replace(self.ops[end], until=own, renewed=own - 1))[0])
            if d <= end:
                return until
        return max(until, self.expiry(live, final)[0])

    def timers_about(self, live: Standing, op: Op) -> list[Op]:
        timers = [self.ops[e] for e in self.of(live, "expire")]
        return [e for e in timers if e.string == (op.kind == "add") and self.lived_at(e.since, op.until)]

    def givers(self, live: Standing, op: Op) -> list[Op]:
        """The timers that give an add, element or field its deadline.  Of concurrent timers the latest counts."""
        givers = self.reaching(live, op, NEVER)
        if givers and not bug("without its anchor the later of two timers loses"):
            return self.reaching(live, op, max(e.until for e in givers))
        return givers

    def reaching(self, live: Standing, op: Op, shortened_to: int) -> list[Op]:
        string = frozenset(s for s in self.of(live, *SETS) if self.lived_at(self.ops[s].time, op.until))
        out: list[Op] = []
        reached: list[Op] = []
        for e in sorted(self.timers_about(live, op), key=lambda e: (e.since, e.stamp, e.dot)):
            ended_before = out and e.renews and e.since >= max(g.until for g in out)
            same_key = e.names or e.anchor in live.anchors or bug("a timer outlives a delete that it had not seen")
            prolongs = e.until >= op.until or e.until > shortened_to
            reaches = op.dot in e.saw or e.until > op.renewed and (prolongs or same_key)
            named = e.names & (live if op.dot in e.saw else string)
            if reaches and (not e.names or named and not bug("EXPIRE leaves out what was added to a string")):
                reached.append(e)
                if not ended_before or bug("a new life's timer revives the old life"):
                    out = list(reached)
        return out

    def expiry(self, live: Standing, op: Op) -> tuple[int, bool]:
        """The deadline, and whether it is early only because of timers that had not seen the value.  What was added
        to a string lasts as long as the siblings that no timer had seen."""
        givers = self.givers(live, op)
        given, concurrent = [e.until for e in givers], self.reaching(live, op, NEVER)
        if givers and op.kind == "add":
            unseen = self.of(live, *SETS).difference(*[e.names for e in self.timers_about(live, op)])
            given += [min(s.until, op.until) for s in map(self.ops.__getitem__, unseen)
                      if self.lived_at(s.time, op.until) and s.renewed < max(e.until for e in givers)]
        until = self.latest(given, op.until)
        if op.dot in live.superseded and not bug("a timer extends a superseded anchor"):
            until = min(until, op.until)
        return until, until < op.until and not any(op.dot in e.saw for e in concurrent)

    def ended_unseen(self, s: State, dots: Dots, time: int) -> dict[Dot, int]:
        """Those of the expired values that need a journal record, each with the deadline of its record."""
        values = [self.held(s.live, d) for d in self.last_adds(self.of(s.live, *ADDS, "sadd", "hset")) & dots]
        return {op.dot: min(op.until, time + RECORD_LIFE) for op in values
                if self.expiry(s.live, op)[1] and op.until > time and not bug("a concurrent timer leaves no record")}

    def lived_at(self, time: int, own: int) -> bool:
        return time < own or bug("a new life's deadline brings back what expired")

    def latest(self, given: list[int], own: int) -> int:
        if bug("a repeated deadline overrules PERSIST"):
            return min([own, *given])
        return (min if bug("of concurrent deadlines the earlier stands") else max)(given, default=own)

    def own(self, d: Dot, live: Dots) -> int:
        """The deadline under which a value was made; of adds, the last of their total."""
        if self.ops[d].kind in ADDS:
            last = self.ops[max(e for e in self.of(live, *ADDS) if self.total(e) == self.total(d))]
            return next((until for end, until in last.earlier if d <= end), last.until)
        return self.ops[d].until

    def read(self, fresh: Dots) -> tuple[str, Dots, Any]:
        """(type, updates that a plain read shows, value)"""
        string, elements, fields = self.of(fresh, *SETS, "add"), self.of(fresh, "sadd"), self.of(fresh, "hset", "hadd")
        if string:
            return "string", *self.top(string, lambda d: self.ops[d].arg)
        if elements or not fields:
            return "set", elements, frozenset(self.ops[d].arg for d in elements)
        names = {self.ops[d].arg[0] for d in fields}
        tops = {x: self.top(frozenset(d for d in fields if self.ops[d].arg[0] == x), lambda d: self.ops[d].arg[1])
                for x in names}
        return "map", NONE.union(*[dots for dots, _ in tops.values()]), frozenset((x, v) for x, (_, v) in tops.items())

    def top(self, dots: Dots, value: Callable[[Dot], Any]) -> tuple[Dots, Any]:
        """The sibling shown; if that is a number, or there is none, with what was added."""
        adds = self.of(dots, *ADDS)
        top = max(dots - adds, key=lambda d: (self.ops[d].stamp, d), default=None)
        if top and not isinstance(value(top), int):
            return frozenset([top]), value(top)
        shown = adds | ({top} if top else NONE)
        return shown, sum(value(d) for d in shown)

    def expires(self, s: State) -> Optional[int]:
        """What TTL answers."""
        top = self.of(s.shown, *SETS)
        timers = [e for e in map(self.ops.__getitem__, self.of(s.live, "expire"))
                  if not e.string and s.kind != "string"]
        last = max((e.until for e in timers), default=0)
        anchored = any(e.until == last and e.anchor in s.live.anchors for e in timers)
        limit = last if last > s.time and anchored else NEVER
        return max((min(s.deadlines[d], limit) for d in top or s.shown), default=None)

    def records(self, known: Dots, k: str, time: int) -> Dots:
        """What the conflict journal lists."""
        hidden = [self.ops[e].hidden for e in known if self.ops[e].key == k]
        return frozenset(d for lost in hidden for d, until in lost.items() if until > time)

    # -- updates
    def issue(self, op: Op, known: Dots, named: Dots = NONE) -> Op:
        """Records an update of a region that knows `known`, and works out what it ends."""
        if op.dot in self.ops:
            raise Failure("dot issued twice: %s%d" % op.dot)
        s = self.state(known, op.key, op.time)
        done = replace(self.effects(replace(op, known=known), s, named), shown=s.shown, ttl=self.expires(s) or NEVER,
                       deadlines=s.deadlines)
        done = replace(done, seen=self.heard_of(done, s), keeps=self.kept_adds(done, s))
        if op.kind in VALUES and (op.kind != "set" or self.spares(op, s)) and self.finds_expired(op, s):
            done = replace(done, renewed=0 if bug("a new life is not marked") else op.time)
        self.ops[op.dot] = done
        self.judge(done, s)
        return done

    def passed(self, s: State, time: int) -> Dots:
        return self.of(s.live, "expire") - self.in_force(s, time)

    def finds_expired(self, op: Op, s: State) -> bool:
        strings = self.of(s.live, *SETS) | self.last_adds(self.of(s.live, "add"))
        return bool(self.passed(s, op.time) or strings - s.fresh)

    def spares(self, op: Op, s: State) -> bool:
        """Whether the write keeps the expired values that it would replace."""
        if not op.spares or bug("SET NX removes what has expired"):
            return False
        if op.kind == "hset":
            return any(not self.ops[d].string for d in self.passed(s, op.time))
        return bool(self.passed(s, op.time) or self.of(s.live, *VALUES))

    def heard_of(self, op: Op, s: State) -> Dots:
        """What the update says that it has seen of the key's string and timers."""
        ends_timers = self.begins_anew(s) and op.kind in VALUES and self.in_force(s, op.time)
        if op.kind in ("delete", *SETS) or op.kind == "expire" and not op.names or ends_timers \
                or op.kind == "remove" and not s.fresh and op.kills & s.live:
            return (op.known | s.missing) - (self.of(s.live, "expire", *SETS) - op.kills)
        return self.of(op.kills, "expire", *SETS)

    def begins_anew(self, s: State) -> bool:
        return not s.shown and bool(s.live)

    def effects(self, op: Op, s: State, named: Dots) -> Op:
        """What the update ends.  Only a removal ends a value because it has expired."""
        expired = self.of(s.live, *VALUES) - s.fresh
        kept = expired | self.passed(s, op.time)
        if op.kind == "remove":
            return replace(op, kills=self.removed(s, op.time), hidden=self.ended_unseen(s, expired, op.time))
        if op.kind == "expire":
            return self.timer(op, s)
        hidden = kills = NONE
        if op.kind == "set" and self.spares(op, s):
            kills = self.all_but_pending(s, self.of(s.past, "expire", *SETS) - self.left(s, kept), ends=True)
        elif op.kind in ("set", "delete"):
            hidden = self.last_adds(s.fresh) - s.shown - self.like_winner(s)
            kills = self.all_but_pending(s, s.past, ends=True)
        elif op.kind == "set_ctx":
            kills = self.superseded(s, named, op.time)
        elif op.kind in ADDS:
            op = self.add(op, s)
            kills = op.kills
        else:
            kills = self.same_member(s.past, op)
            if self.spares(op, s):
                kills = self.less_expired(kills, s)
            anchors = self.of(kills & self.needed_anchors(s), "sadd", "hset")
            op, kills = replace(op, supersedes={d: s.deadlines[d] for d in anchors}), kills - anchors
            hidden = self.last_adds((kills & s.fresh) - s.shown - self.like_winner(s))
        if self.begins_anew(s) and op.kind in (*ADDS, "sadd", "hset") and self.in_force(s, op.time):
            kills |= self.all_but_pending(s, self.of(s.past, "expire", *SETS) - self.left(s, kept))
            kills |= {d for d in self.in_force(s, op.time) if self.ops[d].names and op.kind == "add"}
        return replace(op, kills=kills, hidden={**op.hidden, **{d: s.deadlines[d] for d in hidden}})

    def like_winner(self, s: State) -> Dots:
        """The siblings that equal the winning string or field need no journal record, whatever their TTLs are."""
        values = {self.ops[d].arg for d in self.of(s.shown, *SETS, "hset")}
        return frozenset(d for d in self.of(s.fresh, *SETS, "hset") if self.ops[d].arg in values)

    def less_expired(self, values: Dots, s: State) -> Dots:
        """A total that has not expired goes with its earlier lives."""
        totals = {self.total(d) for d in self.of(values & s.fresh, "hadd")}
        return values - {d for d in s.live - s.fresh if self.ops[d].kind != "hadd" or self.total(d) not in totals}

    def needed_anchors(self, s: State) -> Dots:
        """The expired anchors of passed timers, without which other values would come back."""
        values = [self.held(s.live, d) for d in self.last_adds(self.of(s.live, "sadd", "hset", *ADDS))]
        timers = [] if bug("a new life overwrites an expired anchor") else self.passed(s, s.time)
        return (s.live.anchors - s.fresh) & {
            e.anchor for e in map(self.ops.__getitem__, timers) for v in values if e.string == (v.kind == "add")
            and self.lived_at(e.since, v.until) and v.dot not in e.saw and v.renewed < e.until < v.until}

    def kept_adds(self, op: Op, s: State) -> Dots:
        """A delete of the key keeps no anchor.  A write keeps those that are needed, and those of untouched totals."""
        if op.kind == "delete" or op.kind == "set" and not self.spares(op, s) or bug("a baseline keeps no anchor"):
            return NONE
        touched = {self.total(d) for d in self.of(op.kills & s.live, *ADDS)}
        needed = NONE if op.kind == "remove" else self.needed_anchors(s)
        return frozenset(d for d in self.of(op.kills & s.live.anchors, *ADDS)
                         if d in needed or self.total(d) not in touched)

    def left(self, s: State, kept: Dots) -> Dots:
        """A passed timer with names stays only as long as one of its siblings does."""
        return frozenset(d for d in kept if not self.ops[d].names)

    def add(self, op: Op, s: State) -> Op:
        """An add continues its total, unless a concurrent timer has ended the total before its own deadline."""
        total = self.own_adds(op) & s.live
        dead = self.own_adds(op) - total
        if not total:
            return replace(op, kills=dead)
        last = self.ops[max(total)]
        if last.dot in s.fresh:
            return replace(op, kills=dead, earlier=tuple(life for life in last.earlier if life[0] not in s.fresh))
        end = min(last.until, s.deadlines[last.dot])
        if self.expiry(s.live, replace(last, until=end, renewed=end - 1))[0] > op.time:  # The sum would come back.
            return replace(op, kills=dead | total, hidden={last.dot: op.time + RECORD_LIFE})
        if self.expiry(s.live, last)[1] and last.until > op.time:
            return replace(op, kills=dead | total, hidden=self.ended_unseen(s, total, op.time))
        return replace(op, kills=dead, earlier=(*last.earlier, (last.dot, end)))

    def own_adds(self, op: Op) -> Dots:
        """Those of the same actor to the same key or field."""
        name = op.arg[0] if op.kind == "hadd" else ""
        return frozenset(d for d, o in self.ops.items()
                         if o.kind == op.kind and o.key == op.key and self.total(d) == (op.dot[0], name))

    def last_adds(self, dots: Dots) -> Dots:
        last = {self.total(d): d for d in sorted(self.of(dots, *ADDS))}
        return (dots - self.of(dots, *ADDS)) | frozenset(last.values())

    def same_member(self, past: Dots, op: Op) -> Dots:
        """Of a set's element or a map's field: all that had been heard of it."""
        kinds = ("sadd",) if op.kind[0] == "s" else ("hset", "hadd")
        return frozenset(d for d in self.of(past, *kinds) if self.ops[d].arg[0] == op.arg[0])

    def all_but_pending(self, s: State, gone: Dots, ends: bool = False) -> Dots:
        """The deadline of something that has not arrived yet outlives whatever did not know that.  But a write that
        `ends` the key's life supersedes the deadline of a counter, set or map (G5)."""
        timers = [self.ops[d] for d in self.of(s.live, "expire")]
        if bug("SET drops the deadline of a value under way"):
            timers = [op for op in timers if not op.names]
        return gone - {op.dot for op in timers if (op.names - gone if op.names else s.missing and not ends)}

    def in_force(self, s: State, time: int) -> Dots:
        return frozenset(d for d in self.of(s.live, "expire") if self.ops[d].until > time)

    def nameless(self, s: State, time: int) -> Dots:
        return frozenset(d for d in self.in_force(s, time) if not self.ops[d].names)

    def superseded(self, s: State, named: Dots, time: int) -> Dots:
        adds = self.of(s.live, "add")
        seen = {d for d in adds if any(e[0] == d[0] and d <= e for e in self.of(named, "add"))}
        timers = {d for d in self.nameless(s, time) if (adds & s.fresh) - seen or not self.ops[d].string}
        left = (self.of(s.live, *SETS) - (named & s.fresh)) | timers | self.left(s, self.passed(s, time))
        gone = self.all_but_pending(s, self.of(s.past, "expire", *SETS) - left, ends=True)
        totals = {self.total(d) for d in seen & s.fresh}
        return gone | {d for d in seen if self.total(d) in totals} | (self.of(s.past, "add") - s.live)

    def timer(self, op: Op, s: State) -> Op:
        """An EXPIRE or PERSIST ends the deadlines in force, and takes over what they name."""
        names, string = self.of(s.fresh, *SETS), s.kind == "string"
        ended = frozenset(d for d in self.in_force(s, op.time) if self.ops[d].string == string
                          and (names or self.ops[d].names <= s.past))
        left = self.of(s.live, *SETS) | (self.nameless(s, op.time) - ended) | self.left(s, self.passed(s, op.time))
        # EXPIRE of a string ends nothing else: a value that replaced another may still be under way.
        kills = ended if names else self.all_but_pending(s, self.of(s.past, "expire", *SETS) - left) | ended
        if names and not bug("EXPIRE forgets a value under way"):
            names = names.union(*[self.ops[d].names - s.past for d in ended])
        if names and not bug("EXPIRE forgets an overwritten value"):
            names = names.union(*[self.ops[d].names & s.past - s.live for d in ended])
        since = [op.time]
        if not bug("EXPIRE forgets how long the key has lived"):
            since += [self.ops[d].since for d in ended]
        totals = [self.ops[d] for d in self.last_adds(self.of(s.fresh, "add"))]
        saw = frozenset(d for d, o in self.ops.items() if any(d[0] == t.dot[0] and d <= t.dot for t in totals))
        renews = all(self.ops[d].renews for d in ended) if ended else bool(self.passed(s, op.time))
        for givers in [self.givers(s.live, total) for total in totals]:
            renews = renews and (not givers or any(e.until > op.time for e in givers))
        return replace(op, kills=kills, string=string, names=names, since=min(since), renews=renews,
                       saw=saw if string else op.known, stamp=min([op.stamp, *[self.ops[d].stamp for d in ended]]))

    def removed(self, s: State, time: int) -> Dots:
        """What has expired, and timers that apply to nothing."""
        expired = self.of(s.live, *VALUES) - s.fresh
        if not s.fresh:
            kills = self.all_but_pending(s, s.past)
            return kills if kills & s.live else NONE
        void = s.past - self.of(s.fresh, *SETS)
        timers = {e.dot for e in map(self.ops.__getitem__, self.of(s.live, "expire"))
                  if (e.until <= time or e.names and bug("a removal takes the timer of an overwritten value"))
                  and (e.names <= void if e.names else not s.missing)}
        adds = self.of(expired, *ADDS)
        return expired | timers | {d for d in self.of(s.past, *ADDS)
                                   if any(self.total(d) == self.total(e) and d < e for e in adds)}

    # -- promises about removals and the deadlines given elsewhere
    def judge(self, op: Op, s: State) -> None:
        if op.kind == "remove":
            for d in self.of(op.kills & s.live, *VALUES):
                if s.deadlines[d] > op.time:
                    raise Failure("removed without a deadline that had passed: %s%d" % d)
                timers = [e for e in self.ops.values() if e.kind == "expire" and d in e.known]
                if self.ops[d].kind in SETS and self.ops[d].until == NEVER and not timers:
                    raise Failure("removed, and nobody had given it a deadline: %s%d" % d)
        for other in self.ops.values():
            if op.kind == "expire":
                self.judge_pair(other, op)
            if other.kind == "expire":
                self.judge_pair(op, other)

    def judge_pair(self, ender: Op, timer: Op) -> None:
        """No update loses what another region had prolonged in time, unless it would have done so had it known."""
        if ender.key != timer.key or timer.dot in ender.known or ender.dot in timer.known or timer.until <= ender.time:
            return
        if ender.kind in ("set", "delete", "sadd", "srem", "hset", "hdel", "set_ctx") and not ender.spares:
            return
        about = timer.names or {d for d in self.of(timer.known, *ADDS, "sadd", "hset") if self.is_about(timer, d)}
        in_time = {d for d, until in ender.deadlines.items() if timer.time < until <= ender.time}
        lost = {d for d in ender.kills & about & in_time if not self.ended(d, timer, ender)}
        if lost and not ender.hidden:
            raise Failure("removed although %s had prolonged it in time: %s" % (timer.region, sorted(lost)))

    def ended(self, d: Dot, timer: Op, removal: Op) -> bool:
        """Whether the value had been ended otherwise, or the deadline replaced, as far as either region knew."""
        return any(d in op.kills or d in op.supersedes or timer.dot in op.kills
                   for op in map(self.ops.__getitem__, timer.known | removal.known))

    def audit(self, known: Dots) -> None:
        """Every value that is gone was seen and replaced, is in the journal, or had a deadline that has passed."""
        for d in self.of(known, *VALUES):
            enders = [self.ops[e] for e in known if d in self.ops[e].kills]
            if enders and not any(self.ends_rightly(d, e) for e in enders):
                raise Failure("silently lost: %s%d" % d)

        for removal in [self.ops[e] for e in self.of(known, "remove")]:
            self.audit_removal(removal)

    def audit_deletes(self, known: Dots, s: State) -> None:
        """From the time of an item's delete on, no value shows that the delete had seen (G6)."""
        for op in map(self.ops.__getitem__, self.of(known, "srem", "hdel")):
            if op.time <= s.time and self.same_member(s.fresh.intersection(op.deadlines), op):
                raise Failure("what %s%d had deleted is there again" % op.dot)

    def audit_names(self, known: Dots, s: State) -> None:
        """No EXPIRE and no removal makes a sibling fall back from a timer in force to its own deadline."""
        timers = [self.ops[e] for e in self.of(known, "expire")]
        enders = [e for e in timers if e.names] + [self.ops[e] for e in self.of(known, "remove")]
        named = NONE.union(*[e.names for e in timers if e.dot in s.live])
        for d in self.of(s.live, *SETS) - named:
            if any(d in old.names and old.dot in new.kills and old.until > new.time and d not in new.names
                   for old in timers for new in enders):
                raise Failure("%s%d has lost its timer" % d)

    def audit_removal(self, removal: Op) -> None:
        """A member or field that was written without a deadline expires only by a timer that had seen it, or else goes
        to the journal.  It does not expire by a timer all of whose values had been deleted before it was written."""
        s = self.state(removal.known, removal.key, removal.time)
        timers = [self.ops[e] for e in self.of(s.live, "expire") if not self.ops[e].string]
        items = [self.held(s.live, d) for d in self.of(removal.kills & s.live, "sadd", "hset")]
        for op in [op for op in items if op.until == NEVER]:
            if any(op.dot in e.known for e in timers):
                continue
            if op.dot not in removal.hidden:
                raise Failure("%s%d is lost to a concurrent timer without a record" % op.dot)
            deletes = [self.ops[d] for d in self.of(op.known & removal.known, "delete", "set")]
            if all(any(x.dot not in e.known and x.kills >= e.deadlines.keys() for x in deletes) for e in timers):
                raise Failure("%s%d is lost to the timer of a deleted key" % op.dot)

    def ends_rightly(self, d: Dot, ender: Op) -> bool:
        if d in ender.shown or d in ender.hidden or ender.kind in ("set_ctx", "remove", "srem", "sadd", "hset"):
            return True
        s = self.state(ender.known, ender.key, ender.time)
        running = self.ops[d].kind in ADDS and any(e[0] == d[0] and d < e for e in [*ender.hidden, *ender.shown])
        return running or d in self.like_winner(s) or d not in s.live or s.deadlines[d] <= ender.time

    def audit_deadlines(self, known: Dots, k: str) -> None:
        s = self.state(known, k, 0)
        timers = [self.ops[d] for d in self.of(known, "expire") if self.ops[d].key == k]
        for d, until in s.deadlines.items():
            if d in s.live.superseded:
                continue
            self.audit_latest(s, d)
            given = {op.until for op in timers if op.dot in s.live}
            if self.ops[d].kind == "add":  # it may last as long as the string that it was added to
                given |= {s.deadlines[e] for e in self.of(s.live, *SETS)}
            for timer in timers:
                if self.is_about(timer, d):
                    enders = [self.ops[e] for e in known if timer.dot in self.ops[e].kills]
                    if not enders or until not in given:
                        self.judge_deadline(d, until, timer, enders, self.own(d, s.live))
            givers = [op for op in timers if op.until == NEVER] or self.of(s.live, *SETS)
            if until == NEVER and self.ops[d].ttl < NEVER and self.own(d, s.live) == self.ops[d].until and not givers:
                raise Failure("%s%d was made under a deadline, and has none" % d)

    def audit_latest(self, s: State, d: Dot) -> None:
        """An item that one timer ends does not expire before the items of a concurrent timer of the same life."""
        op, timers = self.ops[d], [self.ops[e] for e in self.of(s.live, "expire") if not self.ops[e].string]
        if op.kind in ("sadd", "hset") and s.deadlines[d] < op.until and any(
                not e.renews and e.since < op.until and e.until > max(s.deadlines[d], op.renewed) for e in timers):
            raise Failure("%s%d expires by the earlier of two timers" % d)

    def judge_deadline(self, d: Dot, until: int, timer: Op, enders: list[Op], own: int) -> None:
        """No value loses a deadline that somebody gave it, unless an EXPIRE or PERSIST gave another, or a client's
        write superseded it: for a string's value, only an increment that began the key anew.  None has less time than
        somebody gave it in time who was not replaced."""
        if not enders and until < timer.until and timer.time < own and not (timer.renews and until <= timer.since):
            raise Failure("%s%d has less time than %s had given it" % (*d, timer.dot))
        of_string = self.ops[d].kind in SETS
        rightly = [e for e in enders if (d in e.names or e.kind == "add" if of_string else e.kind != "remove")]
        rightly += [e for e in enders if not of_string and e.deadlines.get(d, 0) > e.time]  # another timer had won
        if enders and until > timer.until and not rightly:
            raise Failure("%s%d has lost its deadline to %s" % (*d, [e.dot for e in enders]))

    def is_about(self, timer: Op, d: Dot) -> bool:
        """Whether the EXPIRE or PERSIST had found the value, and was about its kind."""
        found = timer.deadlines.get(d, 0) > timer.time
        if self.ops[d].kind in SETS:
            return d in timer.names
        return found and not timer.names and timer.string == (self.ops[d].kind == "add")
