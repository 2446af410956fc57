#!/usr/bin/env python3
"""Which copies of a repair are written back (rule 117 of docs/internals/replication/moves.md, "Repairs", step 6).

A surviving node has written a value. The origin has got that value, and has moved it to another partition. The
addition never arrives. The origin has also made an unrelated move in the partition, before it got the value or after
its removal. The writer and a second survivor get updates from streams, by syncs from the origin, or by syncs that a
survivor passes on. Both can delete the value, and the second survivor's partition can be erased. A third survivor
only relays updates. From the moment at which the writer has the removal, the model checks:

- A value that no client has deleted has a copy that is written back.
- If the survivors have converged, a deleted value stays deleted. That needs a node that has got the delete before its
  sync from the origin, and has since had no unordered removal and no erasure.

Each condition is then left out in turn.
"""

import sys
from collections.abc import Iterator
from typing import NamedTuple

from state_graph import Graph, report, require

VALUE, REMOVAL, OTHER_MOVE, DELETE, MARKER = "value", "removal", "other move", "delete", "marker"
NO_SYNC, PASSED_ON, DIRECT = range(3)
WRITER, RELAY = 0, 2
# A scenario lists the states in which the origin can send a sync.
SCENARIOS = {
    "other move first": [{OTHER_MOVE}, {OTHER_MOVE, VALUE, REMOVAL}],
    "other move last": [{VALUE, REMOVAL}, {VALUE, REMOVAL, OTHER_MOVE}],
}
MUTATIONS = {
    "no copy is superseded": "other move first",
    "a node vouches for the values of its sync": "other move first",
    "a node vouches for an overtaken value": "other move last",
    "a lagging node vouches": "other move first",
    "a node vouches for an erased partition": "other move last",
}


class Node(NamedTuple):
    updates: frozenset[str] = frozenset()  # A removal or a delete brings the value's dot along.
    has_copy: bool = False
    path: int = NO_SYNC
    had_dot_before: bool = False  # The version vector before the repair's first sync had the value's dot.
    has_dot_from_sync: bool = False
    knew_of_delete: bool = False  # Only the check uses this field.

    def holds_value(self) -> bool:
        return VALUE in self.updates and self.updates.isdisjoint({REMOVAL, DELETE})

    def take(self, updates: frozenset[str], is_watched: bool) -> "Node":
        after = self._replace(updates=self.updates | updates)
        return after._replace(has_copy=self.has_copy or (is_watched and self.holds_value() and not after.holds_value()))


State = tuple[Node, ...]


class Survivors:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.syncs_of_origin = [frozenset(updates) for updates in SCENARIOS[scenario]]
        self.mutation = mutation

    def sync(self, node: Node, updates: frozenset[str], path: int) -> Node:
        if REMOVAL in node.updates:
            updates -= {MARKER}
        if (updates - node.updates).isdisjoint({REMOVAL, OTHER_MOVE}):
            return node.take(updates, False)
        if node.path == NO_SYNC:
            is_hasty = self.mutation == "a node vouches for the values of its sync"
            node = node._replace(had_dot_before=VALUE in (updates if is_hasty else node.updates),
                                 knew_of_delete=DELETE in node.updates and path == DIRECT)
        return node.take(updates, True)._replace(path=max(node.path, path),
                                                 has_dot_from_sync=node.has_dot_from_sync or VALUE in updates)

    def erase(self, node: Node) -> Node:
        keeps_clock = self.mutation == "a node vouches for an erased partition"
        return Node(has_copy=node.has_copy, path=node.path, had_dot_before=node.had_dot_before and keeps_clock)

    def vouches(self, node: Node) -> bool:
        if node.path != DIRECT or self.mutation == "no copy is superseded":
            return False
        if MARKER in node.updates and self.mutation != "a node vouches for an overtaken value":
            return False
        if REMOVAL not in node.updates and self.mutation != "a lagging node vouches":
            return False
        is_in_repair = not node.updates.isdisjoint({REMOVAL, OTHER_MOVE})
        return node.had_dot_before or (is_in_repair and VALUE in node.updates and not node.has_dot_from_sync)

    def check_write_back(self, s: State) -> None:
        if REMOVAL not in s[WRITER].updates:
            return
        have_converged = len({node.updates - {MARKER} for node in s if node.updates}) == 1
        is_vouched_for = any(self.vouches(node) for node in s)
        is_written_back = any(node.has_copy and not (node.path == PASSED_ON and is_vouched_for) for node in s)
        if all(DELETE not in node.updates for node in s):
            require(is_written_back, "the value is lost")
        elif have_converged and any(node.knew_of_delete and MARKER not in node.updates for node in s):
            require(not is_written_back or any(node.has_copy and node.path != PASSED_ON for node in s),
                    "a passed-on sync revives the deleted value")

    def changes(self, s: State, index: int) -> Iterator[tuple[str, Node]]:
        node = s[index]
        yield "the value", node.take(frozenset({VALUE}), False)
        for sender, other in enumerate(s):
            yield f"a sync from {sender}", self.sync(node, other.updates, PASSED_ON)
        if index == RELAY:
            return
        if node.holds_value() or any(DELETE in other.updates for other in s):
            yield "the delete", node.take(frozenset({VALUE, DELETE}), False)
        if REMOVAL not in node.updates and self.syncs_of_origin[0] - {VALUE, REMOVAL} <= node.updates:
            yield "the unordered removal", node.take(frozenset({VALUE, REMOVAL, MARKER}), True)
        for updates in self.syncs_of_origin:
            yield f"a direct sync of {sorted(updates)}", self.sync(node, updates, DIRECT)
        # A delete that only this node has would be lost.
        if index != WRITER and (DELETE not in node.updates or DELETE in s[WRITER].updates):
            yield "erased", self.erase(node)

    def moves(self, s: State) -> Iterator[tuple[str, State]]:
        self.check_write_back(s)
        for index in range(len(s)):
            for name, node in self.changes(s, index):
                yield f"{index} gets {name}", (*s[:index], node, *s[index + 1:])


def check(scenario: str, mutation: str) -> None:
    Graph((Node(frozenset({VALUE})), Node(), Node()), Survivors(scenario, mutation).moves)


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))
