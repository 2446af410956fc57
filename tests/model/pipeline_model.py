#!/usr/bin/env python3
"""Every command of a pipeline on one key gets its true reply across failovers (rules 46 and 50).

A command is a read (r), a write that always makes an update (w), or a write that may change nothing (m). A request is
one command or a bundle. The coordinator runs requests in their order, and only an update leaves a receipt. A failover
loses all replies that have not arrived. The sender repeats each request without a receipt, which is wrong if a later
request has made an update. receipt_model.py specifies the inquiries, which are one step here.
"""

import itertools
import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

MUTATIONS = {"a write does not wait for a read": "m", "a write waits only for reads": "r"}


class State(NamedTuple):
    held: str
    in_flight: Tuple[str, ...] = ()
    receipts: Tuple[bool, ...] = ()  # for the requests in flight that have run


def check(_: str, mutation: str) -> None:
    awaited = set(MUTATIONS.get(mutation, "rm"))

    def moves(state: State) -> Iterator[Tuple[str, State]]:
        held, in_flight, receipts = state
        if not in_flight:
            for size in range(1, len(held) + 1):
                yield f"send {held[:size]}", State(held[size:], (held[:size],))
        elif held and len(in_flight[0]) == 1 and (held[0] == "r" or awaited.isdisjoint(in_flight)):
            yield f"send {held[0]}", State(held[1:], in_flight + (held[0],), receipts)
        for request in in_flight[len(receipts):][:1]:
            for updates in sorted({"w" in request, set(request) != {"r"}}):
                yield f"run {request}", State(held, in_flight, receipts + (updates,))
        for at in range(len(receipts)):
            require(all(receipts[:at]) or not receipts[at], "a failover would lose a reply for good")
            yield "reply", State(held, in_flight[:at] + in_flight[at + 1:], receipts[:at] + receipts[at + 1:])
        yield "failover", State(held, in_flight[sum(receipts):])

    for commands in itertools.product("rwm", repeat=5):
        Graph(State("".join(commands)), moves).require_progress(State("").__eq__, ("send", "run", "reply"))


if __name__ == "__main__":
    sys.exit(report(check, ["one key"], dict.fromkeys(MUTATIONS, "one key")))
