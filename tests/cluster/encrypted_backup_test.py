#!/usr/bin/env python3
"""Backups that are encrypted to public keys."""

import os
import subprocess
from pathlib import Path

from backups import every_kind, ordered_kinds, write
from cluster import main, wait_until
from continuous_backup_test import CHANGES, STREAM, FollowerTest, now_ms, text_of

NAME, VALUE = "patient:lovelace", "a private diagnosis"


class EncryptedTest(FollowerTest):
    def keygen(self, name):
        """Returns the options that encrypt and decrypt."""
        path = os.path.join(self.cluster.root, name)
        return ("--encrypt-to", self.cluster.run("backup", "keygen", path).stdout.split()[0]), ("--decrypt-with", path)

    def verify(self, *words):
        return self.cluster.run("backup", "verify", str(self.folder), *words).stdout

    def readable(self):
        """Returns the folder's bytes, and whatever zstd makes of any frame in them."""
        stored = b"".join(path.read_bytes() for path in self.folder.rglob("*.zst*"))
        magic = b"\x28\xb5\x2f\xfd"
        return stored + b"".join(subprocess.run(["zstd", "-dc"], input=magic + frame, capture_output=True).stdout
                                 for frame in stored.split(magic)[1:])

    def assert_hidden(self):
        readable = self.readable()
        self.assertIn(b'"encrypted_to"', readable)
        self.assertEqual([text for text in (NAME, VALUE, '"hash"', "seed") if text.encode() in readable], [])


class Chains(EncryptedTest):
    def test_increments_need_no_secret_key_and_a_new_key_begins_a_new_chain(self):
        self.begin(feed_hours=0)
        (to_ada, ada), (to_bob, bob) = self.keygen("ada"), self.keygen("bob")
        write(self.cluster, [*every_kind(20), *ordered_kinds(20), ("SET", NAME, VALUE),
                             ("SET", "large", os.urandom(200_000)), *(("SET", n, n) for n in range(300))])
        full = self.back_up(*to_ada)
        write(self.cluster, [("DEL", 7), ("SET", "new", 1)])
        increment = self.back_up(*to_ada)
        self.assertFalse(increment["full"])
        self.assertLess(increment["file_bytes"], full["file_bytes"] / 10)
        self.assert_hidden()
        expected = self.export()
        self.assert_same(self.export("--from", self.folder, *ada), expected)
        for mode in ((), ("--full",), ("--follow",)):
            self.assertIn("pass --encrypt-to", self.refusal(self.cluster, "backup", "--to", self.folder, *mode))
        with self.assertRaises(OSError):  # Version 0.4 begins every backup in this way.
            (self.folder / ".partial").unlink(missing_ok=True)

        self.assertTrue(self.back_up(*to_ada, *to_bob)["full"])
        self.assertFalse(self.back_up(*to_bob, *to_ada)["full"])
        self.assert_same(self.export("--from", self.folder, *bob), expected)
        self.assertTrue(self.back_up(*to_bob)["full"])
        self.assertEqual(self.verify(*ada, *bob).count(": ok"), 5)
        self.assertIn("has only", self.refusal(self.cluster, "restore", self.folder, *ada))

        piped = self.atoll(self.cluster, "backup", "--to", "-", *to_ada)[0]
        write(self.cluster, [("FLUSHALL",)])
        restored = self.result(self.cluster, "restore", "-", *ada, feed=piped)
        self.assertEqual(restored["read_back"]["equal"], len(expected))
        self.atoll(self.cluster, "import", "-", feed=b'{"key": "imported", "value": 1}')
        log = Path(self.cluster.node_dir("eu-1"), "log.txt")
        for deed in ("full backup of", "incremental backup of", "export of", "restore of", "import of 1 key"):
            wait_until("the log has the event " + deed, lambda: deed in log.read_text())


class Continuous(EncryptedTest):
    def test_the_follower_encrypts_its_pages_and_removes_old_files_without_the_secret_key(self):
        self.begin()
        to_ada, ada = self.keygen("ada")
        write(self.cluster, [*every_kind(20), *ordered_kinds(20), *STREAM, ("SET", NAME, VALUE)])
        plain = self.back_up()
        self.assertIn(VALUE.encode(), self.readable())
        follower = self.follow(*to_ada, "--every", "2s", "--keep", "3s")
        self.expect(follower.stderr, "the earlier backups stay unencrypted")
        self.expect(follower.stdout, "removed")
        self.assertFalse(Path(plain["file"]).exists())
        write(self.cluster, [("APPEND", NAME, "!"), *CHANGES])
        expected, at = self.export(), text_of(self.restorable_after(now_ms() + 2000))
        follower.kill()
        follower.wait()
        self.assert_hidden()
        self.assertNotIn(": ok", self.verify())
        self.assertNotIn("not checked", self.verify(*ada))
        self.back_up(*to_ada)
        self.assert_same(self.export("--from", self.folder, *ada), expected)
        write(self.cluster, [("FLUSHALL",)])
        restored = self.result(self.cluster, "restore", self.folder, "--at", at, *ada)
        self.assertEqual(restored["read_back"]["equal"], len(expected))
        self.assertEqual(write(self.cluster, [("GET", NAME)]), [VALUE.encode() + b"!"])


if __name__ == "__main__":
    main()
