"""What the tests of concurrent changes of strings share (rule 84)."""

import json
from collections import defaultdict
from collections.abc import Iterable
from urllib.parse import quote
from urllib.request import ProxyHandler, build_opener

from cluster import HTTP_PORT_OFFSET, WAIT_SECONDS_MAX, Cluster, insist, wait_until
from resp_client import Client


def await_newest_format(cluster: Cluster) -> None:
    def has_format(node: str) -> bool:
        with open(cluster.node_dir(node) + "/identity") as identity:
            return any(line.startswith("format ") and int(line.split()[1]) >= 17 for line in identity)

    wait_until("all nodes have agreed on their format", lambda: all(map(has_format, cluster.names())))


def await_second_region(*clients: Client) -> None:
    for client in clients:
        wait_until("another region has the writes", lambda: client.call("ATOLL.WAIT", 2, 1000) == 2)


def let_time_pass(*clients: Client) -> None:
    """Waits until each region's next write is later than all earlier writes of these regions."""
    def time_ms(client: Client) -> int:
        seconds, micros = client.call("TIME")
        return 1000 * int(seconds) + int(micros) // 1000

    latest = max(map(time_ms, clients))
    wait_until("the clocks advance", lambda: min(map(time_ms, clients)) > latest + 200)


def losing_values(client: Client, is_complete: bool = True) -> dict[str, list[bytes]]:
    """Returns the losing values of each key that has conflicts, or their beginnings."""
    found, cursor = defaultdict(list), b"0"
    while True:
        cursor, page = insist(client, "ATOLL.CONFLICTS", cursor, "COUNT", 1000)
        for words in page:
            entry = dict(zip(words[::2], words[1::2]))
            if is_complete and entry[b"value_bytes"] > len(entry[b"value"]):
                whole = insist(client, "ATOLL.CONFLICTS", "GET", entry[b"id"])
                entry = dict(zip(whole[::2], whole[1::2]))
            found[entry[b"key"].decode()].append(entry[b"value"])
        if cursor == b"0":
            return dict(found)


def stored_pieces(cluster: Cluster, key: str) -> list[dict[str, int]]:
    """Returns what the replicas of the key report about its pieces. Equal replicas share an entry."""
    url = f"http://127.0.0.1:{cluster.port('eu-1') + HTTP_PORT_OFFSET}/v1/inspect?key={quote(key)}"
    with build_opener(ProxyHandler({})).open(url, timeout=WAIT_SECONDS_MAX) as response:
        return [version["pieces"] for version in json.load(response)["versions"] if "pieces" in version]


def has_unfolded_changes(cluster: Cluster, key: str) -> bool:
    """Bits that have survived a delete have no pieces to be folded into."""
    with Client(cluster.port("eu-1")) as client:
        return any(pieces["changes"] not in (0, 0 if pieces["count"] else insist(client, "BITCOUNT", key))
                   for pieces in stored_pieces(cluster, key))


def await_cleanup(cluster: Cluster, keys: Iterable[str]) -> None:
    for key in keys:
        wait_until(f"the changes of {key} are folded", lambda: not has_unfolded_changes(cluster, key))
    cluster.atoll("digest", "--wait", "100")
