#!/usr/bin/env python3
"""A story for ring_model.py: a ring change need not wait until the followers have applied a conditional write.

A busy partition always has such a write. Here B and D have logged it, and never hear of its commit. The new ring begins
to count alone, the coordinator loses its disk, and the write must survive.
"""
import sys

from coordinator_model import script
from ring_model import AT_D, BEGIN, BOTH, NEW, TWO_REPLACED, stage_of

STORY = BEGIN + BOTH + "A:nx sA A>B/APP A>D/APP sB sD B>A/ACK D>A/ACK A>* sA " + NEW + "A>* wA " + AT_D

if __name__ == "__main__":
    violation, world = script(TWO_REPLACED, STORY)
    has_moved = not violation and world.ops[0].done and stage_of(world.ops[1].id_epoch) == 2
    sys.exit(0 if has_moved else violation or "the change has waited")
