#!/usr/bin/env python3
"""Credentials and settings come from where AWS's tools find them. Every server of a role is a mock on loopback."""

import json
import time
from pathlib import Path
from urllib.parse import parse_qsl, quote

from backups import write
from cluster import main, wait_until
from memory_store import Server, StoreTest, error, secret_of, token_of, xml
from object_store import isolate

GOLDEN = Path(__file__).resolve().parents[1] / "tools/golden/backups"
ROLE = "arn:aws:iam::123456789012:role/backups"


def key_lines(key_id):
    token = f"aws_session_token = {token_of(key_id)}\n" if token_of(key_id) else ""
    return f"aws_access_key_id = {key_id}\naws_secret_access_key = {secret_of(key_id)}\n{token}"


def session(key_id, token_name="SessionToken", seconds=3600):
    return {"AccessKeyId": key_id, "SecretAccessKey": secret_of(key_id), token_name: token_of(key_id),
            "Expiration": time.strftime("%FT%T.123456+00:00", time.gmtime(time.time() + seconds))}


class CredentialsTest(StoreTest):
    def setUp(self):
        super().setUp()
        del self.variables["AWS_ACCESS_KEY_ID"], self.variables["AWS_SECRET_ACCESS_KEY"]
        self.store.valid_keys |= {"other", "role", "role2"}

    def file(self, name, text, mode=0o600):
        path = self.home / name
        path.parent.mkdir(exist_ok=True)
        path.with_suffix(".new").write_text(text)
        path.with_suffix(".new").chmod(mode)
        return path.with_suffix(".new").replace(path)

    def mock(self, reply):
        return self.enterContext(Server(reply))

    def machine(self, reply):
        """Returns the variables that name this mock as the metadata service."""
        return {"AWS_EC2_METADATA_DISABLED": None, "AWS_EC2_METADATA_SERVICE_ENDPOINT": self.mock(reply).url + "/"}


class Sources(CredentialsTest):
    def setUp(self):
        super().setUp()
        for path in GOLDEN.iterdir():
            self.store.add("shop/" + path.name, path.read_bytes())

    def assert_signer(self, key_id, **variables):
        self.store.signers.clear()
        self.run_atoll("backup", "list", "s3://backups/shop", **variables)
        self.assertEqual(set(self.store.signers), {key_id})

    def assert_refused(self, text, **variables):
        self.assertIn(text, self.run_atoll("backup", "list", "s3://backups/shop", status=1, **variables))

    def test_profiles_come_from_both_files(self):
        self.file(".aws/credentials", f"[default]\n{key_lines('key')}[shop]\n{key_lines('role')}")
        self.file(".aws/config", f'[profile shop]\n{key_lines("key")}[profile  "my shop"]\n{key_lines("other")}')
        self.assert_signer("key")
        self.assert_signer("role", AWS_PROFILE="shop")
        self.assert_signer("other", AWS_DEFAULT_PROFILE="my shop")
        self.file("keys", f"[default]\n{key_lines('other')}")
        self.assert_signer("other", AWS_SHARED_CREDENTIALS_FILE="~/keys")
        self.assert_refused("found no profile shopp", AWS_PROFILE="shopp")

    def test_files_are_read_as_people_save_them(self):
        self.file(".aws/credentials", "\ufeff; mine\r\n\r\n[ default ] # first\r\n  AWS_ACCESS_KEY_ID=key # ours\r\n"
                                      f"  aws_secret_access_key :\t{secret_of('key')}  ")
        self.assert_signer("key")

    def test_a_profile_names_the_store_unless_a_variable_does(self):
        self.store.region, self.store.needs_host = "eu-west-1", True
        url = self.store.url.replace("127.0.0.1", "localhost")
        start = f"[default]\n{key_lines('key')}s3 =\n  addressing_style = virtual\nregion = eu-west-1\n"
        for rest in (f"endpoint_url = {url}\n", f"services = own\n[services own]\ns3 =\n  endpoint_url = {url}\n"):
            self.file(".aws/config", start + rest)
            self.assert_signer("key", AWS_ENDPOINT_URL=None)
        self.store.region, self.store.needs_host = "auto", False
        self.assert_signer("key", AWS_REGION="auto", ATOLL_S3_ADDRESSING_STYLE="path")

    def test_a_key_in_the_variables_leaves_the_files_unread(self):
        self.file(".aws/config", "[default]\nregion = eu-west-1\nnonsense\n")
        self.assert_signer("key", AWS_ACCESS_KEY_ID="key", AWS_SECRET_ACCESS_KEY=secret_of("key"), AWS_PROFILE="none")

    def test_a_program_gives_the_credentials(self):
        reply = self.file("the reply", json.dumps({"Version": 1, **session("role")}))
        self.file(".aws/config", f'[default]\n{key_lines("key")}credential_process = cat "{reply}"\n')
        self.assert_signer("role")
        for command, text in (("sh -c 'echo hush; echo hush >&2; exit 3'", "has exited with status 3"),
                              ("echo hush", "expected a JSON object"), ("yes hush", "printed more than 1 MiB"),
                              ("missing --password hush", "No such file"), ("echo 'hush", "open quote")):
            self.file(".aws/config", f"[default]\ncredential_process = {command}\n")
            self.assert_refused(text)

    def test_single_sign_on_and_chained_roles_use_the_aws_cli(self):
        self.file("bin/aws", '#!/bin/sh\ntest "$*" = "configure export-credentials --profile shop --format process" && '
                             f"echo '{json.dumps(session('role'))}'\n", 0o700)
        for lines in ("sso_session = work", f"role_arn = {ROLE}\nsource_profile = shop\n{key_lines('key')}"):
            self.file(".aws/config", f"[profile shop]\n{lines}")
            self.assert_signer("role", AWS_PROFILE="shop", PATH=self.home / "bin")
            self.assert_refused("need the AWS CLI", AWS_PROFILE="shop", PATH=self.home)

    def test_a_web_identity_is_exchanged(self):
        def sts(request):
            form = dict(parse_qsl(request.body.decode()))
            found = [form["Action"], form["RoleArn"], form["WebIdentityToken"]]
            if found == ["AssumeRoleWithWebIdentity", ROLE, "good+hush"] and form["RoleSessionName"]:
                return 200, xml("AssumeRoleWithWebIdentityResponse", xml("Credentials", **session("role")))
            return 400, xml("Error", Code="InvalidIdentityToken", Message=found[2] + " " + quote(found[2]))

        self.variables["AWS_ENDPOINT_URL_STS"] = self.mock(sts).url
        token = self.file("token", "good+hush\n")
        self.assert_signer("role", AWS_WEB_IDENTITY_TOKEN_FILE=token, AWS_ROLE_ARN=ROLE)
        self.assert_refused("set AWS_ROLE_ARN", AWS_WEB_IDENTITY_TOKEN_FILE=token)
        self.file(".aws/config", f"[default]\nrole_arn = {ROLE}\nweb_identity_token_file = {token}\n")
        self.assert_signer("role")
        self.file("token", "bad+hush")
        self.assert_refused("InvalidIdentityToken")
        token.unlink()
        self.assert_refused(f"cannot read {token}")

    def test_a_container_has_a_role(self):
        agent = self.mock(lambda request: (200, json.dumps(session("role", "Token")))
                          if (request.path, request.headers["Authorization"]) == ("/v1?a=b", "hush") else (401, "hush"))
        self.variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = agent.url + "/v1?a=b"
        self.assert_signer("role", AWS_CONTAINER_AUTHORIZATION_TOKEN="hush")
        self.assert_signer("role", AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=self.file("token", "hush\n"))
        self.assert_refused("gives no credentials (HTTP 401)")
        self.assert_refused("line break", AWS_CONTAINER_AUTHORIZATION_TOKEN="hush\nhush")

    def test_a_machine_has_a_role(self):
        def metadata(request):
            if (request.command, request.path) == ("PUT", "/latest/api/token"):
                return (200, token) if token and request.headers["X-aws-ec2-metadata-token-ttl-seconds"] else (405, "")
            if request.headers["X-aws-ec2-metadata-token"] != token:
                return 401, ""
            name = request.path.removeprefix("/latest/meta-data/iam/security-credentials/")
            return (200, roles[name]) if name in roles else (404, "")

        roles, variables = {"": "backups\n", "backups": json.dumps(session("role", "Token"))}, self.machine(metadata)
        for token in ("hush", None):
            self.assert_signer("role", **variables)
        self.assert_refused("found no credentials", **{**variables, "AWS_EC2_METADATA_DISABLED": "TRUE"})
        roles.clear()
        self.assert_refused("found no credentials", **variables)

    def test_a_broken_source_is_named_and_no_later_source_is_asked(self):
        asked = []
        self.variables.update(self.machine(lambda request: asked.append(request.path) or (404, "")))
        self.assert_refused("set AWS_SECRET_ACCESS_KEY", AWS_ACCESS_KEY_ID="key")
        for content, text in (("[default]\naws_access_key_id = key\n", "no secret access key in the credentials from"),
                              ("\n[default]\nhush\n", "line 3 of"), (key_lines("key"), "expected [PROFILE]"),
                              (f"[default]\n{key_lines('unknown')}", "refuses the credentials from the profile"),
                              ("[default]\nregion = eu west\n", "region of the profile default")):
            self.file(".aws/credentials", content)
            self.assert_refused(text)
        self.assertEqual(asked, [])

    def test_wrong_options_are_named(self):
        for name, value, text in (("SSE", "kms", "expected AES256"), ("PART_MIB", "64M", "from 5 to 1024"),
                                  ("PART_MIB", 4, "from 5"), ("ADDRESSING_STYLE", "host", "auto, path or virtual"),
                                  ("ADDRESSING_STYLE", "virtual", "found an IP address")):
            self.assert_refused(text, **{"ATOLL_S3_" + name: value})


class Renewal(CredentialsTest):
    def setUp(self):
        super().setUp()
        self.begin()

    def assert_saves(self, key):
        write(self.cluster, [("SET", key, 1)])
        wait_until("the change is saved",
                   lambda: key in self.saved(AWS_ACCESS_KEY_ID="key", AWS_SECRET_ACCESS_KEY=secret_of("key")))

    def assert_had_no_gap(self, follower):
        follower.kill()
        self.assertNotIn("not being saved", follower.stdout.read())

    def test_a_replaced_file_is_read_when_the_store_refuses_the_old_key(self):
        self.file(".aws/credentials", f"[default]\n{key_lines('role')}")
        follower = self.follow()
        self.file(".aws/credentials", "")
        self.store.expired_keys.add("role")
        self.store.signers.clear()
        wait_until("the store refuses the key", lambda: self.store.signers)
        self.file(".aws/credentials", f"[default]\n{key_lines('role2')}")
        self.assert_saves("late")
        self.assert_had_no_gap(follower)

    def test_a_role_is_renewed_ahead_of_time_and_outlasts_a_failure_of_its_server(self):
        def agent(request):
            replies = [(200, json.dumps(session("role", "Token", seconds=20))), error(500, "InternalError")]
            asked.append(time.time())
            return replies[len(asked) - 1] if len(asked) <= 2 else (200, json.dumps(session("role2", "Token")))

        asked = []
        follower = self.follow(AWS_CONTAINER_CREDENTIALS_FULL_URI=self.mock(agent).url)
        wait_until("the next key is used", lambda: "role2" in self.store.signers)
        self.assert_saves("late")
        self.assert_had_no_gap(follower)
        self.assertEqual(len(asked), 3)
        self.assertLess(asked[1], asked[0] + 19, "the first key had not expired at the first renewal")

    def test_a_command_exits_when_only_a_restart_can_renew_its_variables(self):
        variables = {"AWS_ACCESS_KEY_ID": "role", "AWS_SECRET_ACCESS_KEY": secret_of("role"),
                     "AWS_SESSION_TOKEN": token_of("role")}
        commands = [self.follow(**variables),
                    self.spawn("backup", "--to", self.folder + "2", "--every", "1s", **variables),
                    self.spawn("backup", "--to", self.folder + "3", "--every", "1s", AWS_ACCESS_KEY_ID="key",
                               AWS_SECRET_ACCESS_KEY=secret_of("key"))]
        wait_until("all commands have stored a backup", lambda: len(self.store.names("/.newest")) >= 3
                   and self.store.names("shop2/000002") and self.store.names("shop3/000002"))
        self.store.expired_keys.add("role")
        self.store.valid_keys.remove("key")
        for command in commands:
            self.assertIn("refuses the credentials from the AWS_* variables", command.communicate(timeout=60)[0])
            self.assertEqual(command.returncode, 1)

    def test_the_cluster_gets_the_lasting_key_of_a_profile_and_no_temporary_key(self):
        self.file(".aws/credentials", f"[default]\n{key_lines('key')}[short]\n{key_lines('role')}")
        self.assertNotIn("temporary", self.run_atoll("backup", "start", self.folder))
        self.assert_saves("late")
        self.expect(self.spawn("backup", "start", self.folder, AWS_PROFILE="short").stdout, "are temporary")


if __name__ == "__main__":
    isolate(programs=())
    main()
