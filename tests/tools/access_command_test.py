#!/usr/bin/env python3
"""`atoll access` as an operator and a script meet it: files, what is printed where, and the exit status."""

import hashlib
import json
import os
import re
import stat
import subprocess
import sys
import tempfile
import unittest

ATOLL = os.path.abspath(sys.argv.pop(1))
OWN = "correct horse battery"


class Access(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name

    def run_atoll(self, *args, given=""):
        done = subprocess.run([ATOLL, "access", *args], cwd=self.folder, input=given, capture_output=True, text=True,
                              timeout=60)
        return done.returncode, done.stdout, done.stderr

    def done(self, *args, given=""):
        """What it has printed, on both outputs."""
        status, out, err = self.run_atoll(*args, given=given)
        self.assertEqual(status, 0, err)
        return out, err

    def refused(self, *args, given="", status=1):
        before = self.files()
        found, out, err = self.run_atoll(*args, given=given)
        self.assertEqual((found, out), (status, ""), err)
        self.assertEqual(self.files(), before)
        return err

    def path(self, name):
        return os.path.join(self.folder, name)

    def read(self, name="access.toml"):
        with open(self.path(name), encoding="utf-8", newline="") as file:
            return file.read()

    def write(self, name, text):
        with open(self.path(name), "w", encoding="utf-8", newline="") as file:
            file.write(text)

    def files(self):
        return {name: self.read(name) for name in os.listdir(self.folder)}

    def users(self):
        return {user["name"]: user for user in json.loads(self.done("list", "--json")[0])["users"]}


class Limit(Access):
    def test_limits_are_set_changed_and_removed_in_place(self):
        self.done("init")
        self.done("add", "shop", "--write", "shop:*")
        before = self.read()
        out, err = self.done("limit", "shop", "--requests-per-second", "1000", "--connections", "5")
        self.assertEqual(out, "shop is limited on each node to 1000 requests/s, 5 connections.\n")
        self.assertIn("upgrade all nodes", err)
        self.assertIn("upgrade all nodes", self.done("check")[1])
        self.write("access.toml", self.read().replace("= 1000", "= 1_000  # ask Ann") + '\n[[user]]\nname = "last"\n')
        self.done("limit", "shop", "--requests-per-second", "20")
        self.done("add", "shop", "--read", "motd")
        self.assertIn('_max = 20  # ask Ann\nconnections_max = 5\nread = ["motd"]\n\n[[user]]', self.read())
        self.assertEqual(self.users()["shop"]["requests_per_second_max"], 20)
        self.assertRegex(self.done("list")[0], "shop.*20 requests/s, 5 connections")
        self.done("limit", "shop", "--requests-per-second", "none", "--connections", "none",
                  "--bytes-per-second", "none")
        self.assertEqual(self.read(), before + 'read = ["motd"]\n\n[[user]]\nname = "last"\n')

    def test_mistakes_change_nothing(self):
        self.done("init")
        self.done("add", "shop", "--write", "shop:*")
        self.assertIn("found no limit", self.refused("limit", "shop", status=2))
        for value in ("0", "1k", "1.5", "1000001", "9" * 30):
            self.assertIn("from 1 to 1000000,", self.refused("limit", "shop", "--connections", value, status=2))
        self.assertIn('did you mean "shop"', self.refused("limit", "shap", "--connections", "1"))
        self.assertIn("operators are never limited", self.refused("limit", "ops", "--connections", "1"))
        self.done("limit", "shop", "--connections", "1")
        self.done("add", "shop", "--may", "operate")
        self.assertIn("The limits of shop have no effect", self.done("check")[1])


class Init(Access):
    def test_file_and_key_are_for_their_owner_and_never_overwritten(self):
        out, _ = self.done("init")
        self.assertIn("file = \"/etc/atoll/access.toml\"", out)
        for name in "access.toml", "ops.key":
            self.assertEqual(stat.S_IMODE(os.stat(self.path(name)).st_mode), 0o600)
        self.assertRegex(self.read("ops.key"), r"^\S{40}\n$")
        self.assertNotIn(self.read("ops.key").strip(), self.read())
        self.assertIn("found a file of this name", self.refused("init"))
        os.remove(self.path("access.toml"))
        self.assertIn("a key is never overwritten", self.refused("init"))
        self.assertEqual(os.listdir(self.folder), ["ops.key"])

    def test_open_lets_everybody_in_until_the_default_user_is_removed(self):
        self.done("init", "--open", "--file", "new/users.toml")
        self.assertEqual(sorted(os.listdir(self.path("new"))), ["ops.key", "users.toml"])
        shown = json.loads(self.done("list", "--json", "--file", "new/users.toml")[0])["users"]
        self.assertEqual(shown[1], {"name": "default", "write": ["*"], "read": [], "may": ["status", "operate"],
                                    "secrets": ["none needed"]})
        self.done("remove", "default", "--file", "new/users.toml")
        self.assertNotIn("does not sign in", self.read("new/users.toml"))


class Add(Access):
    def setUp(self):
        super().setUp()
        self.done("init")

    def test_random_password_is_printed_once_and_stored_as_its_hash(self):
        password, err = self.done("add", "shop", "--write", "shop:*", "--read", "motd", "--read", "[a]:*")
        self.assertRegex(password, r"^[a-z2-7]{32}\n$")
        self.assertIn("shown only this once", err)
        self.assertIn("password:" + hashlib.sha256(password.strip().encode()).hexdigest(), self.read())
        self.assertEqual(self.users()["shop"], {"name": "shop", "write": ["shop:*"], "read": ["motd", "[a]:*"],
                                                "may": [], "secrets": ["password"]})
        again, err = self.done("add", "shop")
        self.assertNotEqual(again, password)
        self.assertIn("the earlier passwords remain valid", err)
        self.assertEqual(self.users()["shop"]["secrets"], ["password", "password"])

    def test_rights_of_a_user_that_exists_leave_its_secrets_alone(self):
        self.done("add", "shop", "--write", "shop:*")
        out, err = self.done("add", "shop", "--write", "shop:*", "--write", "cart:*", "--may", "status")
        self.assertEqual(out, "")
        self.assertIn("keeps the existing credentials", err)
        self.assertEqual(self.users()["shop"], {"name": "shop", "write": ["shop:*", "cart:*"], "read": [],
                                                "may": ["status"], "secrets": ["password"]})

    def test_key_goes_to_a_file_beside_or_of_ones_own(self):
        out, err = self.done("add", "shop", "--write", "shop:*", "--key")
        self.assertEqual(out, "")
        self.assertIn("shop.key", err)
        self.assertIn("a key is never overwritten", self.refused("add", "shop", "--key"))
        report = json.loads(self.done("add", "shop", "--json", "--key", "other.key")[0])
        self.assertEqual(report, {"user": "shop", "password": None, "secret_key_file": "other.key"})
        self.assertEqual(stat.S_IMODE(os.stat(self.path("other.key")).st_mode), 0o600)
        self.assertEqual(self.users()["shop"]["secrets"], ["key", "key"])

    def test_public_key_of_a_pair_that_was_made_elsewhere(self):
        made = subprocess.run([ATOLL, "topology", "keygen", "--out", "far.key"], cwd=self.folder, capture_output=True,
                              text=True, timeout=60, check=True).stdout.strip()
        self.assertEqual(self.done("add", "shop", "--write", "a", "--public-key=" + made)[0], "")
        self.assertIn("\"curve:" + made + "\"", self.read())
        self.assertIn("has already", self.refused("add", "shop", "--public-key=" + made))
        self.assertIn("another user has", self.refused("add", "blog", "--write", "b", "--public-key=" + made))
        self.assertIn("40 characters", self.refused("add", "shop", "--public-key=" + made[1:]))

    def test_password_of_ones_own_comes_from_standard_input(self):
        for feed in "", "\n", "\r\n":
            out, _ = self.done("add", "shop" + str(len(feed)), "--write", "a", "--password-from", "-", given=OWN + feed)
            self.assertEqual(out, "")
        digest = hashlib.sha256(OWN.encode()).hexdigest()
        self.assertEqual(self.read().count(digest), 3)
        again = ["add", "shop0", "--password-from", "-"]
        self.assertIn("has already", self.refused(*again, given=OWN))
        self.assertIn("has already", self.refused(*again, given="\ufeff" + OWN))
        self.assertIn("has already", self.refused(*again, given="\ufeff" + OWN + "\r\n\r\n"))
        self.assertIn("of 19 characters, expected 20", self.refused(*again, given="\u00e4" * 19))
        self.assertIn("more than one line", self.refused(*again, given=OWN + "\n" + OWN))
        self.assertIn("not UTF-8", self.refused(*again, given=OWN + "\0"))
        self.assertIn("standard input", self.refused("add", "shop0", "--password-from", OWN, status=2))
        self.refused(*again, "--key", "x.key", given=OWN, status=2)

    def test_password_that_is_typed_is_not_shown_and_asked_for_twice(self):
        for again, expected in (OWN, 0), (OWN + "!", 1), ("\x03", -2):
            master, terminal = os.openpty()
            process = subprocess.Popen([ATOLL, "access", "add", "shop", "--write", "a", "--password-from", "-"],
                                       cwd=self.folder, stdin=terminal, stdout=terminal, stderr=terminal)
            os.close(terminal)
            shown = b""
            for question, answer in (b"Password: ", OWN), (b"Again: ", again):
                while not shown.endswith(question):
                    shown += os.read(master, 1)
                os.write(master, answer.encode() + b"\n")
            self.assertEqual(process.wait(60), expected)
            shown += os.read(master, 4096)
            os.close(master)
            self.assertNotIn(OWN.encode(), shown)
        self.assertEqual(self.users()["shop"]["secrets"], ["password"])

    def test_mistakes_change_nothing(self):
        self.assertIn("did you mean \"ops\"", self.refused("add", "opps"))
        self.assertIn("a star is allowed only at the end", self.refused("add", "shop", "--write", "a*b"))
        self.assertIn("a name without blanks", self.refused("add", "my shop", "--write", "a"))
        self.assertIn("slash", self.refused("add", "a/b", "--write", "a", "--key"))
        self.refused("add", "shop", "--may", "everything", status=2)
        self.refused("add", "--write", "a", status=2)
        self.assertIn("`atoll access init`", self.refused("add", "shop", "--write", "a", "--file", "none.toml"))
        self.write("access.toml", "plain = \"any\"\nusers = 3\n")
        self.assertIn("access.toml:2:1: found unknown key", self.refused("add", "shop", "--write", "a"))

    def test_mode_owner_and_links_stay_and_nothing_is_left_beside(self):
        os.rename(self.path("access.toml"), self.path("real.toml"))
        os.chmod(self.path("real.toml"), 0o640)
        owner = 12345 if os.geteuid() == 0 else os.geteuid()
        os.chown(self.path("real.toml"), owner, -1)
        os.symlink("real.toml", self.path("access.toml"))
        self.done("add", "shop", "--write", "a")
        self.assertTrue(os.path.islink(self.path("access.toml")))
        self.assertEqual(stat.S_IMODE(os.stat(self.path("real.toml")).st_mode), 0o640)
        self.assertEqual(os.stat(self.path("real.toml")).st_uid, owner)
        self.assertEqual(sorted(os.listdir(self.folder)), ["access.toml", "ops.key", "real.toml"])

    def test_commands_at_the_same_time_take_turns(self):
        running = [subprocess.Popen([ATOLL, "access", "add", "user{}".format(i), "--write", "a"], cwd=self.folder,
                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for i in range(12)]
        self.assertEqual({process.wait(60) for process in running}, {0})
        self.assertEqual(len(self.users()), 13)


class Remove(Access):
    def setUp(self):
        super().setUp()
        self.done("init")
        self.done("add", "shop", "--write", "shop:*", "--write", "cart:*")

    def test_one_secret_by_its_number(self):
        first = self.read()
        self.done("add", "shop")
        self.done("add", "shop", "--key")
        self.assertIn("1 password, 2 password, 3 key", self.done("list")[0])
        self.done("remove", "shop", "--secret", "3")
        self.done("remove", "shop", "--secret", "2")
        self.assertEqual(self.read(), first)
        self.assertIn("expected at most 1", self.refused("remove", "shop", "--secret", "2"))
        self.refused("remove", "shop", "--secret", "0", status=2)
        self.assertIn("nobody can authenticate", self.done("remove", "shop", "--secret", "1")[0])

    def test_one_right(self):
        self.done("remove", "shop", "--write", "shop:*")
        self.assertEqual(self.users()["shop"]["write"], ["cart:*"])
        self.assertIn("expected one of cart:*", self.refused("remove", "shop", "--write", "shop:*"))
        self.done("remove", "shop", "--write", "cart:*")
        self.assertEqual(self.users()["shop"]["write"], [])
        self.done("add", "shop", "--write", "shop:*")
        self.assertEqual(self.users()["shop"]["write"], ["shop:*"])

    def test_the_removal_of_an_operator_names_the_way_to_end_join_tokens(self):
        self.done("add", "anna", "--may", "operate", "--read", "a")
        self.assertNotIn("--revoke", self.done("remove", "anna", "--read", "a")[1])
        self.assertIn("--revoke", self.done("remove", "anna")[1])

    def test_list_and_remove_take_a_key_as_add_does(self):
        self.done("list", "--as", "ops.key")
        self.done("remove", "shop", "--as", "ops.key")

    def test_other_grants_of_the_same_right_are_named(self):
        for number, (removed, kept, named) in enumerate((
                ("--read hr:*", "--write hr:*", True), ("--read hr:pay", "--read *", True),
                ("--write hr:*", "--write hr:pay", True), ("--subscribe a*", "--subscribe *", True),
                ("--may status", "--may operate", True), ("--may backup-users", "--may users", True),
                ("--write hr:*", "--read hr:*", False), ("--read hr:*", "--read hr", False))):
            self.done("add", f"u{number}", *removed.split(), *kept.split())
            out, err = self.done("remove", f"u{number}", *removed.split())
            self.assertEqual(("no longer" in out, "through " + kept in err.replace("'", "")), (not named, named), err)
        self.done("add", "default", "--no-secret", "--write", "*")
        self.assertIn("of the user default", self.done("remove", "shop", "--write", "shop:*")[1])

    def test_users_but_not_the_last(self):
        self.assertIn("did you mean \"shop\"", self.refused("remove", "shp"))
        self.assertIn("No user may change the cluster", self.done("remove", "ops")[1])
        self.assertIn("found no user, expected a [[user]] at least", self.refused("remove", "shop"))


class Check(Access):
    def test_digest_or_the_place_of_the_mistake(self):
        self.done("init")
        digest = hashlib.sha256(self.read().encode()).hexdigest()[:12]
        self.assertEqual(self.done("check")[0], "access.toml: 1 user, digest {}\n".format(digest))
        self.write("wrong.toml", "plain = \"any\"\n[[user]]\nname = \"a\"\nsecrets = [\"hunter2\"]\n")
        err = self.refused("check", "wrong.toml", status=2)
        self.assertRegex(err, r"^wrong.toml:4:12: found a secret of another form")
        self.assertNotIn("hunter2", err)
        self.assertIn("cannot read", self.refused("check", "none.toml"))

    def test_files_as_people_save_them(self):
        self.done("init")
        text = self.read()
        for begin, feed in ("", "\r\n"), ("\ufeff", "\n"), ("\ufeff", "\r\n"):
            self.write("access.toml", begin + text.replace("\n", feed))
            self.done("check")
            self.done("add", "shop", "--write", "a")
            self.done("remove", "shop")
            self.assertEqual(self.read().rstrip(), (begin + text.replace("\n", feed)).rstrip())
        with open(self.path("access.toml"), "w", encoding="utf-16", newline="") as file:
            file.write(text)
        status, _, err = self.run_atoll("check")
        self.assertEqual(status, 2)
        self.assertIn("UTF-16", err)

    def test_secrets_are_never_listed(self):
        self.done("init")
        self.done("add", "shop", "--write", "shop:*")
        for shown in self.done("list")[0], self.done("list", "--json")[0]:
            for secret in re.findall("(?:password|curve):([^\"]+)", self.read()):
                self.assertNotIn(secret, shown)


class Channels(Access):
    def test_the_channels_of_the_keys_stay_when_others_are_added(self):
        self.done("init")
        self.done("add", "shop", "--write", "shop:*", "--read", "motd")
        self.assertNotIn("publish", self.users()["shop"])
        self.done("add", "shop", "--subscribe", "news")
        self.done("remove", "shop", "--publish", "shop:*")
        shop = self.users()["shop"]
        self.assertEqual((shop["publish"], shop["subscribe"]), ([], ["shop:*", "motd", "news"]))
        self.assertIn("channel prefixes", self.refused("add", "shop", "--publish", "a*b"))


class Import(Access):
    def setUp(self):
        super().setUp()
        self.done("init")

    def test_users_are_added_and_differences_told(self):
        self.write("users.acl", "user alice on #{} ~shop:* +@all\nuser bob off nopass\n".format("9" * 64))
        out, err = self.done("import", "users.acl")
        self.assertIn("1 user was added", out)
        self.assertIn("bob: is off, and was left out", err)
        self.assertEqual(self.users()["alice"], {"name": "alice", "write": ["shop:*"], "read": [], "may": [],
                                                 "secrets": ["password"], "publish": [], "subscribe": []})
        self.assertIn("has a user \"alice\" already", self.refused("import", "users.acl"))

    def test_rules_on_commands_are_imported_and_replaced(self):
        self.write("users.acl", "user app on >a ~* +get +json.get\n")
        self.assertIn("+json.get was left out", self.done("import", "users.acl")[1])
        self.assertEqual(self.users()["app"]["commands"], "-@all +get")
        for rules, kept in (("-@all  +SET", "-@all +set"), ("+@all", None), ("+@all -keys", "+@all -keys")):
            self.done("add", "app", "--commands", rules)
            self.assertEqual(self.users()["app"].get("commands"), kept)
        for rules in (" ", "-keys", "+@all -kyes", "+@all -client|lst"):
            self.assertIn("found --commands", self.refused("add", "app", "--commands", rules))
        self.assertEqual(self.users()["app"]["secrets"], ["password"])

    def test_the_database_rules_of_valkey(self):
        self.write("users.acl", "user plain on >a ~a alldbs +@all\n")
        self.done("import", "users.acl")
        for rule in ("db=0,1", "resetdbs"):
            self.write("users.acl", f"user app on >a ~a {rule} +@all\n")
            self.assertIn(f'found "{rule}", expected alldbs', self.refused("import", "users.acl"))

    def test_nothing_is_added_when_one_rule_has_no_counterpart(self):
        self.write("users.acl", "user alice on >a ~a +@all\nuser bob on >b ~b +@all -dell\n")
        self.assertIn("users.acl:2: found \"-dell\"", self.refused("import", "users.acl"))


if __name__ == "__main__":
    unittest.main()
