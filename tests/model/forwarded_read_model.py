#!/usr/bin/env python3
"""Executable specification of promises that travel with forwarded reads (rule 37 of docs/internals/replication.md).

It adds one action to coordinator_model.py: a client reads at a replica that does not coordinate. The replica forwards
the read to any other replica, together with the epoch that it has promised. The checks of coordinator_model.py apply.
A guarded write travels in the same way. Here it is a SET with a condition, which is a read if the condition fails.
"""
import argparse
import sys
from collections import namedtuple

import coordinator_model as base


class Replica(base.Replica):
    def forward(self, op, to):
        has_vote = self.standing == "vote"
        has_entered = self.logged_entered >= self.promised or "a promise counts before it has entered" in self.w.off
        is_synced = self.synced == len(self.disk) and has_entered
        self.send("FORWARD", to, op, self.promised if has_vote and is_synced else None)

    def receive(self, kind, src, sstart, body):
        if kind != "FORWARD":
            return super().receive(kind, src, sstart, body)
        op, promised = body
        # A duplicated frame does not run a write twice.
        if self.role == "active" and not op.done and (op.kind == "read" or op not in self.w.promises):
            self.w.promises[op] = self.w.last_promise[self.node] = (src, sstart, promised)
            self.request(op)

    def is_confirmed_by_promise(self, op):
        world = self.w
        promise = world.promises.get(op)
        if promise is not None and op.kind != "read" and "a forwarded write needs no promise" in world.off:
            return True
        if promise is None and "a promise counts for later reads" in world.off:
            promise = world.last_promise.get(self.node)
        if promise is None or promise[2] is None:
            return False
        src, start, promised = promise
        if promised != self.epoch and "the promise of any epoch confirms" not in world.off:
            return False
        return self.enough({self.node: self.start, src: start}, "read") or "one promise is always enough" in world.off

    def await_read(self, op, res):
        if not self.is_confirmed_by_promise(op):
            return super().await_read(op, res)
        self.w.count("promised")
        self.begin_read(op)
        rnd = ("of", op.num)
        self.confirms[rnd] = {node: base.INF for node in self.others()}
        self.reads.append([op, self.unsettled(op.key), res, rnd])
        self.serve()


class World(base.World):
    def __init__(self, cfg, off=(), trace=None):
        super().__init__(cfg, off, trace)
        self.promises, self.last_promise = {}, {}  # by read, and by coordinator
        self.starts = 0
        self.replicas = [Replica(self, node) for node in range(cfg.n)]

    def ask_at(self, replica, key, to, kind):
        op = base.Op(len(self.ops), key, kind, "v%d" % len(self.ops), self.now)
        self.ops.append(op)
        self.note("CLIENT op%d %s %s at %s" % (op.num, kind, key, "ABCDE"[replica.node]))
        replica.forward(op, to)

    def do_forward(self, v):
        replica = self.pick([one for one in self.ready() if one.role is None], v)
        if replica and len(self.ops) < self.max_ops:
            key, kind = self.pick(self.kinds, v * 7919 % 1)
            to = self.pick(replica.others(), v * 104729 % 1)
            self.ask_at(replica, key, to, kind if kind in ("nx", "xx") else "read")

    def does(self, word):
        """Adds words such as `B=A` and `B=A/xx` to scripts: B forwards a client's read or guarded write to A."""
        if word[1:2] == "=":
            self.ask_at(self.replicas["ABCDE".index(word[0])], "r", "ABCDE".index(word[2]), word[4:] or "read")
        return word[1:2] == "="


Config = namedtuple("Config", "name n r w world actions")
WEIGHTS = {"forward": 2}
THREE, FIVE = Config("N3 R2 W2", 3, 2, 2, World, WEIGHTS), Config("N5 R3 W3", 5, 3, 3, World, WEIGHTS)
CONFIGS = [THREE, Config("N4 R2 W3", 4, 2, 3, World, WEIGHTS), FIVE]
FOCUSES = [(), ("register", "cut"), ("conditional", "repair", "cut"), ("wipe", "restore")]

A_LEADS = "TA sA A>B/PRE A>C/PRE sB sC B>A C>A A>B/APP sB A>* B>* "
C_WRITES = "TC sC C>B/PRE sB B>C/PRO C:set C>B/APP sB sC B>C/ACK C>* "
# For each rule, a run that goes wrong without it. A has not heard that it was deposed.
SCRIPTS = {
    "the promise of any epoch confirms": (THREE, A_LEADS + C_WRITES + "sB B=A B>A/FOR sA"),
    "a forwarded write needs no promise": (THREE, A_LEADS + C_WRITES + "sB B=A/xx B>A/FOR sA"),
    "a promise counts for later reads": (THREE, A_LEADS + "B=A B>A/FOR sA " + C_WRITES + "A:read"),
    "one promise is always enough": (FIVE, A_LEADS + "TC sC C>D/PRE C>E/PRE sD sE D>C E>C C:set C>D/APP C>E/APP sC sD "
                                                     "sE D>C E>C C>* B=A B>A/FOR sA"),
    # C forwards the read that misses a write of A, and then elects A.
    "a promise counts before it has entered": (THREE, A_LEADS + "A:nx sA A>* TB sB B>C/PRE sC C>B/PRO C=B C>B/FOR sB "
                                                                "B>* TA TA sA A>C/PRE sC C>A/PRO"),
}


def main(purpose, configs, scripts):
    parser = argparse.ArgumentParser(description=purpose.splitlines()[0])
    parser.add_argument("--runs", type=int, default=200, help="random runs for each configuration and focus")
    runs, failures = parser.parse_args().runs, 0
    for cfg in configs:
        for focus in FOCUSES:
            seed, what, done, _, counts = base.explore(cfg, range(runs if cfg.n == 3 else runs // 4), (), focus)
            verdict = f"VIOLATION {what}, seed {seed}" if what else ""
            print("%-9s %-24s %6d runs %6d reads without a round  %s" % (
                cfg.name, ",".join(focus) or "all", done, counts.get("promised", 0), verdict))
            failures += what is not None
    print("\nRules switched off, one at a time")
    for rule, (cfg, text) in scripts.items():
        kept, broken = base.script(cfg, text)[0], base.script(cfg, text, (rule,))[0]
        print("%-38s %s %s" % (rule, broken or "MISSED", f"RULES FAIL: {kept}" if kept else ""))
        failures += broken is None or kept is not None
    return failures


if __name__ == "__main__":
    sys.exit(1 if main(__doc__, CONFIGS, SCRIPTS) else 0)
