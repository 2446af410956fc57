#!/usr/bin/env python3
"""Executable specification of read barriers (rule 73 of docs/internals/replication.md).

It adds one action to coordinator_model.py: a follower asks any other replica for its read point, and then answers a
client's read from its own rows. A read that the rule would forward stays unanswered. The checks of
coordinator_model.py apply. The simulator's runs `barriers: ...` cover locks, TTLs and the order of a pipeline.
"""
import sys

import coordinator_model as base
import forwarded_read_model as forwarded


class Replica(base.Replica):
    def forward(self, op, to):
        if op.kind == "read":
            self.send("BARRIER", to, op)

    def has_entered(self):
        return self.synced == len(self.disk) and self.logged_entered >= self.promised

    def on_barrier(self, src, start, op):
        if self.role != "active" or self.closed():
            return
        self.log_entered(self.epoch)
        self.sync()
        if self.enough({self.node: self.start, src: start}, "read") or "two replicas are always enough" in self.w.off:
            self.send("POINT", src, op, start, self.epoch, set(self.recs) - self.pending(), set(self.recs))

    def on_point(self, op, start, epoch, applied, logged):
        off = self.w.off
        if "a point serves later reads" in off:
            op = self.w.ops[-1]
        if start != self.start or self.standing != "vote" or op.done:
            return
        if not (self.promised == epoch and self.has_entered()) and "the follower ignores its promise" not in off:
            return
        if not logged <= set(self.recs) and "the follower may lack updates" not in off:
            return
        if self.unsettled(op.key) and "the key may have uncommitted updates" not in off:
            return
        if set(self.recs) - self.pending() <= applied:
            self.w.count("promised")
            op.missed = {dot for dot, made in self.w.conditional.items() if made < epoch and dot not in logged}
            self.w.reply(op, base.shown(self.rows(), op.key), None)

    def receive(self, kind, src, sstart, body):
        if kind == "BARRIER":
            self.on_barrier(src, sstart, *body)
        elif kind == "POINT":
            self.on_point(*body)
        else:
            super().receive(kind, src, sstart, body)


class World(forwarded.World):
    def __init__(self, cfg, off=(), trace=None):
        super().__init__(cfg, off, trace)
        self.starts = 0
        self.replicas = [Replica(self, node) for node in range(cfg.n)]


THREE, FOUR, FIVE = (cfg._replace(world=World) for cfg in forwarded.CONFIGS)
A_LEADS, B_READS = forwarded.A_LEADS, "sB B=A B>A/BAR A>B/POI"
WITHOUT_B = "A:set sA A>C/APP sC C>A/ACK "
# For each condition, this lists a run that goes wrong without it.
SCRIPTS = {
    "the follower may lack updates": (THREE, A_LEADS + WITHOUT_B + B_READS),
    "the key may have uncommitted updates": (THREE, A_LEADS + "A:nx sA A>B/APP sB B>A/ACK " + B_READS),
    "a point serves later reads": (THREE, A_LEADS + "B=A B>A/BAR " + WITHOUT_B + "B=A A>B/POI"),
    # B has not logged the epoch under which its read misses a write of C.
    "the follower ignores its promise": (THREE, "TC sC C>B/PRE sB B>C C:nx sC C>* TA TA sA A>B/PRE sB B>A/PRO " +
                                         B_READS + " A>* TC TC sC C>B/PRE sB B>C/PRO"),
    "two replicas are always enough": (FIVE, A_LEADS + "TC sC C>D/PRE C>E/PRE sD sE D>C E>C C:set C>D/APP C>E/APP sC "
                                                       "sD sE D>C E>C C>* " + B_READS),
}

if __name__ == "__main__":
    sys.exit(1 if forwarded.main(__doc__, [THREE, FOUR], SCRIPTS) else 0)
