#!/usr/bin/env python3
"""Commands that Redis 7.4 lacks work on every path that a command can take."""

import hashlib
from pathlib import Path
from typing import Any

from cluster import Cluster, ClusterTest, main, wait_until
from resp_client import Client, Error
from wait_test import USERS, pipeline

SHOP = ('[[user]]\nname = "shop"\nread = ["*"]\nwrite = ["shop*"]\n'
        f'secrets = ["password:{hashlib.sha256(b"password-of-shop").hexdigest()}"]\n')
DELIFEQ = [
    ("SET {k}a mine", "OK"), ("DELIFEQ {k}a other", 0), ("GET {k}a", b"mine"), ("DELIFEQ {k}a mine", 1),
    ("DELIFEQ {k}a mine", 0), ("INCR {k}a", 1), ("DELIFEQ {k}a 01", 0), ("DELIFEQ {k}a 1", 1),
    ("SET {k}a mine", "OK"), ("DELIFEQ {k}a min", 0), ("DELIFEQ {k}a miner", 0), ("SETBIT {k}a 4000000000 1", 0),
    ("DELIFEQ {k}a mine", 0), ("SET {k}a 1 IFEQ mine", None), ("DELEX {k}a IFNE mine", 1),
    ("SADD {k}a mine", 1), ("DELIFEQ {k}a mine", "WRONGTYPE"), ("DEL {k}a", 1)]
MSETEX = [
    ("MSETEX 1 {k}a 1 XX", 0), ("MSETEX 2 {k}a 0 {k}a 1 NX", 1), ("MSETEX 2 {k}b 2 {k}a 2 NX", 0),
    ("MSETEX 2 {k}a 2 {k}b 2 XX", 0), ("MGET {k}a {k}b", [b"1", None]), ("SADD {k}b m", 1),
    ("MSETEX 2 {k}a 3 {k}b 4 EXAT 4000000000 XX", 1), ("MSETEX 2 {k}a 5 {k}b 6 KEEPTTL", 1),
    ("EXPIRETIME {k}b", 4000000000), ("MSETEX 1 {k}a 7", 1), ("TTL {k}a", -1),
    *((f"MSETEX {count} {{k}}a 8", "ERR") for count in (0, -1, "x", 2, 2**63 - 1)),
    *((f"MSETEX 1 {{k}}a 8 {options}", "ERR") for options in ("GET", "NX XX", "EX", "EX 0", "PX 9 KEEPTTL")),
    ("MGET {k}a {k}b", [b"7", b"6"]), ("MSETEX 2 {k}a 9 {k}b 9 PXAT 1", 1), ("EXISTS {k}a {k}b", 0),
    ("MSETEX 2 {k}a 1 {k}b 1 NX EX 5000", 1), ("DEL {k}a {k}b", 2)]
HASH = "9555e8555c62dcfd"  # Redis 8 returns this digest for "hello".
COMPARISONS = [
    ("SET {k}a 1 IFEQ 0", None), ("DELEX {k}a IFNE 0", 0), ("DIGEST {k}a", None), ("SET {k}a 1 IFNE 0", "OK"),
    ("INCR {k}a", 2), ("SET {k}a 3 IFEQ 2 EXAT 4000000000", "OK"), ("SET {k}a 4 IFEQ 2 GET PXAT 1", b"3"),
    ("SET {k}a hello KEEPTTL GET IFEQ 3", b"3"), ("EXPIRETIME {k}a", 4000000000), ("DIGEST {k}a", HASH.encode()),
    ("SET {k}a hello IFDEQ " + HASH, "OK"), ("TTL {k}a", -1), ("SET {k}a 5 IFDNE " + HASH, None),
    *(("SET {k}a 6 " + options, "ERR") for options in ("IFEQ", "IFEQ hello XX", "IFEQ hello IFNE 1", "IFDNE 1")),
    *(("DELEX {k}a " + options, "ERR") for options in ("IFEQ", "IF hello", "IFDNE " + "x" * 16)),
    ("MSETEX 1 {k}a 7 IFEQ hello", "ERR"), ("DELEX {k}a IFEQ 7", 0), ("DELEX {k}a IFNE hello", 0),
    ("DELEX {k}a IFDEQ " + HASH.upper(), 1), ("SET {k}a 8", "OK"), ("SET {k}a 9 IFEQ 8 PXAT 1", "OK"),
    ("RPUSH {k}a 1", 1), ("SET {k}a 1 IFNE 0", "WRONGTYPE"), ("DELEX {k}a IFNE 0", "ERR"), ("DELEX {k}a", 1)]
ENTRIES = [[b"%d-0" % n, [b"f", b"v"]] for n in range(1, 6)]
REMOVALS = [
    ("XDELEX {k}a IDS 1 1", [-1]), *((f"XADD {{k}}a {n} f v", b"%d-0" % n) for n in range(1, 6)),
    ("XGROUP CREATE {k}a g 0", "OK"), ("XGROUP CREATE {k}a h 0", "OK"), ("XACKDEL {k}a g IDS 1 1", [-1]),
    ("XREADGROUP GROUP g c STREAMS {k}a >", [[b"{k}a", ENTRIES]]),
    ("XREADGROUP GROUP h c COUNT 3 STREAMS {k}a >", [[b"{k}a", ENTRIES[:3]]]),
    *(("XDELEX {k}a " + rest, "ERR") for rest in ("IDS 0 1", "IDS 2 1", "IDS 2 1 x", "ACKED DELREF IDS 1 1")),
    ("XACKDEL {k}a g ACKED IDS 3 1 1 4", [2, -1, 2]), ("XACKDEL {k}a h IDS 1 1 ACKED", [1]),
    ("XDELEX {k}a ACKED IDS 2 1 2", [-1, 2]), ("XACKDEL {k}a g DELREF IDS 1 2", [1]), ("XACK {k}a h 2", 0),
    ("XDELEX {k}a IDS 2 3 3", [1, -1]), ("XACKDEL {k}a g IDS 1 3", [1]), ("XDELEX {k}a DELREF IDS 1 3", [-1]),
    ("XACK {k}a h 3", 0), ("XACKDEL {k}a other IDS 1 5", [-1]), ("XRANGE {k}a - +", ENTRIES[3:]), ("DEL {k}a", 1)]


def codes(replies: list[Any]) -> list[Any]:
    return [str(reply).split()[0] if isinstance(reply, Error) else reply for reply in replies]


class NewerCommands(ClusterTest):
    cluster: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(regions="eu,us", nodes=1, partitions=2))
        users = Path(cls.cluster.root, "users.toml")
        users.touch(0o600)
        users.write_text(USERS + SHOP)
        cls.cluster.add_settings(f'[access]\nfile = "{users}"\n')

    def connect(self, node: str = "eu-1") -> Any:
        return self.enterContext(Client(self.cluster.port(node)))

    def check_every_path(self, cases: list[tuple[str, Any]]) -> None:
        lines, expected = map(list, zip(*cases))
        sharded, waiting = self.enterContext(Client(self.cluster.cluster_port("eu-1"))), self.connect()
        wait_until("the cluster port serves", lambda: sharded.call("GET", "{k}a") is None)
        waiting.call("ATOLL.REGIONS", 2, 60_000)
        wait_until("the regions are linked", lambda: waiting.call("SET", "linked", 1) == "OK")
        for client in (self.connect(), sharded, waiting):
            self.assertEqual(pipeline(client, *lines), expected)
            self.assertEqual(codes(pipeline(client, "MULTI", *lines, "EXEC")[-1]), expected)
            self.assertEqual(codes([client.call("EVAL", "return redis.pcall(unpack(ARGV))", 1, "{k}a", *line.split())
                                    for line in lines]), expected)

    def test_comparisons(self) -> None:
        self.check_every_path(COMPARISONS)

    def test_removals_of_entries(self) -> None:
        self.check_every_path(REMOVALS)

    def test_removals_spare_the_unread_entries_of_another_region(self) -> None:
        eu, us, read = self.connect(), self.connect("us-1"), "XREADGROUP GROUP g c STREAMS late >"
        self.cluster.cut("eu", "us")
        pipeline(us, "XADD late 1 from us", "XADD late 2 from us")
        pipeline(eu, "XADD late 2 from eu", "XGROUP CREATE late g 0", read)
        self.cluster.heal()
        wait_until("the entries have arrived", lambda: eu.call("XLEN", "late") == 3)
        self.assertEqual(pipeline(eu, "XDELEX late ACKED IDS 1 1", "XACKDEL late g IDS 1 2"), [[2], [2]])
        self.assertEqual(pipeline(eu, read, "XACKDEL late g ACKED IDS 2 1 2", "XLEN late")[1:], [[1, 1], 0])

    def test_delifeq(self) -> None:
        self.check_every_path(DELIFEQ)
        shop = self.connect()
        self.assertEqual(shop.call("DELIFEQ", "missing", ""), 0)
        self.assertEqual(pipeline(shop, "AUTH shop password-of-shop", "ATOLL.REGIONS 2 60000", "SET shop v",
                                  "DELIFEQ linked 1", "DELIFEQ shop v"), ["OK", "OK", "OK", "NOPERM", 1])
        self.assertEqual(self.connect("us-1").call("MGET", "shop", "linked"), [None, b"1"])

    def test_msetex(self) -> None:
        self.check_every_path(MSETEX)
        shop = self.connect()
        self.assertEqual(pipeline(shop, "AUTH shop password-of-shop", "ATOLL.REGIONS 2 60000",
                                  "MSETEX 2 shop1 nx shop2 xx EX 5000", "MSETEX 2 shop1 1 other 2",
                                  "MSETEX 2 shop1 1 shop3 2 XX"), ["OK", "OK", 1, "NOPERM", 0])
        self.assertEqual(self.connect("us-1").call("MGET", "shop1", "shop2", "other"), [b"nx", b"xx", None])
        self.assertEqual(pipeline(shop, "MULTI", "MSETEX 2 shop1 1 shop2 2", "INCR shop2", "EXEC")[-1], [1, 3])
        self.assertEqual(pipeline(shop, "MULTI", "MSETEX 2 shop3 1 shop4 2 NX", "MSETEX 2 shop4 3 shop5 3 NX",
                                  "MGET shop3 shop4 shop5", "EXEC")[-1], [1, 0, [b"1", b"2", None]])
        lines, expected = zip(*MSETEX)
        self.assertEqual(pipeline(self.connect(), *(line.replace("{k}", "") for line in lines)), list(expected))
        self.assertEqual(pipeline(self.connect(), "ATOLL.QUORUM 1 1 SLOPPY", "MSETEX 2 {w}a 1 {w}b 2 NX")[1], 1)


if __name__ == "__main__":
    main()
