#!/usr/bin/env python3
"""Queue entries and the earlier writes of their connection (rule 50 of docs/internals/replication.md).

The model runs every pipeline of four writes on three groups. Requests take effect in any order, and any request may
fail. A transaction commits its groups together, which commit_model.py specifies. The requirements are:

- No reader sees an entry while an earlier write of another kind and group is missing.
- No write overtakes an earlier write of its group.
- No pipeline waits forever.

Then each rule is changed in turn, and the program shows what goes wrong.
"""

import itertools
import sys
from typing import Iterator, NamedTuple, Optional, Sequence

MUTATIONS = ("an entry waits only for lower kinds", "an entry follows a failed write", "a group has no order")
GROUPS, PLAIN = "abc", 0


class Write(NamedTuple):
    group: str
    kind: int


Program = Sequence[Write]


def jobs_of(program: Program, entry: int) -> set[int]:
    group, kind = program[entry]
    return {at for at in range(entry) if kind not in (PLAIN, program[at].kind) and program[at].group != group}


def check_pipeline(program: Program, mutation: str) -> Optional[str]:
    states = [("open",) * len(program)]
    for state in states:
        following = set()
        for at, write in enumerate(program):
            jobs = jobs_of(program, at)
            lane = {earlier for earlier in range(at) if program[earlier].group == write.group}
            if state[at] == "done" and any(state[job] != "done" for job in jobs):
                return "an entry of a pipeline overtakes its job"
            if state[at] == "done" and any(state[earlier] == "open" for earlier in lane):
                return "a write overtakes a write of its group"
            if mutation == "an entry waits only for lower kinds":
                jobs = {job for job in jobs if program[job].kind < write.kind}
            awaited = jobs if mutation == "a group has no order" else jobs | lane
            if state[at] != "open" or any(state[earlier] == "open" for earlier in awaited):
                continue
            following.add(state[:at] + ("failed",) + state[at + 1:])
            if all(state[job] == "done" for job in jobs) or mutation == "an entry follows a failed write":
                following.add(state[:at] + ("done",) + state[at + 1:])
        if "open" in state and not following:
            return "a pipeline waits forever"
        states += sorted(following.difference(states))
    return None


def findings(mutation: str) -> Iterator[Optional[str]]:
    for program in itertools.product([Write(group, kind) for group in GROUPS for kind in range(3)], repeat=4):
        if GROUPS.startswith("".join(dict.fromkeys(write.group for write in program))):  # The names do not matter.
            yield check_pipeline(program, mutation)


def main() -> int:
    wrong, *found = (next(filter(None, findings(mutation)), None) for mutation in ("", *MUTATIONS))
    print("the rules:", wrong or "hold")
    for mutation, what in zip(MUTATIONS, found):
        print(f"{mutation}: {what or 'NOT NOTICED'}")
    return 1 if wrong or None in found else 0


if __name__ == "__main__":
    sys.exit(main())
