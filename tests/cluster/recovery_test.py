#!/usr/bin/env python3
"""Backups on a bad day: lost machines, lost files, cut-off regions, and clients that write before the restore."""

import contextlib
import os
import random
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from access_command_test import AccessTest
from backups import YEAR_2200_MS, every_kind, ordered_kinds, write
from cluster import ATOLL, Cluster, main, wait_until
from continuous_backup_test import CHANGES, STREAM, FollowerTest, now_ms, text_of
from encrypted_backup_test import EncryptedTest
from machines import MachinesTest
from pages import SOURCE, pattern
from resp_client import Client
from upgrade_test import RELEASE_0_5, RELEASE_0_6, build_release
from walkthrough import PAGES, SECRET

SERVICE = (PAGES / "backup.md").read_text().split("\n### Running a backup as a service\n")[1].split("\n## ")[0]


class PageTest(MachinesTest):
    """Starts the service of docs/operations/backup.md on the machine "old", and follows
    docs/operations/recovery.md on the machine "new"."""

    page = Path(SOURCE, "docs/operations/recovery.md").read_text()

    def local(self, machine, text):
        text = text.replace("shop 10.1.0.1", "shop 10.1.0.1:%d" % (self.base + 3000))
        return machine.local(text.replace("10.1.0.1", "127.0.0.1"))

    def type(self, machine, line, typed=""):
        line = self.local(machine, line)
        words = shlex.split(line) if line.startswith("atoll") else ["sh", "-c", line]
        if line == "atoll status":
            wait_until("the cluster is healthy", lambda: machine.start(words).finish().status == 0)
        done = machine.start(words, typed).finish()
        self.assertEqual(done.status, 0, (line, done.out, done.err))
        return done.out

    def follow(self, text, node):
        secret = ""
        for name, line, shown in re.findall(r"(?ms)^([\w-]+)\$ (.*?)\n(.*?)(?=^[\w-]+\$ |^```)", text):
            machine = self.machine("work") if name == "work" else node
            if line.startswith("systemctl enable"):
                self.assertEqual(machine.start_backup_unit(line.split()[-1]).err, "")
            elif not line.startswith(("chown", "chmod")):
                shown, asks = re.subn("Credential: .*\n", "", shown)
                out = self.type(machine, line.replace("PUBLIC-KEY", secret), secret * asks)
                for placeholder in re.findall("PUBLIC-KEY|CREDENTIAL-OF-ops", shown):
                    secret = (SECRET.findall(out) or out.split())[0]
                    out = out.replace(secret, placeholder)
                self.assertRegex(out, r"\A" + pattern(shown.splitlines()) + r"\Z")

    def call(self, password, *words):
        with Client(self.base, timeout=120) as client:
            return client.call(*words) if client.call("AUTH", "shop", password) == "OK" else "refused"

    def prepare_machine(self, machine):
        pass

    def disturb(self, change):
        change()

    def fetch(self, location, machine):
        return str(shutil.copytree(self.local(self.machine("old"), location), machine.root / "backups"))

    def await_backup(self, machine, location, ms):
        words = ["atoll", "backup", "list", self.local(machine, location), "--quick", "--newer-than", str(ms)]
        wait_until("the backup has passed a time", lambda: machine.start(words).finish().status == 0)

    def recover(self, location):
        preparing, recovering = SERVICE.split("```console")[1], self.page.split("\n## Recovering\n")[1]
        old, new, work = map(self.machine, ("old", "new", "work"))
        for machine in (old, new):
            self.prepare_machine(machine)
        self.type(old, "atoll node init eu-1 --cluster shop --region eu --address 10.1.0.1 --users")
        self.type(old, "atoll status")
        stolen = self.type(old, "atoll access add shop --write * --may operate --may users").strip()
        self.call(stolen, "INCRBY", "count", 40)
        self.follow(preparing, old)
        password = self.type(old, "atoll access add shop --replace").strip()
        self.type(old, "atoll access remove ops")
        self.type(old, "atoll topology feed 48")
        self.call(password, "CONFIG", "SET", "notify-keyspace-events", "Ex")
        for margin_ms in (0, 3000):
            self.disturb(lambda: self.call(password, "INCR", "count"))
            self.await_backup(old, location, now_ms() + margin_ms)
        self.assertLessEqual(old.log.read_text().count("exported the users"), 4)
        old.kill()

        location = self.fetch(location, new)
        recovering = recovering.replace("s3://backups/shop", location)
        shutil.copy(work.root / "backups.secret", new.root)
        self.assertIn("ENCRYPTED TO", self.type(new, "atoll backup list " + location))
        self.follow(recovering, new)
        self.assertEqual([self.call(one, "GET", "count") for one in (stolen, password)], ["refused", b"42"])
        self.assertEqual(set(self.call(password, "CONFIG", "GET", "notify-keyspace-events")[1]), set(b"Ex"))
        self.assertIn("feed_hours = 48", self.type(work, "atoll topology show"))

        manual = Path(SOURCE, "docs/operations/backup.md").read_text()
        self.type(new, re.findall("(?m)^atoll access add restore .*", manual)[0])
        again = self.type(new, re.findall("atoll restore .*", recovering)[0].replace("recovery.key", "restore.key"))
        self.assertEqual(again.count("nothing changes"), 2)
        self.type(work, "atoll access list")


class Page(PageTest):
    def test_empty_machines_get_back_the_data_users_and_settings_of_the_last_second(self):
        self.recover("/var/lib/atoll-backup/backups")

    def test_the_services_see_the_folders_that_the_operator_sees(self):
        for unit in Path(SOURCE, "tools/debian").glob("atoll-backup*.service"):
            self.assertNotRegex(unit.read_text(), r"(?m)^(PrivateTmp|DynamicUser|TemporaryFileSystem|\w+=tmpfs)")


class Merges(FollowerTest):
    def test_a_restore_merges_with_newer_writes_as_regions_do(self):
        self.begin()
        write(self.cluster, [("PFADD", "many", *range(5000)), ("PFADD", "few", 1, 2), ("PFADD", "text", 1),
                             ("PEXPIREAT", "few", YEAR_2200_MS), ("INCRBY", "count", 40),
                             ("ZADD", "board", *(word for member in "abcde" for word in (100, member)))])
        self.back_up()
        expected = write(self.cluster, [("PFADD", "many", "late"), ("PFCOUNT", "many")])[1]
        late = [("FLUSHALL",), ("PFADD", "many", "late"), ("PEXPIREAT", "many", YEAR_2200_MS), ("PFADD", "few", 3),
                ("SET", "text", "new"), ("INCRBY", "count", 2), ("ZADD", "board", "GT", 5, "a", 200, "b"),
                ("ZADD", "board", "LT", 5, "c", 200, "d"), ("ZADD", "board", 5, "e")]
        reads = [("PFCOUNT", "many"), ("PEXPIRETIME", "many"), ("PFCOUNT", "few"), ("PEXPIRETIME", "few"),
                 ("MGET", "text", "count"), ("ZMSCORE", "board", *"abcde")]
        folder, first = self.folder, self.cluster
        self.begin(partitions=2)
        for cluster, options in ((first, []), (self.cluster, ["--rebuilt"])):
            write(cluster, late)
            for written in (4, 0):
                self.assertEqual(self.result(cluster, "restore", folder, "-y", *options)["written"], written)
                self.assertEqual(write(cluster, reads), [expected, YEAR_2200_MS, 3, -1, [b"new", b"42"],
                                                         [b"100", b"200", b"5", b"100", b"5"]])
            self.assertNotRegex(cluster.atoll("conflicts"), "many|few|board")

        self.assertIn("is empty", self.atoll(first, "backup", "--to", self.folder, "--prefix", "none")[1])
        for check in ("list", "verify"):
            self.assertIn("is empty", first.run("backup", check, str(self.folder)).stderr)
        self.assertIn("has none of", self.atoll(first, "restore", folder, "--prefix", "none")[1])


class Copies(FollowerTest):
    def test_no_file_changes_and_a_copy_in_any_order_restores_what_was_saved_before_it_began(self):
        def look():
            files = {}
            for path in self.folder.rglob("*"):
                with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                    files[path.relative_to(self.folder)] = content = path.read_bytes()
                    self.assertEqual(contents.setdefault(path, content), content, path)
            return files

        def has_merged_a_later_file():
            write(self.cluster, [("INCR", "count")])
            views.append(look())
            return any(path.match("*.pages.zst") and path.name[:6] > newest for path in views[-1])

        self.begin()
        contents = {}
        self.follow("--every", "1s")
        write(self.cluster, [("INCRBY", "count", 1000)])
        self.restorable_after(now_ms() + 2000)
        views = [look()]
        newest = max(path.name[:6] for path in views[0] if path.parent.name)
        wait_until("the follower has merged a later file", has_merged_a_later_file)
        dice = random.Random(1)
        for number in range(12):
            # A program lists each folder at some moment, and later copies those files that still exist.
            copy = self.folder.with_name(str(number))
            (copy / "changes").mkdir(parents=True)
            for folder in ("", "changes"):
                for path, content in dice.choice(views).items():
                    if path.parent.name == folder and (number % 2 or path in views[-1]):
                        (copy / path).write_bytes(content)
            self.assertGreaterEqual(int(self.export("--from", copy, "--at", "latest")[0, "count"]["value"]), 1000)


class Folders(EncryptedTest):
    def test_each_file_is_removed_or_truncated_and_the_restore_is_exact_or_verify_names_the_file(self):
        self.begin()
        to_ada, ada = self.keygen("ada")
        write(self.cluster, every_kind(20) + ordered_kinds(20) + STREAM)
        self.back_up(*to_ada)
        states = {}
        for changes, options in ((CHANGES[:5], ["--full"]), (CHANGES[5:], ["--every", "2s"])):
            follower = self.follow(*to_ada, *options)
            write(self.cluster, changes)
            states[text_of(self.restorable_after(now_ms() + 2500))] = self.export()
            wait_until("no backup is half recorded", lambda: self.is_settled(follower))
            follower.kill()
            follower.wait()
        states["latest"] = self.export()
        # Only a later backup records the end of a page file. It also writes that file whole.
        self.back_up(*to_ada)
        for part in self.folder.glob("changes/*.part"):
            part.unlink()
        self.verify(*ada)
        dice = random.Random(int(os.environ.get("ATOLL_SEED", 1)))
        for path in sorted(path for path in self.folder.rglob("*") if path.is_file()):
            whole = path.read_bytes()
            last_block = max(0, whole.rfind(b"\x5a\x2a\x4d\x18"))
            for size in (None, *sorted({0, last_block, dice.randint(0, len(whole))})):
                with self.subTest(file=path.name, size=size):
                    path.unlink() if size is None else path.write_bytes(whole[:size])
                    self.assert_exact_or_named(path.name, states, ada)
            path.write_bytes(whole)

    def is_settled(self, follower):
        """Pauses the follower at a moment at which its marker covers its backups."""
        follower.send_signal(signal.SIGSTOP)
        os.waitpid(follower.pid, os.WUNTRACED)
        if max(self.folder.glob("*.zst")).name in max(self.folder.glob(".newest-*")).read_text():
            return True
        follower.send_signal(signal.SIGCONT)
        return False

    def assert_exact_or_named(self, name, states, secret):
        verified = self.cluster.run("backup", "verify", str(self.folder), *secret, check=False)
        if verified.returncode != 0:
            self.assertIn(name, verified.stderr)
        for at, expected in states.items():
            words = ("--from", str(self.folder), "--at", at, *secret)
            if verified.returncode == 0 or self.cluster.run("export", *words, check=False).returncode == 0:
                self.assert_same(self.export(*words), expected)
        for _, until in self.intervals():
            self.export("--from", self.folder, "--at", text_of(until), *secret)

    def test_the_follower_notices_the_loss_of_each_file_that_it_needs(self):
        def overwrite(path):
            with path.open("r+b") as file:
                file.seek(100)
                file.write(b"damage")

        self.begin()
        write(self.cluster, every_kind(20))
        for number, (files, harm) in enumerate((
                ("../0", shutil.rmtree), ("*.zst", os.remove), ("*.zst", overwrite), ("changes/*", os.remove),
                ("changes/*", lambda path: os.truncate(path, 50)), ("changes/*", overwrite))):
            self.folder = Path(self.cluster.root, str(number))
            follower = self.follow()
            wait_until("the follower is between two writes", lambda: self.is_settled(follower))
            harmed_ms = now_ms()
            harm(min(self.folder.glob(files)).resolve())
            follower.send_signal(signal.SIGCONT)
            self.expect(follower.stderr, "changes are not being saved")
            self.assertFalse(0 < self.restorable_gauge() < harmed_ms + 1000)
            self.expect(follower.stdout, "can be restored")
            self.assert_same(self.export("--from", self.folder, "--at", "latest"), self.export())
            self.assertIn("another `atoll backup`", self.refusal(self.cluster, "backup", "--to", self.folder))
            follower.kill()

    def test_the_times_that_lack_a_region_are_named(self):
        def lacks(*words):
            return list(self.result(self.cluster, "restore", *words, *ada, "--dry-run").get("lacks", []))

        self.begin(regions="eu,us")
        to_ada, ada = self.keygen("ada")
        write(self.cluster, [("CONFIG", "SET", "notify-keyspace-events", "Ex")], "us-1")
        follower = self.follow("--region", "eu", *to_ada)
        wait_until("the regions are connected", lambda: not lacks(self.folder, "--at", "latest"))
        self.cluster.cut("eu", "us")
        self.expect(follower.stderr, "region us")
        at, single = text_of(self.restorable_after(now_ms() + 2000)), self.folder.with_name("single")
        self.atoll(self.cluster, "backup", "--to", single, "--region", "eu", *to_ada)
        self.cluster.heal()
        wait_until("the link has healed", lambda: not lacks(self.folder, "--at", "latest"))
        self.assertEqual(lacks(self.folder, "--at", at) + lacks(single), ["us", "us"])
        self.assertIn("region us", self.cluster.run("backup", "list", str(self.folder)).stdout)
        write(self.cluster, [("CONFIG", "SET", "notify-keyspace-events", "")], "us-1")
        said = self.atoll(self.cluster, "restore", self.folder, "--at", at, *ada, "--settings", "--region", "eu", "-y")
        self.assertIn("writes of region us", said[1])
        self.assertEqual([len(write(self.cluster, [("CONFIG", "GET", "notify-keyspace-events")], node)[0][1])
                          for node in ("eu-1", "us-1")], [0, 2])


class Namesakes(AccessTest):
    def test_the_users_of_a_new_cluster_outlast_the_revocations_of_their_namesakes(self):
        self.begin("eu-1")
        self.use("ops", self.done("access init --cluster"))
        self.done("access add ops --read *")
        old = {name: self.done("access add %s --may users" % name) for name in ("removed", "again", "demoted", "both")}
        self.done("backup --to early --users")
        for line in ("remove removed", "remove again", "add again --may users", "remove demoted --may users"):
            self.done("access " + line)
        self.done("backup --to late --users")
        folders = [self.site.path(name) for name in ("early", "late")]
        for restored in (folders[1:], folders):
            self.begin("eu-1")
            self.use("ops", self.done("access init --cluster"))
            new = {name: self.done("access add %s --may users" % name) for name in old}
            for folder in restored:
                self.done("restore %s --only-users --yes" % folder)
            self.assertEqual(re.findall(r"user (\w+) stays", self.said), ["again", "demoted", "removed"])
            self.assertEqual([name for name in new if self.admits(name, new[name])], list(new))
            self.assertEqual([name for name in old if self.admits(name, old[name])], ["both"])
            self.assertIn("users", self.users()["demoted"]["may"])


class Release(EncryptedTest):
    def test_the_continuous_backups_of_version_0_5_restore_and_are_continued(self):
        self.restore_and_continue(os.environ.get("ATOLL_RELEASE_0_5") or build_release(RELEASE_0_5))

    def test_the_continuous_backups_of_version_0_6_restore_and_are_continued(self):
        self.restore_and_continue(os.environ.get("ATOLL_RELEASE_0_6") or build_release(RELEASE_0_6))

    def restore_and_continue(self, release):
        self.begin()
        target, source = self.cluster, Cluster(regions="eu", nodes=1, program=release)
        source.placement += ["--partitions", "4", "--feed-hours", "1"]
        self.cluster = self.enterContext(source)
        source.program = ATOLL
        for encrypt, decrypt in (((), ()), self.keygen("ada")):
            write(source, [("FLUSHALL",), *every_kind(20), *ordered_kinds(20), *STREAM])
            self.folder = Path(source.root, str(len(encrypt)))
            follower = self.enterContext(subprocess.Popen(
                [release, "backup", "-t", source.topology, "--to", self.folder, "--follow", *encrypt],
                stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
            self.addCleanup(follower.kill)
            self.expect(follower.stdout, "can be restored")
            write(source, CHANGES)
            expected, at = self.export(), text_of(self.restorable_after(now_ms() + 2000))
            follower.kill()
            follower.wait()
            with max(self.folder.glob("changes/*")).open("ab") as pages:
                pages.write(b"a torn page")
            old_files = {path: path.read_bytes() for path in self.folder.rglob("*.zst")}
            write(target, [("FLUSHALL",)])
            restored = self.result(target, "restore", self.folder, "--at", "latest", *decrypt, "-y")
            self.assertEqual(restored["read_back"]["equal"], len(expected))

            follower = self.follow(*encrypt)
            write(source, [("SADD", "set", "continued")])
            self.restorable_after(now_ms() + 2000)
            follower.kill()
            follower.wait()
            self.assert_same(self.export("--from", self.folder, "--at", "latest", *decrypt), self.export())
            self.back_up(*encrypt)
            self.assert_same(self.export("--from", self.folder, "--at", at, *decrypt), expected)
            self.assert_same({path: path.read_bytes() for path in old_files}, old_files)
            self.verify(*decrypt)


if __name__ == "__main__":
    main()
