#!/usr/bin/env python3
"""Backups in the buckets of a real SeaweedFS."""

import os
import re
import signal
import ssl
import subprocess
import time
import unittest
from pathlib import Path
from typing import Any, Callable, Optional

import recovery_test
from backups import every_kind, ordered_kinds, write
from cluster import ATOLL, long_only, main, wait_until
from continuous_backup_test import CHANGES, STREAM, now_ms
from encrypted_backup_test import EncryptedTest
from machines import Machine
from object_store import SECRET, Fault, ObjectStore, Relay, isolate

store = ObjectStore()


def setUpModule() -> None:
    store.create()
    unittest.addModuleCleanup(store.close)
    os.environ.update(store.variables)
    store.start()


class Buckets(EncryptedTest):
    folder: Any

    def setUp(self) -> None:
        self.begin()
        self.local, self.folder = self.folder, f"s3://backups/a b+%c=\u00e4&/{self._testMethodName}"
        write(self.cluster, every_kind(20) + ordered_kinds(20) + STREAM)

    def failure(self, *words: object, **variables: str) -> str:
        words = words or ("backup", "--full", "--to", self.folder)
        said: str = self.refusal(self.cluster, *words, "--retry-limit", 2, env={**os.environ, **variables})
        self.assertNotIn(SECRET, said)
        return said

    def relay(self, fault: Fault) -> dict[str, str]:
        return {"AWS_ENDPOINT_URL": self.enterContext(Relay(store, fault)).url}

    def inspect(self, fault: Fault, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([ATOLL, "backup", *words, self.folder], env={**os.environ, **self.relay(fault)},
                              capture_output=True, text=True)

    def write_large_keys(self, megabytes: int) -> None:
        for _ in range(megabytes):
            write(self.cluster, [("SET", os.urandom(8).hex(), os.urandom(1_000_000))])

    def test_every_command_takes_a_bucket(self) -> None:
        to_ada, ada = self.keygen("ada")
        full = self.back_up(*to_ada, "--metrics-file", self.metrics)
        self.assertIn('target="s3://backups/', self.metrics.read_text())
        write(self.cluster, CHANGES)
        increment, expected = self.back_up(*to_ada), self.export()
        self.assertEqual(store.names(self.folder),
                         [".newest-000002", *(Path(b["file"]).name for b in (full, increment))])
        self.assertEqual(self.verify(*ada).count(": ok"), 2)
        self.assertIn("incr", self.cluster.run("backup", "list", self.folder + "/").stdout)
        self.assertIn("[cluster]", self.cluster.run("backup", "topology", self.folder, *ada).stdout)
        self.assertIn('"counter"', self.cluster.run("backup", "decrypt", full["file"], *ada).stdout)
        self.assert_same(self.export("--from", increment["file"], *ada), expected)
        write(self.cluster, [("FLUSHALL",)])
        restored = self.result(self.cluster, "restore", self.folder, *ada,
                               env={**os.environ, "AWS_ACCESS_KEY_ID": "reader"})
        self.assertEqual(restored["read_back"]["equal"], len(expected))

    def test_each_failure_is_named_and_leaves_the_backups_as_they_were(self) -> None:
        def refusing(status: int, code: str) -> dict[str, str]:
            return self.relay(lambda method, path, _: (status, code) if method == "PUT" and ".zst" in path else None)

        self.back_up()
        before = store.names(self.folder)
        for variables, text in (({"AWS_SECRET_ACCESS_KEY": SECRET + "x"}, "refuses the credentials"),
                                ({"AWS_ACCESS_KEY_ID": "nobody"}, "refuses the credentials"),
                                ({"AWS_ACCESS_KEY_ID": "reader"}, "access is denied"),
                                ({"AWS_SECRET_ACCESS_KEY": SECRET + "\n"}, "line break"),
                                ({"AWS_ENDPOINT_URL": "http://a:b@127.0.0.1:1"}, "without credentials"),
                                (refusing(507, "XMinioStorageFull"), "the store is full"),
                                (refusing(200, ""), "no S3 reply")):
            self.assertIn(text, self.failure(**variables))
        for words in (("backup", "--to"), ("restore",)):
            self.assertIn("bucket does not exist", self.failure(*words, "s3://missing/shop"))
        self.assertIn("found no backup", self.failure("restore", "s3://backups/missing"))
        unread = self.inspect(lambda _, path, __: (403, "InvalidObjectState") if "/.newest" in path else None, "verify")
        self.assertIn("is archived", unread.stderr)
        self.assertEqual(store.names(self.folder), before)
        self.verify()

    def test_a_passing_failure_does_not_hide_the_latest_changes(self) -> None:
        def fail_until_changes_are_read(method: str, path: str, _: object) -> Optional[tuple[int, str]]:
            asked.append(path)
            return (500, "InternalError") if "-full" in path and ".part" not in "".join(asked) else None

        asked: list[str] = []
        self.back_up()
        self.follow()
        self.assertIn("has failed", self.failure("restore", self.folder, "--at", "latest", "-y",
                                                 **self.relay(fail_until_changes_are_read)))
        self.assertRegex(self.verify(), r"Z to \S+Z, which was .* ago")

    @long_only
    def test_a_check_of_the_age_downloads_only_the_latest_changes(self) -> None:
        self.follow("--every", "1s")
        wait_until("there are five page files", lambda: "changes/000005" in "".join(store.names(self.folder)))
        asked: list[str] = []
        done = self.inspect(lambda _, path, __: asked.append(path), "list", "--quick", "--newer-than", "1h")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual([path for path in asked if "/changes/000001" in path], [])

    @long_only
    def test_a_slow_upload_is_repeated_and_its_slow_completion_is_awaited(self) -> None:
        def fail_late_once(method: str, path: str, _: object) -> Optional[tuple[int, str]]:
            if "partNumber" not in path or failed:
                return None
            failed.append(path)
            time.sleep(3)
            return 503, "SlowDown"

        failed: list[str] = []
        self.write_large_keys(20)
        relay = self.enterContext(Relay(store, fail_late_once))
        relay.completion_seconds = 45
        self.atoll(self.cluster, "backup", "--to", self.folder, "--nice", 0, "--retry-limit", 2,
                   env={**os.environ, "AWS_ENDPOINT_URL": relay.url})
        self.verify()

    @long_only
    def test_a_store_that_hangs_is_named(self) -> None:
        assert store.process
        self.addCleanup(store.process.send_signal, signal.SIGCONT)
        store.process.send_signal(signal.SIGSTOP)
        self.assertIn("does not answer", self.failure())

    def test_the_certificate_of_the_store_is_checked(self) -> None:
        pem, key = (self.local.with_name(name) for name in ("store.pem", "store.key"))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=store", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", pem], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pem, key)
        url = self.enterContext(Relay(store, lambda *_: None, tls)).url
        self.assertIn("not trusted", self.failure(AWS_ENDPOINT_URL=url))
        self.atoll(self.cluster, "backup", "--to", self.folder,
                   env={**os.environ, "AWS_ENDPOINT_URL": url, "AWS_CA_BUNDLE": str(pem)})
        self.verify()

    @long_only
    def test_more_than_a_thousand_objects_are_listed_and_pruned(self) -> None:
        first = Path(self.result(self.cluster, "backup", "--to", self.local)["file"])
        for number in range(2, 1011):
            os.link(first, first.with_name(f"{number:06}{first.name[6:]}"))
        store.rclone("copy", "--no-check-dest", "--s3-no-head", self.local, self.folder)
        self.assertEqual(self.cluster.run("backup", "list", self.folder, "--quick").stdout.count("complete"), 1010)
        wait_until("the backups are old", lambda: now_ms() > 1000 * first.stat().st_mtime + 1100)
        newest = self.back_up("--full", "--keep", "1s")
        self.assertEqual(store.names(self.folder), [".lock", ".newest-001011", Path(newest["file"]).name])

    @long_only
    def test_a_large_upload_counts_only_when_the_store_has_confirmed_it(self) -> None:
        def lose_first_replies(method: str, path: str, pass_on: Callable[[], object]) -> Optional[tuple[int, str]]:
            if "uploadId" not in path or path in seen:
                return None
            seen.add(path)
            pass_on()
            return 503, "SlowDown"

        seen: set[str] = set()
        self.back_up()
        before = store.names(self.folder)
        self.write_large_keys(20)
        self.assertIn("unavailable", self.failure(**self.relay(
            lambda method, path, _: (503, "") if "partNumber=2" in path else None)))
        self.assertIn("has failed", self.failure(**self.relay(
            lambda method, path, _: (200, "InternalError") if method == "POST" and "uploadId" in path else None)))
        self.assertEqual(store.names(self.folder), before)
        self.assertNotIn("UploadId", store.rclone("backend", "list-multipart-uploads", "s3://backups"))
        self.atoll(self.cluster, "backup", "--to", self.folder, env={**os.environ, **self.relay(lose_first_replies)})
        self.assertEqual(len(seen), 3)
        self.assert_same(self.export("--from", self.folder), self.export())

    @long_only
    def test_memory_does_not_grow_with_the_data(self) -> None:
        def peak_megabytes(*words: str) -> float:
            process = subprocess.Popen(words, stdout=subprocess.DEVNULL)
            peaks = []

            def has_ended() -> bool:
                peaks.extend(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()))
                return process.poll() is not None

            wait_until("the command ends", has_ended)
            self.assertEqual(process.returncode, 0)
            return int(peaks[-1]) / 1000

        self.write_large_keys(160)
        self.assertLess(peak_megabytes(*self.command(self.cluster, "backup", "--to", self.folder, "--nice", 0)), 110)
        self.assertLess(peak_megabytes(ATOLL, "backup", "verify", self.folder), 110)

    @long_only
    def test_a_store_that_is_down_or_full_is_named(self) -> None:
        self.back_up()
        self.addCleanup(store.start)
        self.addCleanup(store.kill)
        store.kill()
        self.assertIn("does not answer", self.failure())
        store.start("-volume.minFreeSpace=100")
        self.assertIn("is full", self.failure())
        self.assert_same(self.export("--from", self.folder), self.export())

    @long_only
    def test_a_second_writer_is_refused_until_the_first_has_died_or_stalled(self) -> None:
        first = self.follow()
        self.assertIn("another `atoll backup`", self.failure())
        first.send_signal(signal.SIGSTOP)
        write(self.cluster, CHANGES)
        second = self.follow()
        first.send_signal(signal.SIGCONT)
        self.expect(first.stderr, "taken over")
        second.kill()
        second.wait()
        write(self.cluster, [("SET", "last", 1)])
        self.assert_follows()
        self.verify()

    @long_only
    def test_a_follower_prunes_a_bucket_whose_copy_restores(self) -> None:
        follower = self.follow("--every", "2s", "--keep", "6s", "--full")
        wait_until("the first files are removed", lambda: "000001-2" not in "".join(store.names(self.folder)))
        write(self.cluster, CHANGES)
        self.restorable_after(now_ms() + 2000)
        follower.kill()
        follower.wait()
        store.rclone("copy", self.folder, self.local)
        self.assert_same(self.export("--from", self.local, "--at", "latest"), self.export())
        self.assertIn("unavailable", self.failure("restore", self.folder, "--at", "latest", **self.relay(
            lambda method, path, _: (503, "") if ".pages" in path else None)))


class Page(recovery_test.PageTest):
    @long_only
    def test_empty_machines_recover_from_a_store_that_was_killed_twice(self) -> None:
        self.recover("s3://backups/shop")

    def prepare_machine(self, machine: Machine) -> None:
        machine.environment.update(store.variables)
        (machine.root / "etc/default").mkdir()
        settings = re.findall(r"(?s)```ini\n(.*?)```", recovery_test.SERVICE)[0]
        for name, value in store.variables.items():
            settings, count = re.subn(f"(?m)^{name}=.*", f"{name}={value}", settings)
            self.assertEqual(count, 1)
        (machine.root / "etc/default/atoll-backup").write_text(settings)

    def disturb(self, change: Callable[[], object]) -> None:
        store.kill()
        change()
        store.start()

    def fetch(self, location: str, machine: Machine) -> str:
        return location


if __name__ == "__main__":
    isolate()
    main()
