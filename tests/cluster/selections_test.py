#!/usr/bin/env python3
"""Restores, imports of files and exports with several prefixes, and into other databases."""

import json
import tempfile
from pathlib import Path
from typing import Any

from backups import BackupTest, every_kind, ordered_kinds, write
from cluster import Cluster, SharedClusterTest, main
from imports import content, every_stream


class Selections(BackupTest, SharedClusterTest):
    regions, nodes, partitions = "eu,us", 1, 8
    cluster: Any

    def setUp(self) -> None:
        super().setUp()
        self.write("FLUSHALL")
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, *lines: str) -> Any:
        return write(self.cluster, [line.split() for line in lines])[-1]

    def done(self, line: str, **options: Any) -> Any:
        return self.atoll(self.cluster, *line.split(), "--region", "eu", cwd=self.folder, **options)

    def held(self, database: int, node: str = "eu-1") -> dict[bytes, Any]:
        return {key: value for (_, key), value in content(self.cluster.port(node), (database,)).items()}

    def test_every_type_reaches_another_database_once(self) -> None:
        write(self.cluster, [*every_kind(1100), *ordered_kinds(1100), *every_stream(), ("SETBIT", "bits", 1 << 20, 1)])
        saved, third = self.held(0), self.held(3)
        self.done("backup --to saved")
        lines = self.done("export")[0]
        self.write("INCR counter")
        for _ in range(2):
            self.done("restore saved --database 0:1 --yes")
            self.done("import - --database 0:2", feed=lines)
            self.assert_same(self.held(1, "us-1"), saved)
            self.assert_same(self.held(2, "us-1"), saved)
        self.assertEqual(self.write("GET counter"), b"1001")
        self.done("restore saved --database 0:3 --database 3:0 --replace --delete --yes")
        self.assert_same(self.held(3), saved)
        self.assert_same(self.held(0), third)

    def test_only_the_saved_counter_merges_with_its_later_increments(self) -> None:
        self.write("INCRBY a 100", "INCRBY {b} 200")
        self.done("backup --to saved")
        self.write("DEL a {b}", "INCR a", "INCR {b}", "SELECT 1", "INCRBY a 7")
        for later in (0, 1):
            self.assertIn('"a" in database 1 differs', self.done("restore saved --database 0:1 -y")[1])
            self.assertEqual(self.write("SELECT 1", "GET a"), b"7")
            self.assertEqual(self.write("SELECT 1", "INCR {b}"), 201 + later)
            self.done("restore saved --prefix {b} --prefix a --database 0 --database 1 -y")
            self.assertEqual(self.write("MGET a {b}"), [b"101", b"201"])

    def test_one_restore_returns_a_database_and_copies_another(self) -> None:
        self.write("INCRBY a 100", "SELECT 1", "INCRBY a 200", "SELECT 2", "INCRBY a 300")
        self.done("backup --to saved")
        self.write("FLUSHALL", "INCRBY a 7", "SELECT 1", "INCR a")
        for _ in range(2):
            self.done("restore saved --database 0:2 --database 1 --database 2:0 -y")
            self.assertEqual([self.write(f"SELECT {n}", "GET a") for n in range(3)], [b"7", b"201", b"100"])

    def test_a_restore_deletes_only_what_both_selections_cover_in_the_target(self) -> None:
        self.write("MSET ka1 saved kb1 saved kc1 saved")
        self.done("backup --to saved --prefix k --database 0")
        for database in range(4):
            self.write(f"SELECT {database}", "MSET ka1 new ka2 new kb2 new kc2 new x new")
        others = [self.held(database) for database in (0, 2, 3)]
        self.done("restore saved --prefix ka --prefix kb --prefix x --database 0:1 --database 2:3 --delete -y")
        self.assertEqual(sorted(self.held(1)), [b"ka1", b"kb1", b"kc2", b"x"])
        self.assertEqual([self.held(database) for database in (0, 2, 3)], others)

    def test_exports_and_imports_take_each_selected_key_once(self) -> None:
        for database in range(3):
            self.write(f"SELECT {database}", "MSET a 1 ab 1 b 1 [b,c] 1 {} 1")
        self.done("backup --to saved")
        chosen = "--prefix ab --prefix a --prefix [b,c] --prefix {} --database 0:5 --database 2:0"
        names = ["[b,c]", "a", "ab", "{}"]
        for source in ("", "--from saved"):
            lines = map(json.loads, self.done(f"export {source} {chosen}")[0].splitlines())
            self.assertEqual(sorted((line.get("database", 0), line["key"]) for line in lines),
                             [(database, name) for database in (0, 5) for name in names])
        for file in (self.done("export")[0], self.done("export --rdb -")[0]):
            self.write("FLUSHALL")
            self.done(f"import {chosen} -", feed=file)
            self.assertEqual(sorted(content(self.cluster.port("eu-1"), range(6))),
                             [(database, name.encode()) for database in (0, 5) for name in names])

    def test_bad_maps_are_refused(self) -> None:
        for words, text in (("0:1 1", "target of both 0 and 1"), ("0:1 0:2", "database 0 twice"),
                            *((word, "or two as in 0:1") for word in ("0:16", "0:", ":1", "0:1:2", "0=1", "256"))):
            options = "".join(" --database " + word for word in words.split())
            self.assertIn(text, self.done("import -" + options, status=2)[1])
        self.done("backup --to saved --database 0:1", status=2)
        self.done("backup --to saved --prefix a --prefix b", status=2)

    def test_rights_and_settings_are_those_of_the_selected_keys(self) -> None:
        with Cluster(regions="eu", nodes=1, partitions=4) as own:
            write(own, [("INCRBY", key, 5) for key in ("a:1", "b:1", "c:1")])
            saved, key = self.folder / "saved", str(self.folder / "app.key")
            self.atoll(own, "backup", "--to", saved)
            write(own, [("FLUSHALL",)])
            for words in (("topology", "database", "2", "--deletes-win"), ("access", "init", "--cluster", "--open"),
                          ("access", "add", "app", "--write", "a:*", "--write", "b:*", "--may", "status", "--key", key,
                           "--as", own.node_dir("eu-1") + "/node.key")):
                own.run(*words, "-t", own.topology)
            chosen = ("--prefix", "a:", "--prefix", "b:", "--key", key)
            restore = ("restore", saved, *chosen, "--delete", "--yes")
            self.assertIn('"c:"', self.refusal(own, *restore, "--prefix", "c:"))
            self.assertEqual([self.result(own, *restore)["written"] for _ in range(2)], [2, 0])
            self.assertIn("database 2 --plain", self.atoll(own, *restore, "--database", "0:2")[1])
            self.assertIn("once for each --prefix", self.refusal(own, "export", *chosen))


if __name__ == "__main__":
    main()
