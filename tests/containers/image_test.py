#!/usr/bin/env python3
"""The image serves as a cluster of one node, and as the nodes of compose.yaml."""

import os
import re
import signal

import yaml

from image import SOURCE
from runtime import ContainerTest, answers, main, redis, wait_until

DATA = "/var/lib/atoll"
HERE = "127.0.0.1"
OPEN = "everybody who reaches this node may read and change everything"


class OneNode(ContainerTest):
    def serve(self, volume, *arguments, **options):
        container = self.start(list(arguments), {DATA: (volume, True)}, **options)
        container.wait_for("ready")
        wait_until("the container is healthy", lambda: self.is_healthy(container))
        return container

    def test_a_key_outlives_its_container(self):
        first = self.serve(self.volume("data"))
        self.assertIn(OPEN, first.log)
        self.assertEqual(redis("127.64.0.9", "set", "greeting", "hello"), "OK")  # It listens on all addresses.
        self.assertEqual(redis("127.64.0.9", "-c", "get", "greeting", port=13000), "hello")
        self.assertIn(" 127.0.0.1:13000@", redis("127.64.0.9", "cluster", "nodes", port=13000))
        self.assertTrue(answers("http://127.64.0.9:8000/console"))
        self.assertEqual(self.succeed(first, "cat", "/proc/1/comm"), "atolld\n")
        self.assertIn("Read-only", first.execute("touch", "/tmp/file").stdout)
        self.assertRegex(self.succeed(first, "atoll", "status"), r"node-1 .* vote ")
        self.assertEqual(first.stop(), 0)
        self.assertIn("drained=yes", first.log)

        second = self.serve(self.volume("data"))
        self.assertIn(OPEN, second.log)
        self.assertEqual([redis(HERE, "get", "greeting"), redis(HERE, "incr", "visits")], ["hello", "1"])
        second.stop(signal.SIGKILL)
        third = self.serve(self.volume("data"), "--log-json")
        self.assertEqual(redis(HERE, "get", "visits"), "1")
        self.assertRegex(third.log, r'\A\{"time"')

    def test_any_user_can_run_it(self):
        for user in ((0, 0), (54321, 0)):
            volume = self.volume(str(user[0]))
            (volume / "lost+found").mkdir(0o700)
            container = self.serve(volume, user=user)
            self.assertEqual(redis(HERE, "set", "greeting", "hello"), "OK")
            self.assertEqual((volume / "node-1/identity").stat().st_uid, user[0])
            self.assertEqual(container.stop(), 0)

    def test_the_health_check_fails_while_the_node_is_not_ready(self):
        container = self.serve(self.volume("data"), "--notice", "300")
        os.kill(container.pid, signal.SIGTERM)
        wait_until("the container is unhealthy", lambda: not self.is_healthy(container))
        self.assertTrue(answers("http://127.0.0.1:8000/healthz"))

    def test_users_are_added_as_the_manual_says(self):
        container = self.serve(self.volume("data"))
        page = (SOURCE / "docs/operations/containers.md").read_text().split("### Adding users")[1].split("\n## ")[0]
        commands = re.findall(r"docker exec atoll (.*)", page)
        printed = "".join(self.succeed(container, "sh", "-c", command) for command in commands)
        container.stop()
        self.assertNotIn(OPEN, self.serve(self.volume("data")).log)
        self.assertIn("NOAUTH", redis(HERE, "get", "shop:a"))
        password = re.search(r"\b[a-z2-7]{32}\b", printed)[0]
        self.assertEqual(redis(HERE, "--no-auth-warning", "--user", "shop", "--pass", password, "set", "shop:a", "1"),
                         "OK")

    def test_unusable_volumes_are_refused_and_stay_as_they_are(self):
        self.volume("root").chmod(0o755)
        (self.volume("other") / "eu-1").mkdir()
        (self.volume("other") / "eu-1/identity").touch()
        for name, reason in (("root", "user 10001 cannot write"), ("other", "found the data of a node")):
            before = os.listdir(self.volume(name))
            container = self.start([], {DATA: (self.volume(name), True)})
            self.assertEqual(container.wait(), 3)
            self.assertIn(reason, container.log)
            self.assertEqual(os.listdir(self.volume(name)), before)

    def test_the_image_is_small_and_has_one_volume(self):
        size = sum(path.lstat().st_size for path in self.image.root.rglob("*"))
        self.assertLess(size, 60e6)
        self.assertEqual(list(self.image.config["Volumes"]), [DATA])


class Compose(ContainerTest):
    def start_service(self, service):
        mounts = {}
        for volume in service["volumes"]:
            name, path, *flags = volume.split(":")
            mounts[path] = (self.volume(name), flags != ["ro"])
        command = [word.replace("$$", "$") for word in service["command"]]
        return self.start(command, mounts, hostname=service.get("hostname", "setup"))

    def test_three_regions_converge(self):
        services = yaml.safe_load((SOURCE / "compose.yaml").read_text())["services"]
        setup = services.pop("setup")
        for printed in ("Created cluster", "Nothing was changed"):  # Every `up` starts this service.
            container = self.start_service(setup)
            self.assertEqual(container.wait(), 0, container.log)
            self.assertIn(printed, container.log)
        self.publish({name: "127.64.1.{}".format(number) for number, name in enumerate(services, 1)})
        nodes = {name: self.start_service(service) for name, service in services.items()}
        for node in nodes.values():
            node.wait_for(" ready ")
            wait_until(node.name + " is healthy", lambda: self.is_healthy(node))
        for name in ("eu-1", "us-2", "ap-3"):
            self.assertTrue(redis(self.names[name], "incrby", "visits", "14").isdigit())
        self.succeed(nodes["eu-1"], "atoll", "digest", "--wait", "120")
        self.assertEqual(redis(self.names["us-1"], "get", "visits"), "42")
        for name, service in services.items():
            published, = (port.removesuffix(":13000") for port in service["ports"] if port.endswith(":13000"))
            self.assertRegex(redis(self.names[name], "cluster", "nodes", port=13000), published + r"@\S+ myself")
        self.assertRegex(redis(self.names["us-1"], "sentinel", "master", "db1"), r"127\.0\.0\.1\s+port\s+710[123]")


if __name__ == "__main__":
    main(__doc__)
