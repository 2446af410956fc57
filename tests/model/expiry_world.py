"""The world in which keys expire: regions with skewed clocks that lose coordinators and links, and hear of each other
late, twice and out of order; clients, and sessions that move.

After every step the region that changed must show what the oracle expects, and what a region or a session was told is
gone must stay gone."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Optional

from data_model import NOTHING, bug
from expiry_oracle import NEVER, NONE, Dots, Failure, Op, Oracle, State
from expiry_region import Region, Timer, hlc, merged

SKEW = 2  # by how much a coordinator's clock is off at most
DAY = 200
LONG = 10000  # behind every deadline
ITEM_WRITES = ("sadd", "srem", "hset", "hdel")  # updates that replace or remove the values of one item
Action = tuple[Any, ...]


@dataclass
class Memory:
    """What somebody was told had expired, with its deadline and all that the region knew then."""

    gone: dict[Any, tuple[int, Dots]] = field(default_factory=dict)
    token: dict[int, int] = field(default_factory=dict)


class World:
    def __init__(self, names: str, keys: str = "k") -> None:
        self.names = names
        self.regions = [Region(name, len(names) - i) for i, name in enumerate(names)]
        self.known: list[Dots] = [NONE] * len(names)
        self.told = [Memory() for _ in names]
        self.sessions = [Memory(), Memory()]
        self.oracle, self.keys, self.now = Oracle(), keys, 10
        self.deltas: list[tuple[Any, int]] = []
        self.markers: list[tuple[int, int, Dots]] = []
        self.contexts: list[tuple[str, Any, Dots]] = []
        self.cuts: frozenset[frozenset[int]] = frozenset()  # links that are down
        self.log: list[Action] = []

    def step(self, action: Action) -> bool:
        """One action.  False if it changes nothing."""
        self.log.append(action)
        if not getattr(self, "do_" + action[0])(*action[1:]):
            self.log.pop()
            return False
        if action[0] not in ("tick", "cut", "mark", "hear"):
            self.check(action[2] if action[0] == "session" else action[1])
        return True

    def linked(self, i: int, j: int) -> bool:
        return i != j and frozenset((i, j)) not in self.cuts

    # -- clients
    def do_write(self, i: int, kind: str, k: str, arg: Any, ttl: Any, context: Optional[int] = None) -> bool:
        region = self.regions[i]
        time = region.time(self.now)
        before = self.oracle.state(self.known[i], k, time)
        repeated = self.oracle.expires(before) or NEVER
        if bug("an add repeats no deadline") and kind != "set":
            repeated = NEVER
        repeats = ttl == "keep" or kind in ("add", "hadd", "sadd", "hset", "hset_nx")
        mine = region.expires(k, time) or NEVER
        if bug("an add repeats no deadline") and kind != "set":
            mine = NEVER
        given = NEVER if ttl in (None, "keep") else time + ttl
        of_key, named, dots = self.contexts[context] if context is not None else (k, None, NONE)
        if of_key != k:
            return False
        delta = region.command(kind, k, arg, time, mine if repeats else given, named)
        if delta is None:
            if kind == "delete" and before.live - self.oracle.of(before.live, "expire"):
                raise Failure("DEL leaves a value that an extension of its TTL would bring back")
            return False
        region.stamp = max(region.stamp, time)
        self.tell(self.told[i], i, k, time)
        op = self.record(i, delta, kind, k, arg, time, repeated if repeats else given, dots)
        after = self.oracle.state(self.known[i], k, time)
        # An EXPIRE may take over from a timer that is concurrent with a passed timer.  The later time then counts.
        unites = not op.renews and self.oracle.passed(before, time) and op.kills & before.live
        if kind == "expire" and (after.shown != before.shown and not unites or self.oracle.expires(after) != given):
            raise Failure("EXPIRE or PERSIST changes more than the deadline, or does not change it")
        if kind == "expire" and before.shown & self.oracle.state(self.known[i], k, given).shown:
            raise Failure("what a read showed outlives EXPIRE")
        if kind == "add" and not op.shown and region.at(k, time).read(k)[2] != arg:
            raise Failure("an increment of an absent key does not begin at zero")
        if op.kind in ITEM_WRITES:
            self.check_other_items(region, op, before, after)
        if op.kind in (*ITEM_WRITES, "add", "hadd"):
            self.check_none_returns(before, after)
        # Another clock may have seen the key expire already.
        lags = any(o.renewed > time or o.renews and o.since > time for o in map(self.oracle.ops.get, before.live) if o)
        if kind == "add" and after.deadlines[op.dot] < op.ttl and op.shown and not lags:
            raise Failure("an increment expires before the time that TTL answers")
        return True

    def check_none_returns(self, before: State, after: State) -> None:
        """A write that ends neither a timer nor an unexpired anchor brings back nothing that has expired."""
        timers = self.oracle.of(before.live, "expire")
        releases = any(self.oracle.ops[e].anchor in before.fresh - after.live for e in timers)
        if timers <= after.live and not releases and (before.live - before.fresh) & after.fresh:
            raise Failure("a write brings back what had expired")

    def check_other_items(self, region: Region, op: Op, before: State, after: State) -> None:
        """A write of one item changes the deadline of no other item.  EXPIRY.md names the exceptions as costs."""
        timers = self.oracle.of(before.live, "expire")
        mine = self.oracle.same_member(before.live, op)
        in_use = before.fresh.union(before.live.superseded if self.oracle.in_force(before, op.time) else ())
        releases = any(self.oracle.ops[e].anchor in mine & in_use for e in timers)
        if len(timers) != 1 or releases or any(region.row(rid).ctx for rid in region.rows_of(op.key)):
            return
        others = before.deadlines.keys() - mine
        if any(after.deadlines[d] != before.deadlines[d] for d in others):
            raise Failure("a write of one item changes the deadline of another")

    def record(self, i: int, delta: Any, kind: str, k: str, arg: Any, time: int, until: int, named: Dots = NONE) -> Op:
        region = self.regions[i]
        stamp = hlc(time, region.n - 1)
        op = Op((region.actor, region.n), region.node, kind.removesuffix("_nx"), k, arg, stamp, until, time,
                spares=kind.endswith("_nx"), anchor=self.anchor_of(delta))
        op = self.oracle.issue(op, self.known[i], named)
        self.known[i] |= {op.dot}
        self.deltas.append((delta, i))
        return op

    def anchor_of(self, delta: Any) -> Any:
        """The update that the delta's timer has chosen as its anchor."""
        for timer in [v for part in delta.parts.values() for v in part.live.values() if isinstance(v, Timer)]:
            if timer.anchor:
                rid, first = timer.anchor
                kinds = {"t": ("add",), "e": ("sadd",), "f": ("hset", "hadd")}[rid[0]]
                return min(d for d, op in self.oracle.ops.items() if d >= first and op.key == delta.key
                           and op.kind in kinds and (rid[0] == "t" or op.arg[0] == rid[2]))
        return None

    def do_context(self, i: int, k: str) -> bool:
        """A client reads all siblings."""
        time = self.regions[i].time(self.now)
        state = self.oracle.state(self.known[i], k, time)
        named = self.oracle.of(state.fresh, "set", "set_ctx", "add")
        if named:
            self.contexts.append((k, self.regions[i].at(k, time).context(k), named))
        return bool(named)

    def do_read(self, i: int, k: str) -> bool:
        self.tell(self.told[i], i, k, self.regions[i].time(self.now))
        return True

    def do_session(self, s: int, i: int, k: str) -> bool:
        """A session reads where it has not been before, once the region covers the markers of where it was."""
        region, session = self.regions[i], self.sessions[s]
        for j, stamp in session.token.items():
            if j != i and not region.covers_marker(self.regions[j].node, stamp):
                return False
        if not bug("a session raises no stamp elsewhere"):
            region.raise_stamp(max(session.token.values(), default=0))
        time = region.time(self.now)
        self.tell(self.told[i], i, k, time)
        self.tell(session, i, k, time)
        session.token[i] = region.stamp
        return True

    def tell(self, memory: Memory, i: int, k: str, time: int) -> None:
        """An answer leaves.  If it depends on a deadline that has passed, W logs have a stamp above that first."""
        region, known = self.regions[i], self.known[i]
        state = self.oracle.state(known, k, time)
        for d in state.fresh:
            if d in memory.gone and not self.back_rightly(d, *memory.gone[d], known, state):
                raise Failure("expired, and there again: %s%d" % d)
        expired = frozenset(state.deadlines) - state.fresh
        if expired:
            region.raise_stamp(time)
        memory.gone.update({d: (state.deadlines[d], known) for d in expired})
        for d in state.fresh:
            memory.gone.pop(d, None)

    def back_rightly(self, d: Any, until: int, before: Dots, known: Dots, state: State) -> bool:
        """A region where it had not expired has prolonged it.  Or the region that made it had not heard of the
        deadline, and one that had not heard of it has begun the key anew, or the timer's anchor has gone."""
        ops, own = self.oracle.ops, self.oracle.own(d, state.live)
        kinds = ("expire", "set", "set_ctx") if ops[d].kind == "add" else ("expire",)
        news = [ops[e] for e in known - before if ops[e].key == ops[d].key]
        unseen = not any(d in ops[e].saw or d in ops[e].names for e in self.oracle.state(before, ops[d].key, 0).live
                         if not (ops[e].renews and ops[e].since >= until))
        # A later increment of the same total can overtake the EXPIRE whose deadline it repeats.
        adds = [e for e in news if e.kind in ("add", "hadd") and self.oracle.total(e.dot) == self.oracle.total(d)]
        overtaken = [ops[x] for e in adds for x in e.known - known if d in ops[x].saw and ops[x].until == e.until]
        prolonged = any(e.kind in kinds and min(e.since, e.time) < own for e in news + overtaken)
        return prolonged or own > until and any(e.kills and (d not in e.known or unseen) for e in news)

    # -- time and coordinators
    def do_tick(self, by: int) -> bool:
        self.now += by
        return True

    def do_clock(self, i: int, offset: int) -> bool:
        self.regions[i].offset = offset
        return True

    def do_takeover(self, i: int, offset: int) -> bool:
        """Another node coordinates, or the same one after a restart: another actor, and another clock."""
        region = self.regions[i]
        region.restart()
        region.offset = offset
        return True

    def do_lose(self, i: int) -> bool:
        """The region gets new disks, after another one had heard everything."""
        region = self.regions[i]
        if not any(self.linked(i, j) and self.known[i] <= self.known[j] for j in range(len(self.regions))):
            return False
        marked = [other.markers.get(region.node, (0, NOTHING))[0] for other in self.regions]
        region.lose_disks(self.now, max(marked))
        self.told[i] = Memory()  # a slower clock may show once more what had expired
        return True

    # -- between regions
    def do_deliver(self, i: int, *numbers: int) -> bool:
        """One delta, or several of one key that were coalesced."""
        if not self.deltas or not all(self.linked(i, self.deltas[n][1]) for n in numbers):
            return False
        delta = merged([self.deltas[n][0] for n in numbers])
        region = self.regions[i]
        if not region.ready(delta):
            return False
        region.apply(delta)
        self.known[i] |= delta.dots
        return True

    def do_exchange(self, i: int, j: int) -> bool:
        if not self.linked(i, j):
            return False
        self.regions[i].take_all(self.regions[j])
        self.known[i] |= self.known[j]
        return True

    def do_cut(self, i: int, j: int) -> bool:
        self.cuts ^= {frozenset((i, j))}
        return i != j

    def do_mark(self, i: int) -> bool:
        """The region raises its stamp and says what it has done up to there."""
        region = self.regions[i]
        time = region.time(self.now)
        if not bug("a marker raises no stamp"):
            region.stamp = time
        self.markers.append((i, time, region.clock))
        return True

    def do_hear(self, i: int, number: int) -> bool:
        j, stamp, clock = self.markers[number]
        region, name = self.regions[i], self.regions[j].node
        if not self.linked(i, j) or stamp <= region.markers.get(name, (0, NOTHING))[0]:
            return False
        region.markers[name] = stamp, clock
        region.away -= {name}
        return True

    def do_day(self, i: int) -> bool:
        """Region i is cut off for a day, in which the others hear of each other all that there is."""
        others = [j for j in range(len(self.regions)) if j != i]
        for j in others * 2:
            for other in others:
                self.do_exchange(j, other)
        self.now += DAY
        for j in others:
            self.regions[j].away |= {self.regions[i].node}
            self.regions[i].away |= {self.regions[j].node}
        return True

    # -- what a region does by itself
    def do_remove(self, i: int, k: str) -> bool:
        region = self.regions[i]
        time = region.time(self.now)
        others = [other.node for other in self.regions if other is not region]
        return region.may_remove(k, time, others) and self.remove(i, k, time, None)

    def remove(self, i: int, k: str, time: int, why: Any) -> bool:
        region, before = self.regions[i], self.oracle.state(self.known[i], k, time)
        parts = region.removal(k, time)
        if parts is None:
            return False
        region.stamp = max(region.stamp, time)
        self.record(i, region.commit(k, parts), "remove", k, why, time, NEVER)
        after = self.oracle.state(self.known[i], k, time)
        # Values that a timer had not seen get their own deadline back if the timer's anchor is removed.
        gone = before.live.anchors - after.live.anchors
        anchors = {self.oracle.ops[e].anchor for e in self.oracle.in_force(before, time)} & gone
        if after.shown != before.shown or self.oracle.expires(after) != self.oracle.expires(before) and not anchors:
            raise Failure("removing what has expired changes what a read shows")
        return True

    # -- baselines of deleted totals (rule 13 of the data model)
    def do_gather(self, i: int) -> bool:
        return bool(self.regions[i].gather())

    def do_ask(self, i: int, j: int) -> bool:
        return self.linked(i, j) and bool(self.regions[i].ask(self.regions[j]))

    def do_collect(self, i: int) -> bool:
        return bool(self.regions[i].collect(*self.regions[:i], *self.regions[i + 1:]))

    # -- checks
    def check(self, i: int) -> None:
        region = self.regions[i]
        time = region.time(self.now)
        if time > self.now + SKEW:
            raise Failure("region %s takes keys for expired %d before their time" % (region.node, time - self.now))
        for k in self.keys:
            view, want = region.at(k, time), self.oracle.state(self.known[i], k, time)
            got = (*view.read(k)[::2], region.expires(k, time), frozenset(view.live(("s", k))))
            expected = (want.kind, want.value, self.oracle.expires(want), self.oracle.of(want.fresh, "set", "set_ctx"))
            if got != expected:
                raise Failure("region %s at %d shows %s, expected %s" % (region.node, time, got, expected))
            self.oracle.audit_deletes(self.known[i], want)
            self.oracle.audit_names(self.known[i], want)
            records = frozenset(rid[2] for rid in region.rows_of(k, "j") if view.live(rid))
            if records != self.oracle.records(self.known[i], k, time):
                raise Failure("region %s has other journal records than expected: %s" % (region.node, sorted(records)))

    def heal(self) -> None:
        """All links are back, and everybody hears everything."""
        self.cuts, again = frozenset(), True
        everybody = range(len(self.regions))
        while again:
            again = False
            for i in everybody:
                for n, (delta, j) in enumerate(self.deltas):
                    if i != j and not delta.dots <= self.regions[i].clock:
                        again |= self.step(("deliver", i, n))
        for i in everybody:
            self.step(("mark", i))
            for j in everybody:
                self.step(("hear", j, len(self.markers) - 1))

    def finish(self) -> None:
        """In the end everything with a deadline is gone everywhere, and nothing is left of it."""
        self.heal()
        self.oracle.audit(self.known[0])
        for k in self.keys:
            self.oracle.audit_deadlines(self.known[0], k)
        self.step(("tick", LONG))
        for _ in range(3):
            self.heal()
            for i in range(len(self.regions)):
                for k in self.keys:
                    self.step(("remove", i, k))
        self.heal()
        for i in range(len(self.regions)):
            self.step(("gather", i))
            for j in range(len(self.regions)):
                self.step(("ask", i, j))
            self.step(("collect", i))
        for region in self.regions:
            self.check_empty(region)

    def check_empty(self, region: Region) -> None:
        for k in self.keys:
            state = self.oracle.state(self.known[0], k, self.now)
            left = {rid: row for rid, row in region.rows.items() if rid[1] == k and rid[0] != "j"}
            if any(row.ctx for row in left.values()) or left and not state.fresh:
                raise Failure("region %s keeps rows of what is gone: %s" % (region.node, left))
