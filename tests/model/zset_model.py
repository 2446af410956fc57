#!/usr/bin/env python3
"""Sorted sets and decimal totals (docs/internals/data-model.md, rules 17 to 19; replication.md, rule 54).

Three replicas write one sorted set, and pass their updates on in causal order; data_model.py covers the other orders.
The oracle keeps every write with what its replica knew, and computes the scores from that. Then each rule is left out
in turn, and some run must fail. Here a bound removes increments, as in one region or before format 15;
basis_model.py specifies the bounds that include them.

    zset_model.py [RUNS]"""

import random
import sys
from collections import namedtuple
from decimal import ROUND_HALF_UP, Context, Decimal

MUTATIONS = {
    "binary_totals": "totals are floating-point numbers",
    "no_baseline": "a removal does not say which increments it has seen",
    "removal_wins": "a removal also takes the scores that it has not seen",
    "index_by_winner": "an increment does not move a member in the index",
    "index_while_clearing": "a read uses the index while a clear in steps runs",
    "rounds_away": "a total with too few digits takes every increment",
    "latest_bound_wins": "the latest score wins, even over a higher one of ZADD GT",
    "bounds_by_arrival": "ZADD GT and LT apply in the order of their arrival",
    "bounds_conflict": "a score of ZADD GT that a higher one has beaten is a conflict",
    "bounds_never_conflict": "a score of ZADD LT that a higher one has beaten is no conflict",
}
DIGITS, DIGITS_KEPT, DIGITS_OF_REDIS = 5, 2, 3  # The product has 33, 9 and 20.
MEMBERS = "abc"
WRITES = ("set", "lt", "gt")

# `seen` is the version vector. `baselines` maps members to {actor: (counter, sum)}, and `total` is (started, sum).
Update = namedtuple("Update", "dot kind member number stamp seen baselines total")


def add_to_total(total, amount, shown, mutation):
    """Rule 18. Returns None if the increment is refused. `shown` is the score before the increment."""
    if mutation == "binary_totals":
        return Decimal(float(total) + float(amount))
    exact = total + amount
    rounded = Context(prec=DIGITS, rounding=ROUND_HALF_UP).plus(exact)
    last_digit = exact.adjusted() + 1 - DIGITS

    def is_kept(term):
        is_whole = term.normalize().as_tuple().exponent >= last_digit
        return term == 0 or is_whole or term.adjusted() + 1 - last_digit >= DIGITS_KEPT
    if shown + amount != 0 and (shown + amount).adjusted() + 1 - last_digit >= DIGITS_OF_REDIS:
        return rounded
    return rounded if rounded == exact or (is_kept(total) and is_kept(amount)) or mutation == "rounds_away" else None


class Row:
    def __init__(self, mutation):
        self.mutation = mutation
        self.siblings = {}  # dot -> (stamp, score, kind)
        self.totals = {}  # actor -> (counter, started, sum)
        self.baselines = {}  # actor -> (counter, sum)

    def winner(self, cleared):
        """Rule 54: the latest plain score is lowered by all LT scores, and then raised by all GT scores."""
        held = [(stamp, dot, score, kind) for dot, (stamp, score, kind) in self.siblings.items() if dot not in cleared]
        if self.mutation == "latest_bound_wins":
            return max(held, default=None)
        if self.mutation != "bounds_by_arrival":
            held.sort(key=lambda one: WRITES.index(one[3]))
        best = max((one for one in held if one[3] == "set"), default=None)
        for one in held:
            if best is None or (one[3] == "gt" and one[2] > best[2]) or (one[3] == "lt" and one[2] < best[2]):
                best = one
        return best

    def conflicts(self, cleared):
        best = self.winner(cleared)

        def is_met(score, kind):
            if kind == "set" or self.mutation == "bounds_conflict":
                return False
            return kind == "gt" or best[2] <= score or self.mutation == "bounds_never_conflict"
        return {dot for dot, (_, score, kind) in self.siblings.items()
                if dot not in cleared and dot != best[1] and not is_met(score, kind)}

    def score(self, cleared=frozenset()):
        """Rule 17. Returns None if the member is absent."""
        best = self.winner(cleared)
        if not best and not self.totals:
            return None
        score = best[2] if best else 0
        for actor, (_, started, total) in self.totals.items():
            counter, removed = self.baselines.get(actor, (0, 0))
            score += total - (removed if counter >= started else 0)
        return score

    def observed(self):
        return {**self.baselines, **{actor: (counter, total) for actor, (counter, _, total) in self.totals.items()}}


class Replica:
    def __init__(self, actor, mutation):
        self.actor, self.mutation, self.counter = actor, mutation, 0
        self.clock, self.rows, self.index = set(), {member: Row(mutation) for member in MEMBERS}, set()
        self.cleared = frozenset()  # what the clears in steps have seen

    def mutate(self, kind, member, number, stamp):
        total, row = None, self.rows[member]
        if kind == "increment":
            _, started, before = row.totals.get(self.actor, (0, self.counter + 1, Decimal(0)))
            total = (started, add_to_total(before, number, row.score() or 0, self.mutation))
            baselines = {member: dict(row.baselines)}
        else:
            baselines = {name: self.rows[name].observed() for name in (MEMBERS if kind == "clear" else member)}
        self.counter += 1
        return Update((self.actor, self.counter), kind, member, number, stamp, frozenset(self.clock), baselines, total)

    def merge(self, update):
        self.clock.add(update.dot)
        if update.kind == "clear":
            self.cleared |= update.seen
        for member, baselines in update.baselines.items():
            self.change(member, lambda row: self.merge_row(row, update, baselines), update.kind)

    def merge_row(self, row, update, baselines):
        if update.kind in (*WRITES, "remove"):
            takes_all = update.kind == "remove" and self.mutation == "removal_wins"
            row.siblings = {dot: held for dot, held in row.siblings.items() if dot not in update.seen and not takes_all}
        if update.kind in WRITES:
            row.siblings[update.dot] = (update.stamp, update.number, update.kind)
        if update.total:
            row.totals[update.dot[0]] = (update.dot[1], *update.total)
        for actor, baseline in baselines.items():
            if self.mutation != "no_baseline":
                row.baselines[actor] = max(baseline, row.baselines.get(actor, baseline))
            if actor in row.totals and row.totals[actor][0] <= baseline[0]:
                del row.totals[actor]

    def change(self, member, how, kind=None):
        """Rule 19: the index follows the stored rows."""
        before = self.rows[member].score()
        how(self.rows[member])
        if kind == "increment" and before is not None and self.mutation == "index_by_winner":
            return
        self.index.discard((before, member))
        if self.rows[member].score() is not None:
            self.index.add((self.rows[member].score(), member))

    def sweep(self):
        def erase(row):
            row.siblings = {dot: held for dot, held in row.siblings.items() if dot not in self.cleared}
        for member in MEMBERS:
            self.change(member, erase)
        self.cleared = frozenset()

    def read(self):
        if not self.cleared or self.mutation == "index_while_clearing":
            return sorted(self.index)
        scores = [(row.score(self.cleared), member) for member, row in self.rows.items()]
        return sorted(pair for pair in scores if pair[0] is not None)


def oracle(updates):
    """A score or increment counts unless an update has seen it, and overwrites or removes its member."""
    def counts(write):
        return not any(by.kind != "increment" and write.member in by.baselines and write.dot in by.seen
                       for by in updates)
    members, conflicts = [], set()
    for member in MEMBERS:
        writes = [u for u in updates if u.member == member and u.kind in (*WRITES, "increment") and counts(u)]
        scores = [(u.stamp, u.dot, u.number) for u in writes if u.kind == "set"]
        added = sum(u.number for u in writes if u.kind == "increment")
        ceilings = [u.number for u in writes if u.kind == "lt"] + [score for _, _, score in sorted(scores)[-1:]]
        base = max([u.number for u in writes if u.kind == "gt"] + sorted(ceilings)[:1], default=0)
        if writes:
            members.append((base + added, member))
        conflicts |= {u.dot for u in writes if u.kind == "lt" and u.number < base}
        conflicts |= {one[1] for one in scores if one != max(scores) or one[2] != base or min(ceilings) < base}
    return sorted(members), conflicts


def run_history(dice, mutation):
    replicas, updates = [Replica(actor, mutation) for actor in range(3)], []
    for _ in range(30):
        replica, other = dice.sample(replicas, 2)
        kind = dice.choice(["set", "set", "increment", "increment", "increment", "remove", "clear", "sweep"] +
                           ["learn"] * 4 + ["gt", "lt"] * 2)
        if kind == "sweep":
            replica.sweep()
        elif kind == "learn":
            for update in updates:
                if update.dot in other.clock - replica.clock:
                    replica.merge(update)
        else:
            number = Decimal(dice.randint(-9, 9)) / 10
            member = dice.choice(MEMBERS)
            shown = replica.rows[member].score(replica.cleared)
            if shown is not None and ((kind == "gt" and number <= shown) or (kind == "lt" and number >= shown)):
                continue
            updates.append(replica.mutate(kind, member, number, dice.randint(1, 3)))
            replica.merge(updates[-1])
        expected, conflicts = oracle([update for update in updates if update.dot in replica.clock])
        if replica.read() != expected:
            return f"found {replica.read()}, expected {expected}"[:150]
        found = {dot for row in replica.rows.values() for dot in row.conflicts(replica.cleared)}
        if found != conflicts:
            return f"found the conflicts {found}, expected {conflicts}"
    return None


def run_total(dice, mutation):
    """The error of an accepted increment is at most a twentieth of each term, or a 200th of the new score."""
    total = Decimal(0)
    for _ in range(10):
        amount = Decimal(dice.randint(-999, 999)).scaleb(dice.randint(-4, 4))
        shown = dice.choice([total, 0])  # A score or a baseline may cancel the total.
        after = add_to_total(total, amount, shown, mutation)
        if after is None:
            continue
        error = abs(after - total - amount)
        if 200 * error > abs(shown + amount) and any(20 * error > abs(term) > 0 for term in (total, amount)):
            return f"{total} and {amount} give {after}"
        total = after
    return None


def check(mutation, runs):
    for seed in range(runs):
        if wrong := run_history(random.Random(seed), mutation) or run_total(random.Random(seed), mutation):
            return f"seed {seed}: {wrong}"
    return None


def main():
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 500
    wrong, missed = check("", runs), 0
    print("the rules:", wrong or f"hold in {runs} runs")
    for mutation, what in MUTATIONS.items():
        found = check(mutation, runs)
        print(f"{what}: {found or 'NOT NOTICED'}")
        missed += found is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())
