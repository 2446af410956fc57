#!/usr/bin/env python3
"""Updates from another region that meet a paused script (rule 23 of docs/internals/replication.md).

Scripts run on one key, one after the other, and each may pause for any time. A stream brings updates of that key and
of another key. The model explores every order of arrivals, offers, acknowledgements and scripts, and requires:

- No script sees its key change.
- A deferred update enters before the key's next script, and an update of the other key waits for no script.
- No update is lost if a failover drops the waiting updates, although later updates have passed them.

Then each rule is left out in turn, and the program shows what goes wrong without it.
"""

import itertools
import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Sequence

MUTATIONS = ("an update enters a busy key", "no update passes", "the next script does not wait",
             "an acknowledgement covers earlier updates")


class State(NamedTuple):
    """Updates are numbered in the order of their stream."""
    outbox: FrozenSet[int]  # The sender keeps these updates until they are acknowledged.
    waiting: FrozenSet[int] = frozenset()
    merged: FrozenSet[int] = frozenset()
    script_saw: Optional[FrozenSet[int]] = None  # the updates of its key, if a script is paused
    is_awaited: bool = False  # An update of the scripts' key was deferred, and none has entered since.


def offers(state: State, of_key: FrozenSet[int], mutation: str) -> Iterator[State]:
    for update in sorted(state.waiting)[:1 if mutation == "no update passes" else None]:
        if update in of_key and state.script_saw is not None and mutation != "an update enters a busy key":
            yield state._replace(is_awaited=True)
        else:
            yield state._replace(waiting=state.waiting - {update}, merged=state.merged | {update},
                                 is_awaited=state.is_awaited and update not in of_key)


def steps(state: State, of_key: FrozenSet[int], mutation: str) -> Iterator[State]:
    yield from offers(state, of_key, mutation)
    if unsent := state.outbox - state.waiting - state.merged:
        yield state._replace(waiting=state.waiting | {min(unsent)})
    is_cumulative = mutation == "an acknowledgement covers earlier updates"
    acknowledged = frozenset(range(max(state.merged, default=-1) + 1)) if is_cumulative else state.merged
    yield state._replace(outbox=state.outbox - acknowledged)
    yield State(state.outbox, merged=state.merged)  # Another coordinator takes over.
    if state.script_saw is not None:
        yield state._replace(script_saw=None)
    elif not state.is_awaited or mutation == "the next script does not wait":
        yield state._replace(script_saw=state.merged & of_key)


def explore(stream: Sequence[bool], mutation: str) -> Optional[str]:
    """`stream` says for each update whether it writes the scripts' key."""
    updates = frozenset(range(len(stream)))
    of_key = frozenset(itertools.compress(range(len(stream)), stream))
    states = [State(updates)]
    for state in states:
        following = set(steps(state, of_key, mutation))
        if state.script_saw not in (None, state.merged & of_key):
            return "a script sees its key change"
        if state.outbox | state.waiting | state.merged != updates:
            return "an update is lost"
        if (state.waiting - of_key).difference(*(after.merged for after in following)):
            return "an update of another key waits for a script"
        if state.is_awaited and state.script_saw is None and any(after.script_saw is not None for after in following):
            return "a second script begins before a deferred update"
        states += following.difference(states)
    return None


def check(mutation: str) -> Optional[str]:
    streams = itertools.product((True, False), repeat=4)
    return next(filter(None, (explore(stream, mutation) for stream in streams)), None)


def main() -> int:
    wrong = check("")
    print("the rules:", wrong or "hold")
    found = [check(mutation) for mutation in MUTATIONS]
    for mutation, what in zip(MUTATIONS, found):
        print(f"{mutation}: {what or 'NOT NOTICED'}")
    return 1 if wrong or None in found else 0


if __name__ == "__main__":
    sys.exit(main())
