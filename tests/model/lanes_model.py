#!/usr/bin/env python3
"""Every order that the lanes of a link allow suits the receiver, and every message can leave (rule 80)."""

import itertools
import sys
from typing import Iterator, Tuple

from state_graph import Graph, report, require

LANES = {"vote": 0, "restart": 0, "reply": 1, "request": 2, "fence": 2, "update": 3, "reply to update": 3,
         "election": 3, "new revision": 3, "large reply": 4, "service": 5, "chunk": 6}
# The receiver relies on the order of each of these pairs.
NEEDED = {
    ("request", "request"): "a pipeline runs out of order",
    ("update", "update"): "a commit arrives before its update",
    ("update", "fence"): "a handover arrives before the last updates",
    ("fence", "update"): "an update arrives before its topology file",
    ("fence", "request"): "a request reaches the heir before the handover",
    ("reply", "fence"): "a joining node is answered before it hears that it is catching up",
    ("update", "reply to update"): "the receiver has forgotten the value that an update omits",
    ("update", "election"): "a promise names updates that the candidate has to fetch again",
    ("vote", "new revision"): "a vote counts for a revision that its sender did not know",
    ("new revision", "request"): "a pull is ignored because of its sender's revision",
    ("chunk", "restart"): "a chunk of a lost disk counts for the next incarnation",
}
MUTATIONS = dict.fromkeys(("lanes are unordered", "fences are requests", "replies are overtaken", "headers overtake",
                           "revisions overtake"), "three messages")


def waits(earlier: str, later: str, mutation: str) -> bool:
    rules = {
        "lanes are unordered": LANES[earlier] == LANES[later],
        "fences are requests": "fence" in (earlier, later) and 3 in (LANES[earlier], LANES[later]),
        "replies are overtaken": LANES[earlier] == 1 and LANES[later] != 0,
        "headers overtake": "restart" in (earlier, later),
        "revisions overtake": "new revision" in (earlier, later) and LANES[later] > 1,
    }
    return any(holds for name, holds in rules.items() if name != mutation)


def check(_scenario: str, mutation: str) -> None:
    def moves(queue: Tuple[str, ...]) -> Iterator[Tuple[str, Tuple[str, ...]]]:
        for i, message in enumerate(queue):
            blockers = {earlier for earlier in queue[:i] if waits(earlier, message, mutation)}
            if message in ("vote", "reply"):
                require(blockers <= {message, "restart"}, "a small message waits for a large one")
            if not blockers:
                for earlier in queue[:i]:
                    require((earlier, message) not in NEEDED, NEEDED.get((earlier, message), ""))
                yield f"send {message}", queue[:i] + queue[i + 1:]

    for sent in itertools.product(LANES, repeat=3):
        Graph(sent, moves).require_progress(lambda queue: not queue, ("send",))


if __name__ == "__main__":
    sys.exit(report(check, ["three messages"], MUTATIONS))
