#!/usr/bin/env python3
"""Runs every pair of concurrent commands on absent, short, long and sparse strings, in both orders of time (rule 84).

A third region is down at first, which holds the background cleanup back. The results must be the same before and after
that cleanup. Pieces have 1,024 bytes, which only the choice of offsets takes into account."""

import itertools
from dataclasses import dataclass

from backups import YEAR_2200_MS, pipeline
from cluster import LONG_RUN, Cluster, ClusterTest, insist, main
from resp_client import Client
from string_oracle import (CHANGE_KINDS, KEY, OTHER_KEY, Command, Kind, Value, Words, append, delete, increment,
                           outcomes, replace, reset, set_bit, set_fields, set_range)
from string_races import (await_cleanup, await_newest_format, await_second_region, has_unfolded_changes, let_time_pass,
                          losing_values)

BORDER = 8 * 1024
LONG = b"o" * 1023 + b"\0\xff\xff" + b"o" * 4090  # A short APPEND crosses the border at 5,120 bytes.
SPARSE = [set_bit(1), set_fields(24, 65535, BORDER - 8), set_bit(8 * 9212)]
# One region makes these starts, and the other region receives them.
SHARED_STARTS = {"absent": [], "short": [replace(b"old text")], "short bitmap": [set_bit(1), set_bit(70)],
                 "long": [replace(LONG)], "log": [append(LONG[:5000], LONG[5000:])], "sparse": SPARSE}
# Each region makes these starts for itself.
EQUAL_STARTS = {"equal and long": [replace(LONG)]}
if LONG_RUN:
    SHARED_STARTS |= {"empty": [replace(b"")], "nearly long": [replace(LONG[:4092])], "full": [append(LONG + b"full")]}
    EQUAL_STARTS |= {"equal and empty": [replace(b"")], "equal zeros": [set_range(5115, b"\0")]}


def commands_of(side: int) -> dict[str, Command]:
    """The two sides write different bytes."""
    def text(name: str, size: int = 8) -> bytes:
        return (f"{'EU'[side]}{name}".encode() * size)[:size]

    stored = text("stored", 4200)
    commands = {
        "DEL": delete("DEL", KEY),
        "reset": reset(40 + side),
        "short SET": replace(text("short")),
        "long SET": replace(text("long", 4200)),
        "BITOP": replace(stored, ("BITOP", "OR", KEY, f"source {side}")),
        "EXPIRE": Command(Kind.EXPIRE, [("PEXPIREAT", KEY, YEAR_2200_MS)], lambda value: value),
        "first bit": set_bit(0),
        "cleared bit": set_bit(1, 0),
        "bit at a border": set_bit(BORDER - 1 - side),
        "far bit": set_bit(12 * BORDER + side),
        "first bytes": set_range(0, text("first")),
        "record": set_range(200 + 8 * side, text("record")),
        "record on a border": set_range(1016 + 2 * side, text("border", 16)),
        "range over the end": set_range(3000, text("wide", 2130 + side)),
        "far range": set_range(11_260, text("far")),
        "half byte": set_fields(4, 9, 800 + 4 * side),
        "two fields": set_fields(8, 200 + side, 24, 4 * BORDER + 400 * side - 4),
        "counter on a border": increment(24, BORDER - 8),
        "APPEND": append(text("append", 8 + side)),
        "run of appends": append(text("one"), text("two", 1100), text("three")),
    }
    if LONG_RUN:
        script = "redis.call('APPEND', KEYS[1], ARGV[1]) redis.call('APPEND', KEYS[1], ARGV[2])"
        run = append(text("lua"), text("more"))
        commands |= {
            "GETDEL": delete("GETDEL", KEY),
            "past TTL": delete("PEXPIREAT", KEY, 1),
            "RENAME away": delete("EVAL", "redis.pcall('RENAME', KEYS[1], KEYS[2]) redis.call('DEL', KEYS[2])", 2,
                                  KEY, OTHER_KEY),
            "RENAME": replace(stored, ("APPEND", OTHER_KEY, stored), ("RENAME", OTHER_KEY, KEY)),
            "COPY": replace(stored, ("COPY", f"source {side}", KEY, "REPLACE")),
            "long APPEND": append(text("large", 4500)),
            "script": Command(Kind.APPEND, [("EVAL", script, 1, KEY, *run.texts)], run.apply, texts=run.texts),
        }
    return commands


@dataclass
class Race:
    key: str
    start: list[Command]
    is_shared: bool
    earlier_side: int
    earlier: Command
    later: Command

    def lines(self, *commands: Command) -> list[Words]:
        other_key = f"{{{self.key}}} {'later' if self.later in commands else 'earlier'}"
        names: dict[object, str] = {KEY: self.key, OTHER_KEY: other_key}
        return [tuple(names.get(word, word) for word in line) for command in commands for line in command.lines]

    def find_fault(self, value: Value, conflicts: list[bytes]) -> str | None:
        start = None
        for command in self.start:
            start = command.apply(start)
        right = outcomes(start, self.earlier, self.later)
        if any(outcome.matches(value, conflicts) for outcome in right):
            return None
        known = {self.later.apply(self.earlier.apply(start)): "both", start: "the start",
                 self.earlier.apply(start): "the earlier", self.later.apply(start): "the later", None: "nothing"}

        def describe(one: Value, has_conflict: bool) -> str:
            return known.get(one, f"{len(one or b'')} other bytes") + (" with a conflict" if has_conflict else "")

        return f"{self.key}: found {describe(value, bool(conflicts))}, expected " + " or ".join(
            describe(outcome.value, outcome.loser is not None) for outcome in right)


def all_races() -> list[Race]:
    """The suite long lets each region be the earlier one in each race. Otherwise the regions take turns."""
    sides, races = (commands_of(0), commands_of(1)), []
    for (i, name), (j, first), (k, second), side in itertools.product(
            enumerate(SHARED_STARTS | EQUAL_STARTS), enumerate(sides[0]), enumerate(sides[0]), (0, 1)):
        earlier, later, is_shared = sides[side][first], sides[1 - side][second], name in SHARED_STARTS
        if (is_shared or {earlier.kind, later.kind} <= CHANGE_KINDS) and (LONG_RUN or (i + j + k) % 2 == side):
            races.append(Race(f"{name}: {first} in {('eu', 'us')[side]}, then {second}",
                              (SHARED_STARTS | EQUAL_STARTS)[name], is_shared, side, earlier, later))
    return races


def run_races(cluster: Cluster, clients: list[Client], races: list[Race]) -> None:
    """Runs the races in eu and us, and leaves ap stopped."""
    for side, client in enumerate(clients):
        insist(client, "SETRANGE", f"source {side}", 0, commands_of(side)["BITOP"].apply(None))
    pipeline(clients[0], [line for race in races if race.is_shared for line in race.lines(*race.start)])
    cluster.atoll("digest", "--wait", "100")
    cluster.kill("ap")
    cluster.cut("eu", "us")
    for client in clients:
        pipeline(client, [line for race in races if not race.is_shared for line in race.lines(*race.start)])
    for is_earlier in (True, False):
        let_time_pass(*clients)
        for side, client in enumerate(clients):
            pipeline(client, [line for race in races if (race.earlier_side == side) == is_earlier
                              for line in race.lines(race.earlier if is_earlier else race.later)])
    cluster.heal()
    await_second_region(*clients)


class Pairs(ClusterTest):
    def judge(self, client: Client, races: list[Race]) -> list[Value]:
        values, conflicts = pipeline(client, [("GET", race.key) for race in races]), losing_values(client)
        faults = [fault for race, value in zip(races, values)
                  if (fault := race.find_fault(value, conflicts.get(race.key, [])))]
        self.assertEqual(len(faults), 0, f"of {len(races)} races:\n" + "\n".join(faults[::1 + len(faults) // 150]))
        counts = pipeline(client, [("BITCOUNT", race.key) for race in races])
        self.assertEqual([race.key for race, value, count in zip(races, values, counts)
                          if int.from_bytes(value or b"", "big").bit_count() != count], [])
        return list(values)

    def test_every_pair_merges_by_the_rules_before_and_after_the_cleanup(self) -> None:
        cluster, races = self.enterContext(Cluster(regions="eu,us,ap", nodes=1, partitions=4)), all_races()
        await_newest_format(cluster)
        clients = [self.enterContext(Client(cluster.port(node))) for node in ("eu-1", "us-1")]
        run_races(cluster, clients, races)
        before = self.judge(clients[0], races)
        self.assertTrue(before == pipeline(clients[1], [("GET", race.key) for race in races]), "the regions differ")
        self.assertTrue(has_unfolded_changes(cluster, races[-1].key), "the cleanup has not waited")

        cluster.start("ap")
        cluster.atoll("digest", "--wait", "200")
        await_cleanup(cluster, [race.key for race in races[::-7 if LONG_RUN else -41]])
        after = self.judge(self.enterContext(Client(cluster.port("ap-1"))), races)
        self.assertEqual([race.key for race, old, new in zip(races, before, after) if old != new], [])


if __name__ == "__main__":
    main()
