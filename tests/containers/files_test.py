#!/usr/bin/env python3
"""What containers need, without a container: the files of `atoll kubernetes` and `atoll topology init`, and the options
of atolld for them.

    files_test.py ATOLL ATOLLD"""

import base64
import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import yaml

ATOLLD = Path(sys.argv.pop(2)).resolve()
ATOLL = Path(sys.argv.pop(1)).resolve()
NO_NAME = "x" * 64  # The resolver refuses so long a label without asking a name server.


class Files(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.shop = self.folder / "shop"

    def run_program(self, *command):
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=120)

    def done(self, *arguments):
        done = self.run_program(ATOLL, *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def files(self):
        return {path: path.read_bytes() for path in self.folder.rglob("*") if path.is_file()}

    def refused(self, reason, *options, command=("kubernetes", "shop")):
        before = self.files()
        done = self.run_program(ATOLL, *command, *options)
        self.assertEqual((done.returncode, self.files()), (1, before), done.stderr)
        self.assertIn(reason, done.stderr)

    def objects(self):
        return {(found["kind"], found["metadata"]["name"]): found
                for path in self.shop.glob("manifests/*") for found in yaml.safe_load_all(path.read_text())}

    def template(self):
        return self.objects()["StatefulSet", "atoll-eu"]["spec"]["template"]

    def commands(self, *options):
        return re.findall(r"(?m)^  (kubectl .*)", self.done("kubernetes", "shop", *options))

    def test_each_site_of_a_stretched_cluster_is_deployed_like_a_region(self):
        said = self.done("kubernetes", "shop", "--stretched", "eu,us,ap", "--domain", "{region}.example.com",
                         "--backup", "1Gi", "--clients", "shop", "--peers", "127.0.0.0/8")
        self.assertIn("survives the loss of any one site", said)
        self.assertIn("kubectl --context ap apply -f shop/manifests/ap.secret.yaml", said)
        objects = self.objects()
        nodes = objects["StatefulSet", "stretched-us"]["spec"]
        self.assertEqual((nodes["replicas"], nodes["updateStrategy"]["type"]), (1, "OnDelete"))
        self.assertIn('name = "sites"\nstretched = true\nhome_zone = "eu"',
                      objects["ConfigMap", "stretched-us"]["data"]["topology.toml"])
        self.assertIn({"port": 11000}, objects["NetworkPolicy", "stretched-us"]["spec"]["ingress"][1]["ports"])
        self.assertNotIn("--region", str(objects["CronJob", "stretched-us-backup"]))
        self.refused("only one region", "--regions", "eu,us")
        self.refused("zones are its sites", "--zones", "a,b,c")
        self.assertIn("adds node stretched-ap-1", self.done("kubernetes", "shop", "--nodes", "2"))
        self.done("kubernetes", "shop", "--applied")
        self.assertEqual(self.objects()["StatefulSet", "stretched-us"]["spec"]["replicas"], 2)
        for outcome in ("Created", "Nothing was changed"):
            self.assertIn(outcome, self.done("topology", "init", "plain", "--stretched", "eu,us,ap"))

    def test_a_second_run_keeps_secrets_and_options(self):
        self.assertIn("has no users", self.done("kubernetes", "shop", "--regions", "eu,us", "--image", "mine:1"))
        before = self.files()
        self.done("kubernetes", "shop")
        self.assertEqual(self.files(), before)
        secret = self.shop / "manifests/eu.secret.yaml"
        self.assertEqual(secret.stat().st_mode & 0o777, 0o600)
        found = {name: base64.b64decode(text) for name, text in re.findall(r'(\S+\.key): "(.*)"', secret.read_text())}
        paths = [self.shop / "token.key", *self.shop.glob("keys/atoll-eu-*")]
        self.assertEqual((found, len(found)), ({path.name: path.read_bytes() for path in paths}, 4))

    def test_mistakes_change_nothing(self):
        for options in (("--namespace", "My"), ("--storage", "10"), ("--image", "a b"), ("--domain", "a..b"),
                        ("--spread", "no"), ("--updates", "no"), ("--zones", "a,,b"), ("--zones", "sa=a"),
                        ("--zones", "a", "--zones", "b"), ("--zone-label", "a/b/c"), ("--clients", "a,"),
                        ("--peers", "127.1.0.0/16"), ("--peers", "127.1.0.1/16", "--clients", "a"),
                        ("--backup", "1"), ("--backup-class", "A"), ("--context", "a b")):
            self.refused(options[0], *options)
        self.refused("for a StatefulSet", "--cluster", "My_shop")
        self.refused("for a StatefulSet", "--regions", "eu,eu-nodes")
        self.refused("named twice", "--regions", "eu,eu")
        self.done("kubernetes", "shop", "--regions", "eu,us")
        self.refused("cannot change", "--namespace", "other")
        self.refused("cannot change", "--cluster", "other")
        self.refused("lists all regions", "--regions", "ap")
        self.refused("lists all regions", "--regions", "eu,us,ap", "--nodes", "4")
        self.refused("no change is pending", "--applied")
        (self.shop / "keys/atoll-us-1.key").write_bytes((self.shop / "keys/atoll-us-2.key").read_bytes())
        self.refused("expected the public_key", "--nodes", "4")
        (self.shop / "topology.toml").unlink()
        self.refused("but no topology.toml")

    def test_a_node_that_returns_gets_a_new_number(self):
        self.done("kubernetes", "shop", "--regions", "eu", "--nodes", "4")
        self.assertIn("removes node atoll-eu-3", self.done("kubernetes", "shop", "--nodes", "3"))
        self.assertIn("replicas: 4", (self.shop / "manifests/eu.yaml").read_text())
        self.refused("is pending", "--nodes", "5")
        self.done("kubernetes", "shop", "--applied")
        self.assertEqual(self.objects()["StatefulSet", "atoll-eu"]["spec"]["replicas"], 3)
        # With --join, nodes that all have empty volumes would wait for each other.
        self.assertNotIn("--join", self.template()["spec"]["containers"][0]["args"])
        self.done("kubernetes", "shop", "--nodes", "4")
        self.assertIn('name = "atoll-eu-3"\nnumber = 5\n', (self.shop / "topology.next.toml").read_text())

    def test_a_lost_users_file_does_not_open_the_cluster(self):
        self.done("kubernetes", "shop")
        self.done("access", "init", "--file", "shop/access.toml")
        self.assertNotIn("has no users", self.done("kubernetes", "shop"))
        users = self.shop / "access.toml"
        users.write_text(users.read_text().replace('plain = "any"', 'plain = "local"'))
        self.refused("the probes of Kubernetes would fail")
        users.unlink()
        self.refused("access.toml is missing")

    def test_users_are_removed_only_on_request(self):
        self.done("kubernetes", "shop")
        settings = (self.shop / "atolld.toml").read_text()
        self.done("access", "init", "--file", "shop/access.toml")
        self.done("kubernetes", "shop")
        (self.shop / "access.toml").unlink()
        (self.shop / "atolld.toml").write_text(settings)
        self.refused("on purpose with --allow-unprotected")
        self.assertIn("without --allow-unprotected", self.done("kubernetes", "shop", "--allow-unprotected"))
        self.assertIn("--allow-unprotected", self.template()["spec"]["containers"][0]["args"])
        self.done("kubernetes", "shop")
        self.assertNotIn("--allow-unprotected", self.template()["spec"]["containers"][0]["args"])

    def test_nodes_and_backup_jobs_have_a_writable_temporary_folder(self):
        self.done("kubernetes", "shop", "--backup", "1Gi")
        job = self.objects()["CronJob", "atoll-eu-backup"]["spec"]["jobTemplate"]["spec"]["template"]
        for template in self.template(), job:
            (container,) = template["spec"]["containers"]
            self.assertIn({entry["name"]: entry.get("value") for entry in container["env"]}.get("TMPDIR"),
                          [mount["mountPath"] for mount in container["volumeMounts"] if not mount.get("readOnly")])

    def test_files_with_which_no_pod_would_work_are_refused(self):
        self.done("kubernetes", "shop")
        settings = self.shop / "atolld.toml"
        usual = settings.read_text()
        for text, reason in (("[http]\nidle = 120", '"idle"'), ("[scripts]\nsteps_max = 1", "steps_max"),
                             ("[http", "atolld.toml:"), ('[listen]\nhttp = "127.0.0.1"', "for http under [listen]"),
                             ('[listen]\npeer = "127.0.0.1"', "for peer under [listen]")):
            settings.write_text(usual + text)
            self.refused(reason, "--nodes", "4")
        settings.write_text(usual)
        for name in ("one", "two"):
            self.run_program("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=atoll",
                             "-keyout", name + ".key", "-out", name + ".pem").check_returncode()
        shutil.copy(self.folder / "one.pem", self.shop / "tls.pem")
        shutil.copy(self.folder / "two.key", self.shop / "tls.key")
        self.refused("another certificate's key")
        shutil.copy(self.folder / "one.key", self.shop / "tls.key")
        settings.write_text(usual + '[ tls ]\ncertificate = "/run/secrets/atoll/tls.key"\n'
                            'key = "/run/secrets/atoll/tls.pem"')
        self.refused("found another path under [tls]")
        settings.write_text(usual)
        (self.shop / "token.key").write_text("short\n")
        self.refused("no token secret")

    def test_new_settings_replace_the_pods(self):
        self.done("kubernetes", "shop")
        before = self.template()
        self.done("access", "init", "--file", "shop/access.toml")
        self.done("kubernetes", "shop")
        self.assertNotEqual(self.template(), before)

    def test_unguarded_updates_need_only_the_objects_of_older_kubernetes_versions(self):
        self.assertIn("older-versions", self.done("kubernetes", "shop", "--regions", "eu"))
        self.assertIn("does not wait", self.done("kubernetes", "shop", "--updates", "unguarded"))
        self.assertEqual({kind for kind, _ in self.objects()},
                         {"ConfigMap", "Secret", "Service", "PodDisruptionBudget", "StatefulSet"})
        self.assertEqual(self.objects()["StatefulSet", "atoll-eu"]["spec"]["updateStrategy"]["type"], "RollingUpdate")

    def test_other_volumes_need_new_stateful_sets(self):
        self.done("kubernetes", "shop", "--regions", "eu", "--storage", "1Ti")
        self.done("kubernetes", "shop", "--storage", "1024Gi")
        self.refused("--recreate", "--storage", "2Ti")
        self.refused("--recreate", "--storage-class", "fast")
        self.assertEqual([command.split()[3:6] for command in self.commands("--storage", "2Ti", "--recreate")[:4]],
                         [*(["patch", "pvc", "data-atoll-eu-" + n] for n in "012"),
                          ["delete", "statefulset", "atoll-eu"]])
        self.assertNotIn("patch", "".join(self.commands("--storage", "1Ti", "--recreate")))

    def test_regions_that_cannot_lose_a_pod_or_a_zone_are_named(self):
        for number, (options, warning) in enumerate((
                (("--nodes", "2"), "every update, drain or failure of a pod stops"), ((), "not tied to zones"),
                (("--zones", "a,b"), "loses its quorum if zone a fails"),
                (("--zones", "a,b,c", "--nodes", "4"), None))):
            printed = self.done("kubernetes", str(number), "--regions", "eu", *options)
            self.assertIn(warning, printed) if warning else self.assertNotIn("Region eu", printed)

    def test_zones_of_pods_follow_the_topology(self):
        def zones(file):
            anchors = [found["spec"]["template"]["spec"]["nodeSelector"]["topology.kubernetes.io/zone"]
                       for (kind, _), found in sorted(self.objects().items()) if kind == "Deployment"]
            self.assertEqual(re.findall(r'zone = "(.)"', (self.shop / file).read_text()), anchors)
            return "".join(anchors)

        self.done("kubernetes", "shop", "--regions", "eu")
        self.assertIn("zone b, was none", self.done("kubernetes", "shop", "--zones", "eu=b,a,c"))
        self.assertEqual(zones("topology.next.toml"), "bac")
        self.refused("is pending", "--zones", "a,b,c")
        self.done("kubernetes", "shop", "--applied")
        self.assertNotIn("pending", self.done("kubernetes", "shop", "--zones", "b,a,c"))
        self.done("kubernetes", "shop", "--nodes", "5")
        self.done("kubernetes", "shop", "--applied")
        self.assertEqual(zones("topology.toml"), "bacba")
        self.refused("lists all regions", "--regions", "eu,us", "--zones", "d,e,f")
        topology = self.shop / "topology.toml"
        topology.write_text(topology.read_text().replace('zone = "c"\n', ""))
        self.refused("for every node of region eu")

    def test_each_region_goes_to_its_own_kubernetes_cluster(self):
        def applied(*options):
            commands = self.commands(*options)
            self.assertTrue(all(command.startswith("kubectl --context prod-") for command in commands), commands)
            return re.findall(r"prod-(\w+) apply -f shop/manifests/\1.secret.yaml -f shop/manifests/\1.yaml$",
                              "\n".join(commands), re.MULTILINE)

        self.assertEqual(applied("--regions", "eu,us", "--domain", "{region}.test", "--context", "prod-{region}"),
                         ["eu", "us"])
        self.refused("would cut the regions off", "--clients", "shop")
        self.assertEqual(applied("--regions", "eu,us,ap"), ["eu", "us", "ap"] * 2)
        self.done("kubernetes", "shop", "--applied")
        self.assertEqual(applied("--regions", "us,ap"), ["eu", "us", "ap", "us", "ap"])
        self.assertRegex(self.commands("--applied")[-1], "--context prod-eu .* delete .*statefulset/atoll-eu secret/")

    def test_the_network_policy_admits_only_the_named_clients(self):
        self.done("kubernetes", "shop", "--regions", "eu")
        self.assertNotIn(("NetworkPolicy", "atoll-eu"), self.objects())  # It could open a closed namespace.
        self.done("kubernetes", "shop", "--clients", "shop", "--peers", "127.2.0.0/16")
        rules = self.objects()["NetworkPolicy", "atoll-eu"]["spec"]["ingress"]

        def ports_of(text):
            return {port["port"] for rule in rules if text in json.dumps(rule["from"]) for port in rule["ports"]}

        self.assertTrue(all(rule["from"] for rule in rules))
        self.assertEqual([ports_of(source) for source in ('name": "shop"', "127.2.0.0/16", "atoll-region")],
                         [{7000, 8000, 10000, 12000, 13000, 13030, 13060}, {8000, 9000, 10000, 12000}, {11000}])

    def test_the_backup_job_gets_only_the_key_of_a_reader(self):
        self.done("kubernetes", "shop", "--regions", "eu")
        self.done("access", "init", "--file", "shop/access.toml")
        self.refused("atoll access add backup", "--backup", "1Gi")
        self.done("access", "add", "backup", "--read", "a*", "--key", "shop/backup.key", "--file", "shop/access.toml")
        self.refused("may read all keys", "--backup", "1Gi")
        self.done("access", "add", "backup", "--read", "*", "--file", "shop/access.toml")
        self.done("kubernetes", "shop", "--backup", "1Gi")
        pod = self.objects()["CronJob", "atoll-eu-backup"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        self.assertEqual([list(self.objects()["Secret", volume["secret"]["secretName"]]["data"])
                          for volume in pod["volumes"] if "secret" in volume], [["backup.key"]])

    def test_a_cluster_that_keeps_its_users_needs_no_users_file(self):
        self.done("kubernetes", "shop", "--regions", "eu")
        self.done("access", "init", "--file", "shop/access.toml")
        self.done("kubernetes", "shop")
        settings = self.shop / "atolld.toml"
        settings.write_text(re.sub(r'(?m)^file = .*', 'users = "cluster"', settings.read_text()))
        self.refused("the pods would ignore")
        (self.shop / "access.toml").unlink()
        self.refused("--public-key", "--backup", "1Gi")
        self.done("topology", "keygen", "--out", "shop/backup.key")
        self.assertNotIn("has no users", self.done("kubernetes", "shop", "--backup", "1Gi"))
        self.assertIn("backup.key", json.dumps(self.objects()["CronJob", "atoll-eu-backup"]))
        self.assertIn("basic_auth", (self.shop / "scrape.yml").read_text())
        self.assertRegex("\n".join(self.commands("--nodes", "4")),
                         "topology apply .* --key /run/secrets/atoll/atoll-eu-0.key")

    def test_the_backup_job_keeps_encrypting_to_the_given_keys(self):
        keys = [re.findall(r"atoll-backup-public-\S+", self.done("backup", "keygen", name))[0] for name in "ab"]
        self.done("kubernetes", "shop", "--regions", "eu", "--backup", "1Gi", "--backup-encrypt-to", ",".join(keys))
        self.refused("mistyped key", "--backup-encrypt-to", keys[0][:-1])
        self.done("kubernetes", "shop")
        pod = self.objects()["CronJob", "atoll-eu-backup"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        self.assertEqual(pod["containers"][0]["command"][-4:], ["--encrypt-to", keys[0], "--encrypt-to", keys[1]])

    def test_the_backup_job_writes_to_its_own_folder_of_a_bucket(self):
        self.done("kubernetes", "shop", "--regions", "eu")
        self.refused("without --backup", "--backup-to", "s3://backups/shop")
        for place in ("/mnt", "s3://", "s3://key:secret@backups", "s3://backups/../shop", "s3://backups?region=eu"):
            self.refused("expected s3://BUCKET/FOLDER", "--backup", "1Gi", "--backup-to", place)
        self.done("kubernetes", "shop", "--backup", "1Gi", "--backup-to", "s3://backups/shop/")
        job = self.objects()["CronJob", "atoll-eu-backup"]["spec"]["jobTemplate"]["spec"]["template"]
        self.assertIn("s3://backups/shop/atoll-eu", job["spec"]["containers"][0]["command"])
        for pod in job, self.objects()["Deployment", "atoll-eu-restore"]["spec"]["template"]:
            self.assertEqual(pod["spec"]["containers"][0]["envFrom"], [{"secretRef": {"name": "atoll-backup-store"}}])

    def test_prometheus_scrapes_every_node(self):
        self.done("kubernetes", "shop", "--regions", "eu,us")
        self.done("access", "init", "--file", "shop/access.toml")
        self.done("kubernetes", "shop", "--nodes", "4")
        (job,) = yaml.safe_load((self.shop / "scrape.yml").read_text())["scrape_configs"]
        hosts = re.findall(r'address = "(.*)"', (self.shop / "topology.next.toml").read_text())
        self.assertCountEqual(job["static_configs"][0]["targets"], [host + ":8000" for host in hosts])
        self.assertEqual((job["job_name"], job["basic_auth"]["username"]), ("atoll", "prometheus"))
        if shutil.which("promtool"):
            self.run_program("promtool", "check", "config", "--syntax-only", "shop/scrape.yml").check_returncode()

    def test_a_folder_of_version_0_4_keeps_its_options(self):
        self.done("kubernetes", "shop", "--regions", "eu", "--namespace", "old")
        shutil.copy(Path(__file__).with_name("stateful_set_0_4.yaml"), self.shop / "manifests/eu.yaml")
        manifest = self.shop / "manifests/eu.yaml"
        manifest.write_text("# Written by `atoll kubernetes`, which overwrites this file.\n" + manifest.read_text())
        before = self.objects()["StatefulSet", "atoll-eu"]["spec"]
        (self.shop / "kubernetes.json").write_text(json.dumps({
            "version": 1, "has-changed": True, "highest-number": 3, "namespace": "old", "domain": "cluster.local",
            "image": "atoll:0.4", "storage": "10Gi", "storage-class": "", "spread": "required"}))
        self.assertEqual([command.split()[3] for command in self.commands()], ["wait", "shop/manifests"])
        after = self.objects()["StatefulSet", "atoll-eu"]["spec"]
        for field in ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"):
            self.assertEqual(after[field], before[field])
        before["template"]["spec"]["containers"][0]["env"].append({"name": "TMPDIR", "value": "/var/lib/atoll"})
        before["template"]["spec"]["containers"][0]["ports"] += [
            {"name": name, "containerPort": port}
            for name, port in (("cluster", 13000), ("sentinel", 13030), ("replica", 13060))]
        before["template"]["spec"]["containers"][0]["readinessProbe"]["httpGet"]["path"] = "/readyz?lag=any"
        self.assertEqual(after["template"]["spec"], before["template"]["spec"])

    def daemon(self, *options):
        self.done("topology", "init", "shop", "--regions", "eu", "--nodes", "1", "--address", NO_NAME + "{node}")
        return [ATOLLD, "--topology=shop/topology.toml", "--node=eu-1", "--data=data", "--secret-key",
                "shop/keys/eu-1.key", *options]

    def test_a_node_waits_for_its_name_until_it_is_stopped_or_the_time_is_over(self):
        command = self.daemon("--token-key=elsewhere")
        self.refused("differs from these options", "--nodes", "2", command=("topology", "init", "shop"))
        done = self.run_program(*command)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn("found no file elsewhere", done.stderr)
        (self.shop / "token.key").rename(self.folder / "elsewhere")
        with subprocess.Popen(command, cwd=self.folder, stderr=subprocess.PIPE, text=True) as node:
            lines = []
            for line in node.stderr:
                lines.append(line)
                if "waiting for this node's address" in line:
                    node.terminate()
        self.assertEqual(node.returncode, 0, lines)
        self.assertNotIn("no token secret", "".join(lines))
        done = self.run_program(*command, "--address-wait=0")
        self.assertEqual(done.returncode, 4, done.stderr)
        self.assertIn("cannot be resolved", done.stderr)


if __name__ == "__main__":
    unittest.main()
