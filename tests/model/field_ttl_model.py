#!/usr/bin/env python3
"""The TTL of a hash field (rule 10 of EXPIRY.md).

Three regions write one field, and pass their updates on in causal order. Each step is checked against the promises
to clients. Then each rule is left out in turn, and some run must fail. The TTL of the key is not modelled.

    field_ttl_model.py [RUNS]"""

import random
import sys
from collections import namedtuple

MUTATIONS = {
    "takes_unseen": "a timer ends values that its writer had not seen",
    "earliest_wins": "the earlier of two concurrent timers counts",
    "increment_persists": "an increment does not repeat the field's expiry time",
    "no_extension": "a timer does not extend concurrent increments",
    "no_since": "a timer extends increments that had expired before it",
    "write_removes_expired": "a write removes what has expired in its own view",
    "removal_waits_for_nobody": "a region removes expired values without the other regions' watermarks",
    "spares_totals": "an increment that is concurrent with the first timer never expires",
    "no_anchor": "a timer ends the increments that follow a concurrent delete",
    "no_new_life": "a passed timer ends the increments that follow it",
    "timers_stay": "a removal leaves the timers",
}
NEVER = float("inf")
# A dot is the time of its update. A value is a sibling, or one life of an actor's total, and includes `writes`.
# A total was written after the timers that had passed by its `since`.
Value = namedtuple("Value", "actor until writes since", defaults=[0])
Timer = namedtuple("Timer", "since until names")
# `shown` and `until` say what the client has read and asked for. Only the checks use them.
Update = namedtuple("Update", "dot actor kind voids adds shown until seen")


class Region:
    def __init__(self, actor, mutation):
        self.actor, self.mutation, self.row, self.clock = actor, mutation, {}, set()

    def all(self, kind):
        return {dot: one for dot, one in self.row.items() if isinstance(one, kind)}

    def ends_unseen(self, timer, dot):
        value = self.row[dot]
        if value.actor is None or value.until != NEVER or any(dot in t.names for t in self.all(Timer).values()):
            return False
        anchored = any(timer.names & one.writes for one in self.all(Value).values()) or self.mutation == "no_anchor"
        return anchored and value.since < timer.until < NEVER and self.mutation != "spares_totals"

    def deadline(self, dot, without=None):
        value, timers = self.row[dot], sorted(timer for at, timer in self.all(Timer).items() if at != without)
        given = [timer.until for timer in timers if dot in timer.names or self.mutation == "takes_unseen"]
        until = (min if self.mutation == "earliest_wins" else max)(given, default=value.until)
        if ends := [timer.until for timer in timers if self.ends_unseen(timer, dot)]:
            siblings = [at for at, one in self.all(Value).items() if one.actor is None and at < min(ends)]
            until = max([min(ends)] + [self.deadline(at, without) for at in siblings])
        for timer in timers if value.actor is not None and self.mutation != "no_extension" else []:
            if timer.since < until or self.mutation == "no_since":
                until = max(until, timer.until)
        return until

    def alive(self, now):
        return {dot for dot in self.all(Value) if self.deadline(dot) > now}

    def shown(self, now):
        return {write for dot in self.alive(now) for write in self.row[dot].writes}

    def ttl(self, now):
        return max(map(self.deadline, self.alive(now)), default=NEVER)

    def decides(self, timer, dot):
        return dot in timer.names or (self.ends_unseen(timer, dot) and timer.until <= self.deadline(dot)) or (
            self.row[dot].actor is not None and self.deadline(dot) == timer.until)

    def mutate(self, kind, until, now):
        """Returns the dots that the update voids, and what it adds."""
        alive, timers = self.alive(now), self.all(Timer)
        expired = set(self.all(Value)) - alive
        taken = expired if self.mutation == "write_removes_expired" else set()
        if kind in ("set", "delete"):
            return set(self.row), Value(None, until, {now}) if kind == "set" else None
        if kind == "set_if_absent":
            return taken, Value(None, until, {now})
        if kind == "increment":
            own = {dot for dot in alive if self.row[dot].actor == self.actor}
            writes = {now}.union(*(self.row[dot].writes for dot in own))
            since = max([0] + [one.since for one in self.all(Value).values()] +
                        [now for timer in timers.values() if timer.until <= now and self.mutation != "no_new_life"])
            until = NEVER if self.mutation == "increment_persists" else until
            return own | taken, Value(self.actor, until, writes, since)
        since = min([now] + [timer.since for timer in timers.values() if timer.until > now])
        kept = {at for at, timer in timers.items() if any(self.decides(timer, dot) for dot in expired)}
        return set(timers) - kept, Timer(since, until, frozenset(alive))

    def removal(self, covered):
        if any(timer.until <= covered < self.deadline(dot) < NEVER and self.ends_unseen(timer, dot)
               for timer in self.all(Timer).values() for dot in self.all(Value)):
            return set(), None
        rest = Region(self.actor, self.mutation)
        rest.row = {dot: self.row[dot] for dot in self.alive(covered) | set(self.all(Timer))}
        if len(rest.row) < len(self.row) or all(value.actor is None for value in rest.all(Value).values()):
            for at, timer in rest.all(Timer).items():
                if self.mutation != "timers_stay" and all(
                        dot not in timer.names and rest.deadline(dot, at) == rest.deadline(dot)
                        for dot in rest.all(Value)):
                    del rest.row[at]
        return set(self.row) - set(rest.row), None

    def merge(self, update):
        self.clock.add(update.dot)
        self.row = {dot: one for dot, one in self.row.items() if dot not in update.voids}
        if update.adds:
            self.row[update.dot] = update.adds


def promised(write, updates):
    """A write lasts until the latest time among the last commands that gave it one, unless a client removes it."""
    if any(u.kind in ("set", "delete") and write.dot in u.seen for u in updates):
        return 0
    given = [write] + [u for u in updates if u.kind == "expire" and write.dot in u.shown]
    if write.kind == "increment":
        # A total is one value, so a timer that has seen only its beginning extends it only while it is unexpired.
        later = [u for u in updates if u.kind == "increment" and u.dot > write.dot and write.dot in u.adds.writes]
        if later:
            return promised(later[-1], updates)
        # A timer that has not seen an increment without a TTL may move the increment to the journal.
        if write.until == NEVER and len(given) == 1:
            return min([NEVER] + [u.until for u in updates if u.kind == "expire" and u.until > write.adds.since])
    return max(u.until for u in given if not any(u.dot in other.seen for other in given))


def run_history(dice, mutation):
    regions, updates = [Region(actor, mutation) for actor in range(3)], []
    kinds = ["set", "delete", "set_if_absent"] + ["increment", "expire", "remove"] * 3 + ["learn"] * 6
    for now in range(1, 50):
        (region, other), kind = dice.sample(regions, 2), dice.choice(kinds)
        before = region.shown(now)
        until = region.ttl(now) if kind == "increment" else dice.choice([now + 3, now + 8, now + 20, NEVER])
        if kind == "learn":
            for update in updates:
                if update.dot in other.clock - region.clock:
                    region.merge(update)
        elif bool(before) != (kind == "set_if_absent") or kind in ("set", "increment", "remove"):
            covered = min([now] + [u.dot for u in updates if u.dot not in region.clock])
            change = region.mutate(kind, until, now) if kind != "remove" else region.removal(
                now if mutation == "removal_waits_for_nobody" else covered)
            updates.append(Update(now, region.actor, kind, *change, before, until, set(region.clock)))
            region.merge(updates[-1])
            expected = {"set": {now}, "delete": set(), "expire": before, "remove": before}.get(kind, before | {now})
            if region.shown(now) != expected:
                return f"after {kind} at {now}, found {region.shown(now)}, expected {expected}"
            # The timer of a value that was overwritten concurrently still extends increments, until its removal.
            # A timer that came too late for an expired total can give its time to the next increment.
            later = [t.until for t in region.all(Timer).values()
                     if kind == "increment" and (t.until > until or until == NEVER)]
            if kind != "remove" and expected and region.ttl(now) not in [until, *later]:
                return f"after {kind} at {now}, the field expires at {region.ttl(now)}, expected {until}"
        known = [update for update in updates if update.dot in region.clock]
        # A region that has not heard of a timer before its end comes too late to extend the values of that timer.
        too_late = {dot for u in known if u.kind == "remove" for dot in u.voids if isinstance(
            next(w for w in known if w.dot == dot).adds, Value) and was_due(dot, u, updates)}
        too_late = {write for u in known if u.dot in too_late for write in u.adds.writes}
        for write in known:
            if isinstance(write.adds, Value) and write.dot not in region.shown(now) | too_late:
                if promised(write, known) > now:
                    return f"at {now}, the {write.kind} of {write.dot} is lost"
    for update in updates:
        if update.dot not in regions[0].clock:
            regions[0].merge(update)
    if not regions[0].alive(1000) and set(regions[0].row) != regions[0].removal(1000)[0]:
        return "an expired field keeps its row"
    return None


def was_due(dot, removal, updates):
    """Whether the write's time had passed at some moment before the removal, by all updates up to that moment."""
    write = next(update for update in updates if update.dot == dot)
    return any(promised(write, [u for u in updates if u.dot < moment or u.dot in removal.seen]) <= moment
               for moment in range(dot + 1, removal.dot + 1))


def run_sliding_counter(mutation):
    """One region extends a counter twice, while another region increments the counter under the old TTL."""
    eu, us = Region(0, mutation), Region(1, mutation)
    for now, region, kind, until in ((1, eu, "set", 5), (2, us, "increment", 5), (3, eu, "expire", 9),
                                     (7, eu, "expire", 20)):
        region.merge(Update(now, region.actor, kind, *region.mutate(kind, until, now), None, until, None))
    eu.row.update(us.row)
    return None if eu.shown(19) == {1, 2} else "an increment expires before its field"


def run_rate_limiter(mutation, deletes):
    """One region gives a counter its first TTL. Another region increments the counter, perhaps after a delete."""
    eu, us = Region(0, mutation), Region(1, mutation)
    steps = [(1, eu, "increment", NEVER), (2, eu, "expire", 9)] + [(3, us, "delete", NEVER)] * deletes
    for now, region, kind, until in steps + [(4, us, "increment", NEVER)]:
        update = Update(now, region.actor, kind, *region.mutate(kind, until, now), None, until, None)
        for receiver in [eu] if kind == "expire" else [eu, us]:
            receiver.merge(update)
    return None if eu.shown(9) == ({4} if deletes else set()) else f"after the window, found {eu.shown(9)}"


def check(mutation, runs):
    for seed in range(runs):
        if wrong := run_history(random.Random(seed), mutation):
            return f"seed {seed}: {wrong}"
    return run_sliding_counter(mutation) or run_rate_limiter(mutation, False) or run_rate_limiter(mutation, True)


def main():
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 300
    wrong, missed = check("", runs), 0
    print("the rules:", wrong or f"hold in {runs} runs")
    for mutation, what in MUTATIONS.items():
        found = check(mutation, min(runs, 300))
        print(f"{what}: {found or 'NOT NOTICED'}")
        missed += found is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())
