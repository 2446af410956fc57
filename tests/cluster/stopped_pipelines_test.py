"""A stopping node answers every command of a pipeline that has written, so that no library repeats the pipeline."""

import os
import signal

from cluster import Cluster, ClusterTest, main, wait_until
from resp_client import Client


class StoppedPipelines(ClusterTest):
    def test_commands_behind_a_waiting_pop_get_errors(self):
        cluster = self.enterContext(Cluster(regions="eu", nodes=1, room_for=1))
        observer, writer, resender, worker = (self.enterContext(Client(cluster.port("eu-1"))) for _ in range(4))
        resender.call("CLIENT", "SETINFO", "LIB-NAME", "ioredis")
        writer.raw(b"INCR a\r\nBLPOP queue 0\r\nINCR a\r\nMULTI\r\nINCR a\r\nEXEC\r\n")
        resender.raw(b"INCR b\r\nBLPOP queue 0\r\nINCR b\r\n")
        worker.raw(b"BLPOP queue 0\r\nPING\r\n")
        self.assertEqual([writer.read(), resender.read()], [1, 1])
        wait_until("the pops wait", lambda: b"blocked_clients:3" in observer.call("INFO", "clients"))
        os.kill(cluster.processes()["eu-1"]["pid"], signal.SIGTERM)
        for client in (writer, resender):
            self.assertRegex(str(client.read()), "^UNAVAILABLE nothing was popped")
        for _ in range(4):
            self.assertRegex(str(writer.read()), "^UNAVAILABLE not carried out")
        self.assertEqual([client.at_end() for client in (writer, resender, worker)], [True] * 3)
        cluster.dev("kill", "eu-1", check=False)
        cluster.start("eu-1")
        with Client(cluster.port("eu-1")) as reader:
            self.assertEqual(reader.call("MGET", "a", "b"), [b"1", b"1"])


if __name__ == "__main__":
    main()
