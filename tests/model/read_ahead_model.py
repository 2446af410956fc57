#!/usr/bin/env python3
"""Pipelined reads of one group are linearizable and in order, although some are read ahead (rule 66).

The group's state is the number of its committed updates. Other clients update it at any time, and a failover drops an
uncommitted update. The read-ahead may decline any key. An ordinary read returns the committed state, which
coordinator_model.py specifies together with the confirmation of epochs.
"""

import itertools
import sys
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

COMMANDS, UPDATES = 3, 2
UNCOMMITTED, OVERTAKES, EARLY = MUTATIONS = ("an uncommitted update is shown", "findings are used behind a fallback",
                                             "a finding serves a command that arrives later")


class State(NamedTuple):
    committed: int = 0
    applied: int = 0
    arrivals: Tuple[int, ...] = ()  # the committed state when each command arrived
    findings: Tuple[Optional[int], ...] = ()  # for the next commands; None is a declined key
    replies: Tuple[int, ...] = ()


def check(_: str, mutation: str) -> None:
    def moves(s: State) -> Iterator[Tuple[str, State]]:
        if s.applied < UPDATES:
            yield "write", s._replace(applied=s.applied + 1)
        yield "commit", s._replace(committed=s.applied)
        yield "failover", s._replace(applied=s.committed)
        if len(s.arrivals) < COMMANDS:
            yield "arrive", s._replace(arrivals=s.arrivals + (s.committed,))
        waiting = len(s.arrivals) - len(s.replies)
        if waiting and not s.findings:
            shown = s.applied if s.applied == s.committed or mutation == UNCOMMITTED else None
            for findings in itertools.product((None, shown), repeat=waiting + (mutation == EARLY)):
                yield "read ahead", s._replace(findings=findings)
        elif waiting:
            reply, rest = s.findings[0], s.findings[1:]
            if reply is None:
                reply, rest = s.committed, rest if mutation == OVERTAKES else (None,) * len(rest)
            require(s.arrivals[len(s.replies)] <= reply <= s.committed, "a reply is not linearizable")
            require(reply >= max(s.replies, default=0), "a read overtakes an earlier read")
            yield "reply", s._replace(findings=rest, replies=s.replies + (reply,))

    Graph(State(), moves).require_progress(lambda s: len(s.replies) == COMMANDS, ("arrive", "read", "reply"))


if __name__ == "__main__":
    sys.exit(report(check, ["one group"], dict.fromkeys(MUTATIONS, "one group")))
