#!/usr/bin/env python3
"""A refused command lets no later write of its transaction take effect, and no write of its own group (rule 24).

The commands of each group form one update, and the updates may run in any order. The model tries every order for
every short transaction, with each command as the refused one. It assumes that a dry run and the real run agree, which
other clients can prevent by enlarging a key in between. Then each condition is left out in turn.
"""

import itertools
import sys
from typing import List, NamedTuple, Optional, Sequence

GROUPS = "abc"
MUTATIONS = ("the group commits", "later groups run", "overtaken groups get no dry run")


class Command(NamedTuple):
    group: str
    writes: bool


def committed_writes(commands: Sequence[Command], order: Sequence[str], refused: int, mutation: str) -> List[int]:
    steps = [[index for index, command in enumerate(commands) if command.group == group] for group in order]
    writes = [[index for index in step if commands[index].writes] for step in steps]
    for place, step in enumerate(steps):
        is_overtaken = any(index < write for index in step for write in itertools.chain(*writes[:place]))
        if is_overtaken and refused in step and mutation != "overtaken groups get no dry run":
            return []
    committed: List[int] = []
    for step, own in zip(steps, writes):
        if refused not in step or mutation == "the group commits":
            committed += [index for index in own if index != refused]
        if refused in step and mutation != "later groups run":
            break
    return committed


def find_fault(mutation: str) -> Optional[str]:
    kinds = [Command(group, writes) for group in GROUPS for writes in (False, True)]
    for commands in itertools.product(kinds, repeat=4):
        for order, refused in itertools.product(itertools.permutations(GROUPS), range(len(commands))):
            for write in committed_writes(commands, order, refused, mutation):
                if write > refused or commands[write].group == commands[refused].group:
                    return f"write {write} takes effect although command {refused} is refused: {commands}, {order}"
    return None


def main() -> int:
    wrong = find_fault("")
    print("the rule:", wrong or "holds")
    faults = [find_fault(mutation) for mutation in MUTATIONS]
    for mutation, fault in zip(MUTATIONS, faults):
        print(f"{mutation}: {fault or 'NOT NOTICED'}")
    return 1 if wrong or None in faults else 0


if __name__ == "__main__":
    sys.exit(main())
