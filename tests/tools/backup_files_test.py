#!/usr/bin/env python3
"""The commands read stored backups, and refuse damaged backups and wrong import files before they look for a cluster.

    backup_files_test.py ATOLL

The backups in golden/backups were written by version 0.4.0, and those in golden/continuous and golden/encrypted by
version 0.5.0. Version 0.8 wrote golden/segmented. They must stay readable.
Never regenerate them."""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ATOLL = os.path.abspath(sys.argv.pop())
GOLDEN = Path(__file__).resolve().with_name("golden")
FULL, SECOND, THIRD = sorted(path.name for path in (GOLDEN / "backups").iterdir())
MAGIC, BLOCK_BYTES = b"\x28\xb5\x2f\xfd", 1 << 17
BEFORE_FLUSH = "2026-12-29T19:57:18.918Z"  # golden/continuous.jsonl is an export of the cluster at this time.
SECRET = ("--decrypt-with", GOLDEN / "encrypted.secret")
KEY = b'{"hash":"0000000000000001","key":"a","value":"1"}\n'


def block(kind, size, content, last=False):
    return (size << 3 | kind << 1 | last).to_bytes(3, "little") + content


def backup(lines=KEY, padding_blocks=0, header=None, **claims):
    """Builds a backup as docs/internals/formats/backup.md describes it. A padding block is 128 KiB of blanks."""
    header = {"atoll": 1, "cluster": "shop", "cluster_id": "id", "region": "eu", "began_ms": 1, "parent": None,
              **(header or {})}
    text = json.dumps(header).encode() + b"\n" + lines
    data = MAGIC + b"\x00\x38" + block(0, len(text), text) + block(1, BLOCK_BYTES, b" ") * padding_blocks
    end = {"end": True, "keys": 1, "changed": 1, "deleted": 0, "bytes": len(lines), "ended_ms": 2, "token": "",
           **claims, "sha256": "0" * 64}
    line = json.dumps(end, separators=(",", ":")).encode() + b"\n"
    checked = (data + block(0, 0, b"", last=True) + MAGIC + b"\x00\x00" + block(0, len(line), line, last=True))[:-67]
    return checked + hashlib.sha256(checked).hexdigest().encode() + b'"}\n'


class Files(unittest.TestCase):
    def setUp(self):
        made = tempfile.TemporaryDirectory(prefix="atoll-backups-")
        self.addCleanup(made.cleanup)
        self.dir = Path(made.name)
        self.folder = Path(shutil.copytree(GOLDEN / "backups", self.dir / "b"))

    def atoll(self, *words, status=0, feed=b""):
        done = subprocess.run([ATOLL, *words], cwd=self.dir, input=feed, capture_output=True, timeout=120,
                              env={"ATOLL_TOPOLOGY": "no-cluster.toml", "AWS_ENDPOINT_URL": "http://127.0.0.1:1",
                                   "AWS_ACCESS_KEY_ID": "none", "AWS_SECRET_ACCESS_KEY": "none",
                                   "AWS_EC2_METADATA_DISABLED": "true"})
        self.assertEqual(done.returncode, status, (words, done.stderr))
        return (done.stderr if status else done.stdout).decode()

    def assert_refused(self, *texts, path="b", commands=(["backup", "verify"], ["restore"], ["export", "--from"])):
        for command in commands:
            said = self.atoll(*command, path, status=1)
            for text in texts:
                self.assertIn(text, said)

    def test_the_golden_backups_yield_their_keys(self):
        self.assertEqual(self.atoll("export", "--from", "b"), (GOLDEN / "backup.jsonl").read_text())
        self.assertEqual(re.findall(r"(\S+): ok", self.atoll("backup", "verify", "b")), [FULL, SECOND, THIRD])
        self.assertIn(": ok", self.atoll("backup", "verify", "-", feed=(self.folder / FULL).read_bytes()))

    def continuous(self):
        """Copies the golden continuous backup to the folder "c", and returns its page files."""
        return sorted(Path(shutil.copytree(GOLDEN / "continuous", self.dir / "c")).glob("changes/*"))

    def test_the_golden_continuous_backup_yields_its_times(self):
        self.continuous()
        self.assertEqual(self.atoll("export", "--from", "c", "--at", BEFORE_FLUSH),
                         (GOLDEN / "continuous.jsonl").read_text())
        self.assertEqual(self.atoll("backup", "verify", "c").count(": ok"), 5)
        (first, last), = re.findall(r"(\S+Z) to (\S+Z)", self.atoll("backup", "list", "c"))
        self.assertEqual(self.atoll("export", "--from", "c", "--at", last), "")
        self.assertIn("later time is --at " + first, self.atoll("restore", "c", "--at", "2020-01-01T00:00Z", status=1))
        self.assertIn("earlier time is --at " + last, self.atoll("restore", "c", "--at", "2200-01-01T00:00Z", status=1))
        self.assertIn("--before restores", self.atoll("restore", "b", "--at", "2200-01-01T00:00Z", status=1))

    def encrypted(self):
        """Copies the golden encrypted backups to the folder "e", and returns the files of their chain."""
        return sorted(Path(shutil.copytree(GOLDEN / "encrypted", self.dir / "e")).glob("*.zst"))

    def test_the_golden_encrypted_backups_yield_their_keys_only_to_the_secret_key(self):
        full = self.encrypted()[0]
        last = re.findall(r" to (\S+Z)", self.atoll("backup", "list", "e"))[0]
        keys = [json.loads(line) for line in self.atoll("export", "--from", "e", "--at", last, *SECRET).splitlines()]
        self.assertEqual({line["key"]: line["value"] for line in keys},
                         {**{str(n): "full" for n in range(1, 100)}, "1": "segments", "2": "feed", "3": "pages"})
        self.assertEqual(self.atoll("backup", "verify", "e", *SECRET).count(": ok"), 4)
        self.assertEqual(self.atoll("backup", "verify", "e").count("content not checked"), 4)
        header = self.atoll("backup", "decrypt", full, *SECRET).splitlines()[0]
        self.assertIn("[cluster]", json.loads(header)["topology"])
        self.atoll("backup", "keygen", "other")
        for words in (["restore", "e"], ["export", "--from", "e", "--at", last], ["backup", "decrypt", full]):
            self.assertIn("pass --decrypt-with", self.atoll(*words, status=1))
            self.assertIn("has only", self.atoll(*words, "--decrypt-with", "other", status=1))

    def test_a_changed_encrypted_backup_is_refused_even_with_a_matching_checksum(self):
        whole = self.encrypted()[0].read_bytes()
        middle = len(whole) // 2
        for changed in (whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1:],
                        whole[:middle] + whole[middle + 9:], whole.replace(b'"ended_ms":1', b'"ended_ms":2')):
            self.assertIn("SHA-256", self.atoll("backup", "verify", "-", feed=changed, status=1))
            matching = changed[:-67] + hashlib.sha256(changed[:-67]).hexdigest().encode() + changed[-3:]
            self.assertIn("changed after its encryption", self.atoll("restore", "-", *SECRET, feed=matching, status=1))
        self.assertIn("is truncated", self.atoll("restore", "-", *SECRET, feed=whole[:middle], status=1))

    def test_wrong_keys_are_refused_and_never_quoted(self):
        public = self.atoll("backup", "keygen", "key").strip()
        secret = (self.dir / "key").read_text().split()[-1]
        self.assertEqual((self.dir / "key").stat().st_mode & 0o777, 0o600)
        self.assertIn("never overwritten", self.atoll("backup", "keygen", "key", status=1))
        (self.dir / "short").write_text(secret[:-1])
        (self.dir / "public").write_text(public)
        encrypt, decrypt = ["backup", "--to", "new", "--encrypt-to"], ["restore", "b", "--decrypt-with"]
        for words, value, text in ((encrypt, secret, "found a secret key"), (encrypt, "", "empty value"),
                                   (encrypt, public[:-8] + "01234567", "mistyped"), (decrypt, "short", "mistyped"),
                                   (decrypt, "public", "no secret key"), (decrypt, secret, "name of its file"),
                                   (decrypt, "absent", "cannot read"), (decrypt, "b", "cannot read")):
            said = self.atoll(*words, value, status=2)
            self.assertIn(text, said)
            self.assertNotIn(secret[-40:-10], said)

    def test_latest_is_the_last_mark_or_else_the_newest_backup(self):
        self.encrypted()
        self.assertIn('"pages"', self.atoll("export", "--from", "e", "--at", "latest", *SECRET))
        self.assertEqual(self.atoll("export", "--from", "b", "--at", "latest"), (GOLDEN / "backup.jsonl").read_text())

    def test_every_command_warns_of_a_prefix_that_looks_like_a_pattern(self):
        for line in ("backup --to new", "restore b", "export", "import -", "changes", "conflicts", "conflicts drop"):
            said = self.atoll(*line.split(), "--prefix", "shop:*", status=1)
            self.assertEqual(said.count("did you mean --prefix 'shop:'?"), 1, line)
        self.assertNotIn("pattern", self.atoll("export", "--prefix", "shop:", status=1))

    def test_an_age_is_refused_because_a_repeated_restore_would_use_a_later_time(self):
        self.assertRegex(self.atoll("restore", "b", "--at", "30m", status=2), r"pass --at \S+Z")

    def test_an_earlier_backup_serves_in_place_of_a_damaged_one(self):
        self.continuous()
        last = re.findall(r" to (\S+Z)", self.atoll("backup", "list", "c"))[0]
        newest = max(self.dir.glob("c/*.zst"))
        newest.write_bytes(newest.read_bytes().replace(b'"ended_ms":1', b'"ended_ms":2'))
        self.assertIn(newest.name + " is damaged", self.atoll("backup", "list", "c", status=1))
        self.atoll("backup", "list", "c", "--quick")
        self.assertEqual(self.atoll("export", "--from", "c", "--at", last), "")
        newest.unlink()
        self.assertEqual(self.atoll("export", "--from", "c", "--at", last), "")

    def test_damaged_and_torn_pages_are_named(self):
        older, newer = self.continuous()
        last = re.findall(r" to (\S+Z)", self.atoll("backup", "list", "c"))[0]
        whole = newer.read_bytes()
        for torn in (whole[:-1], whole[:-20] + bytes(20)):
            newer.write_bytes(torn)
            self.assertNotIn(last, self.atoll("backup", "list", "c"))
            self.assertIn(newer.name + " ends with a torn page", self.atoll("restore", "c", "--at", last, status=1))
        whole = older.read_bytes()
        for at in (20, 100, 250, 600):
            older.write_bytes(whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1:])
            self.assert_refused(older.name + " is damaged", path="c",
                                commands=(["backup", "verify"], ["backup", "list"], ["restore", "--at", BEFORE_FLUSH]))

    @unittest.skipIf(shutil.which("zstd") is None, "needs zstd")
    def test_zstd_reads_a_backup_as_json_lines(self):
        text = subprocess.check_output(["zstd", "-dc", self.folder / FULL])
        header, *_, end = map(json.loads, text.splitlines())
        checksum = hashlib.sha256((self.folder / FULL).read_bytes()[:-67]).hexdigest()
        self.assertEqual((header["atoll"], end["sha256"]), (1, checksum))

    def test_before_chooses_the_last_backup_that_had_ended(self):
        def before(ms, status=0):
            text = time.strftime("%Y-%m-%dT%H:%M:%S.{:03}Z".format(ms % 1000), time.gmtime(ms // 1000))
            return self.atoll("export", "--from", "b", "--before", text, status=status)

        ended = [json.loads(line)["ended_ms"] for line in self.atoll("backup", "list", "b", "--json").splitlines()]
        first, second = (self.atoll("export", "--from", "b/" + name) for name in (FULL, SECOND))
        self.assertNotEqual(first, second)
        self.assertEqual((before(ended[1]), before(ended[1] + 1)), (first, second))
        self.assertIn("no backup in b that ended before", before(ended[0], status=1))
        (self.folder / SECOND).unlink()
        self.assertIn("number 2, which is missing", before(ended[1] + 1, status=1))

    def test_newer_than_fails_for_old_backups(self):
        for name in (FULL, SECOND, THIRD):
            (self.folder / name).unlink()
        (self.folder / FULL).write_bytes(backup(ended_ms=int(1000 * time.time()) - 7_200_000))
        self.atoll("backup", "list", "b", "--newer-than", "1d")
        self.assertIn("2h ago", self.atoll("backup", "list", "b", "--newer-than", "15m", status=1))

    def test_newer_than_takes_a_time(self):
        for name in (SECOND, THIRD):
            (self.folder / name).unlink()
        (self.folder / FULL).write_bytes(backup(ended_ms=1_790_000_000_500))
        words = ("backup", "list", "b", "--newer-than")
        for since in ("2026-09-21T14:13:20Z", "1790000000500"):
            self.atoll(*words, since)
        for since in ("1790000000501", "2999-01-01T00:00Z"):
            self.assertIn("ended at 2026-09-21T14:13:20.500Z, expected one since", self.atoll(*words, since, status=1))
        self.assertIn("with its zone", self.atoll(*words, "2026-09-21T14:13", status=2))

    def test_a_flipped_bit_or_a_truncated_file_is_named(self):
        for name in (FULL, SECOND, THIRD):
            whole = (self.folder / name).read_bytes()
            middle = len(whole) // 2
            for damaged in (whole[:middle] + bytes([whole[middle] ^ 4]) + whole[middle + 1:], whole[:-1]):
                (self.folder / name).write_bytes(damaged)
                self.assert_refused("b/" + name + " is ", "damaged")
            (self.folder / name).write_bytes(whole)

    def test_a_missing_backup_is_named(self):
        self.assert_refused("is an increment", path=shutil.copy(self.folder / THIRD, self.dir / "alone"))
        (self.folder / SECOND).unlink()
        self.assert_refused(THIRD, "number 2, which is missing")
        self.assert_refused("number 2, which is missing", commands=[["backup", "list"]])

    def test_a_lost_newest_backup_is_named(self):
        (self.folder / ".newest-000003").touch()
        self.atoll("backup", "verify", "b")
        (self.folder / THIRD).unlink()
        self.assert_refused("number 3, is missing")
        self.assert_refused("number 3, is missing", commands=[["backup", "list"]])
        self.atoll("export", "--from", "b/" + SECOND)

    def test_only_the_oldest_whole_chains_may_be_deleted_by_hand(self):
        (self.dir / "p").mkdir()
        paths = [self.dir / ("p/00000%d-20300101T000000Z-full.jsonl.zst" % number) for number in (1, 2, 3)]
        (self.dir / "p/.newest-000003").write_text("".join(
            json.dumps({"file": path.name, "bytes": path.write_bytes(backup())}) + "\n" for path in paths))
        paths[1].unlink()
        self.assertIn(paths[1].name + " is missing", self.atoll("backup", "verify", "p", status=1))
        paths[0].unlink()
        self.atoll("backup", "verify", "p")

    def test_a_remote_place_is_not_taken_for_a_local_path(self):
        before = sorted(self.dir.iterdir())
        for place in ("sftp://me:hunter2@127.0.0.1:1/b", "S3://b/f", "s3:/b/f", "s3:b", "me@127.0.0.1:b",
                      "127.0.0.10:22/b", "\\\\127.0.0.1\\b"):
            for command in ("backup --to", "backup list", "backup verify", "restore", "export --from"):
                said = self.atoll(*command.split(), place, status=2)
                self.assertIn("or s3://BUCKET/FOLDER", said)
                self.assertNotIn("hunter2", said)
        for command in ("backup keygen", "backup --to b --metrics-file", "export --rdb", "changes --cursor",
                        "kubernetes", "topology keygen --out", "access init --file", "status -t", "get k --session"):
            self.assertIn("expected a local path;", self.atoll(*command.split(), "s3://b/f", status=2))
        self.assertEqual(sorted(self.dir.iterdir()), before)
        for name in ("./remote:b", "b-2026-12-25T21:40:15"):
            shutil.copytree(self.folder, self.dir / name)
            self.atoll("backup", "verify", name)

    def test_the_golden_chain_of_a_bucket_yields_its_keys(self):
        self.assertEqual(self.atoll("export", "--from", GOLDEN / "segmented"), (GOLDEN / "segmented.jsonl").read_text())
        self.atoll("backup", "verify", GOLDEN / "segmented")

    def test_a_mistyped_or_unexpanded_place_is_refused_unless_it_is_in_use(self):
        before = sorted(self.dir.iterdir())
        for place in ("s3//b/f", "S3;//b/f", "https//127.0.0.1/b", "~/b", "~", "~ann/b", "$HOME/b", "'/b'"):
            for command in ("backup --to", "backup start", "restore", "backup --to b --metrics-file"):
                self.assertIn("put ./ before it", self.atoll(*command.split(), place, status=2))
        self.assertEqual(sorted(self.dir.iterdir()), before)
        for name in ("~/b", "s3/b", "old//b"):
            shutil.copytree(self.folder, self.dir / name)
            self.atoll("backup", "verify", name)

    def test_every_option_reads_durations_alike(self):
        for span in ("90s", "2w", "6mo", "1y", "14days", "1d12h"):
            for command in ("backup --to b --keep", "backup --to b --every", "expire k", "set k v --expires-in"):
                self.assertIn("no-cluster.toml", self.atoll(*command.split(), span, status=1))
        for command in ("restore b --retry-limit 2min", "get k --deadline 1.5s", "topology feed 2d"):
            self.assertIn("no-cluster.toml", self.atoll(*command.split(), status=1))
        self.atoll("backup", "list", "b", "--newer-than", "1000y")
        for command, text in (("backup --to b --keep 6M", "mo for months"), ("backup --to b --keep 14", "such as"),
                              ("backup --to b --keep 5ms", "at least a second"), ("topology feed 90m", "whole hours")):
            self.assertIn(text, self.atoll(*command.split(), status=2))

    def test_a_foreign_backup_is_named(self):
        ours = re.search(r"id (\w+)\): move", self.refuse_foreign({}, "another cluster"))[1]
        self.refuse_foreign({"cluster_id": ours}, "another chain")

    def refuse_foreign(self, header, text):
        name = "000004-20300101T000000Z-incr.jsonl.zst"
        (self.folder / name).write_bytes(backup(header={"parent": "f" * 64, **header}))
        self.assert_refused(name, text)
        return self.atoll("restore", "b", status=1)

    def test_a_renamed_backup_is_not_passed_over(self):
        (self.folder / THIRD).rename(self.folder / "newest.jsonl.zst")
        self.assert_refused("newest.jsonl.zst")

    def test_a_file_with_a_right_checksum_and_wrong_content_is_named(self):
        (self.dir / "x").write_bytes(backup())
        self.assertEqual(self.atoll("export", "--from", "x"), '{"key":"a","value":"1"}\n')
        for data, text in ((backup(padding_blocks=80_000), "decompresses to more than the 50 bytes"),
                           (backup(lines=KEY[:-2], padding_blocks=80_000, bytes=1 << 40), "bytes in one line"),
                           (backup(bytes=51), "claims 51"),
                           (backup(keys=2), "claims 2"),
                           (backup(KEY + KEY), "appears twice"),
                           (backup(KEY + KEY.replace(b'1","key', b'0","key')), "line 3: the key \"a\" is out of order"),
                           (backup(KEY.replace(b"}", b',"more":true}')), 'has "more"'),
                           (backup(KEY.replace(b"value", b"list")), 'line 2: found the name "list"'),
                           (backup(header={"atoll": 6}), "format 6"),
                           (KEY, "is not a backup"),
                           (b"", "is empty")):
            with self.subTest(text):
                (self.dir / "x").write_bytes(data)
                self.assert_refused(": x", text, path="x", commands=[["backup", "verify"]])

    def test_a_mistake_in_an_import_is_reported_with_its_line(self):
        for line, text in (('{"key":"b","value":"1"', "invalid JSON at line 4"),
                           ('{"key":"b,"value":"1"}', "invalid JSON at column 12"),
                           ('{"key":"b","value":"1"},', 'found ","'),
                           ('{"key":"b","value":"1","ttl":5}', 'the name "ttl"'),
                           ('{"key":"b","value":"1","value":"2"}', '"value" twice'),
                           ('{"key":"b","value":{"x":1}}', 'an object for "value"'),
                           ('{"key":"b","value":null}', 'null for "value"'),
                           ('{"key":"b"}', "no content"),
                           ('{"value":"1"}', 'without "key"'),
                           ('{"key":"b","value":"1","members":["x"]}', "exactly one"),
                           ('{"key":"b","members":[]}', "empty"),
                           ('{"key":"b","members":[["x"]]}', 'an array in "members"'),
                           ('{"key":"b","fields":{"x":"1","x":"2"}}', 'field "x" twice'),
                           ('{"key":"b","value":"1","expires_ms":1798300000}', "milliseconds since 1970"),
                           ('{"key":"b","value":"1","database":16}', "0 to 15"),
                           ('{"key":"b","value":{"base64":"!"}}', "base64 with padding"),
                           ('{"key":"%s","value":"1"}' % ("k" * 65537), "at most 65536"),
                           ('{"key":"atoll:topology:1","value":"1"}', "belong to the cluster"),
                           ('{"key":"a","value":"2"}', "the key of line 1 again"),
                           ('[{"key":"b","value":"1"}]', "jq -c")):
            with self.subTest(line):
                feed = '{"key":"a","value":"1"}\r\n\r\n' + line + '\r\n{"key":"z","value":"1"}'
                said = self.atoll("import", "-", status=1, feed=feed.encode())
                self.assertIn("standard input:3: ", said)
                self.assertIn(text, said)
        for feed, text in ((KEY.decode().encode("utf-16"), "UTF-16"), (backup(), "atoll restore"),
                           (b'{"key":"a","members":["x"],"more":true}\n', "a further line")):
            self.assertIn(text, self.atoll("import", "-", status=1, feed=feed))

    def test_a_wrong_command_line_is_refused(self):
        for words in ("backup", "backup --to - --every 5m", "backup --to b --keep 14", "restore b --rate 0",
                      "restore b --before 2026-12-25T21:40", "restore b --prefix=", "export --before 1h"):
            self.atoll(*words.split(), status=2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
