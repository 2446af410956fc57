#!/usr/bin/env python3
"""Who may include whom. An include that points back up, or from one core into the other, is
refused, and so is a library outside the layers that may know it (docs/internals/architecture.md)."""

import os
import re

import tree

# What the cores see of storage: the interface, and the bookkeeping over its log that has no file of its own.
STORE = ["storage/interface/store.h", "storage/interface/outbox.h", "storage/interface/delta_stream.h",
         "storage/interface/write_throttle.h", "storage/interface/link_window.h"]

FORMS = ["crdt/base", "crdt", "topology", "region/request"]
CORES = [*FORMS, "region/core", "wan/core"]
DAEMON = [*CORES, "storage", "region/node", "wan/io", "region/resp", "region/script", "region/http", "region/services",
          "region/rdb"]

# Layer -> what it may include besides itself. A name ending in ".h" is one header.
LAYERS = {
    "crdt/base": [],
    "crdt": ["crdt/base"],
    "topology": ["crdt/base"],
    "storage": ["crdt/base", "crdt"],
    "region/request": ["crdt/base", "crdt", "topology"],
    "region/services": FORMS,
    "region/rdb": ["crdt/base", "crdt", "region/request"],
    "region/core": [*FORMS, *STORE, "region/services/feed/changes.h", "region/services/slow/trace.h"],
    "wan/core": ["crdt/base", "crdt", "topology", *STORE],
    "region/node": [*CORES, *STORE, "region/services"],
    "region/resp": ["crdt/base", "crdt/bits/bitmap.h", "crdt/bits/sketch.h", "crdt/deltas/extent_items.h",
                    "region/request", "region/services",
                    "region/rdb", "topology/sentinel_map.h", "topology/slot_map.h"],
    "region/script": ["crdt/base", "region/request", "region/services", "region/resp"],
    "region/http": ["crdt/base", "topology", "region/request", "region/services"],
    "client": [*FORMS, "region/services/feed/changes.h", "region/services/feed/partition_reader.h"],
    "wan/io": ["crdt/base", "topology"],
    "region/io": DAEMON,
    "tools": [*DAEMON, "region/io", "client"],
    "tests": [*DAEMON, "region/io", "client", "tools"],
}

# The sub-folders of a layer, lowest first. A sub-folder may include itself and the sub-folders before it. The files
# that lie directly in the layer wire the parts together, and may include all of its sub-folders.
SUB_FOLDERS = {
    "crdt": ["base", "bits", "causality", "encoding", "rows", "deltas", "sync", "replica", "types/registers",
             "types/strings", "types/counters", "types/sets", "types/maps", "types/zsets", "types/lists",
             "types/streams", "types"],
    "storage": ["interface", "files", "log", "tables"],
    "region/services": ["slow", "feed", "audit", "backups", "users", "pubsub", "tracking", "diagnosis"],
    "region/core": ["formats", "cluster", "state", "clocks", "replica", "operations", "quorum", "commit", "scheduler",
                    "scheduler/older", "coordinator", "routing", "repair", "healing"],
    "region/node": ["events", "races"],
    "region/resp": ["protocol", "dispatch", "cluster", "transactions", "older", "commands", "waits", "connection"],
    "region/http": ["protocol", "paths"],
    "region/io": ["os", "log", "security", "config", "joining", "net", "ring", "ports"],
    "tools/atoll": ["base", "connect", "access", "conflicts", "topology", "setup", "joining", "deploy", "keys",
                    "status", "bench", "drill", "transfer/files", "transfer/cluster", "transfer/backup",
                    "transfer/redis", "transfer/mirror"],
}
# This interface lies directly in its layer, but below all sub-folders.
SHARED_BY_SUB_FOLDERS = "region/services/peer_port.h"
# A folder of this name has what only older peers need. The code that it stands in for includes it from anywhere.
OLDER = "/older/"

# Library header -> files that may include it. Tests and benchmarks may include any.
LIBRARIES = [
    (r"lmdb\.h", r"storage/tables/lmdb_(table\.cc|(checkpoint|touch)\.(h|cc))"),
    (r"toml\+\+", r"topology/document\.cc"),
    (r"spdlog|fmt/", r"(wan|region)/io/.*|tools/.*"),
    (r"zmq", r"(wan|region)/io/.*|client/.*|tools/.*|topology/zmq_calls\.h"),
    (r"liburing", r"region/io/os/socket_batch\.cc"),
    (r"openssl", r"(wan|region)/io/.*|tools/.*|region/resp/protocol/script_digest\.cc"),
    (r"lua", r"region/script/run\.h"),
    (r"zstd", r"tools/atoll/transfer/files/(backup_file|backup_writer|envelope_list|page_file)\.cc|"
              r"wan/io/zstd_stream\.cc"),
    (r"curl/", r"tools/atoll/transfer/files/http_exchange\.cc"),
    (r"lzf", r"region/rdb/input\.cc"),
    (r"CLI/", r"(region/io|tools)/.*"),
    (r"histedit", r"tools/atoll/base/line_editor\.cc"),
    (r"nlohmann", r"(region/(node|io|resp|http|services/diagnosis)|client|tools)/.*"),
    (r"boost", r"region/http/protocol/head\.cc"),
    (r"msgpack", r"crdt/encoding/wire\.cc|region/script/library_msgpack\.cc"),
    (r"prometheus", r"region/http/metrics\.cc"),
    (r"catch2|rapidcheck", r"(?!)"),
]

# Protocol logic owns no thread, socket, file, clock or dice.
PURE_LAYERS = ("crdt/base", "crdt", "region/request", "region/core", "wan/core", "region/node", "region/resp",
               "region/services", "region/script", "region/http", "region/rdb")
IMPURE = re.compile(r"^(thread|mutex|shared_mutex|condition_variable|future|semaphore|barrier|latch|chrono|ctime|"
                    r"random|iostream|fstream|filesystem|csignal|time\.h|unistd\.h|fcntl\.h|poll\.h|pthread\.h|"
                    r"sys/.*|netinet/.*|arpa/.*)$")
# The stack of a script needs a guard page.
MAPS_STACKS = ("region/script/fiber.cc", "sys/mman.h")
# What the standard library calls its headers: no folder, no suffix.
STANDARD = re.compile(r"^[a-z_0-9]+$")

INCLUDE = re.compile(r'^\s*#\s*include\s+(?:"([^"]*)"|<([^>]*)>)')


def layer_of(path):
    layers = [layer for layer in LAYERS if path.startswith(layer + "/")]
    return max(layers, key=len) if layers else None


def may_include(layer, included):
    if layer_of(included) == layer:
        return True
    for rule in LAYERS[layer]:
        if included == rule or layer_of(included) == rule:
            return True
    return False


def sub_folder_of(path: str) -> tuple[str, str]:
    """The entry of SUB_FOLDERS that holds `path`, and the folder of `path` below it. Either may be empty."""
    for parent in SUB_FOLDERS:
        if path.startswith(parent + "/"):
            return parent, os.path.dirname(path)[len(parent) + 1:]
    return "", ""


def points_upward(path: str, included: str) -> bool:
    parent, folder = sub_folder_of(path)
    other_parent, other_folder = sub_folder_of(included)
    order = [*SUB_FOLDERS.get(parent, []), ""]
    return parent == other_parent and other_folder in order[order.index(folder) + 1:]


def own_header(root, path, layer, included):
    """What is wrong with an include of a header of ours, or None."""
    if not os.path.exists(os.path.join(root, included)):
        return 'found "{}", expected the full path of a header, from the root'.format(included)
    if layer_of(included) is None:
        return 'found "{}", expected a header in a layer'.format(included)
    if not may_include(layer, included):
        allowed = ", ".join([layer] + LAYERS[layer])
        return 'found "{}" in {}, expected a header of {}'.format(included, layer, allowed)
    if included != SHARED_BY_SUB_FOLDERS and OLDER not in included and points_upward(path, included):
        return 'found "{}" in {}, expected a header of that folder or of one before it in SUB_FOLDERS'.format(
            included, os.path.dirname(path))
    return None


def library_header(path, layer, included):
    """What is wrong with an include of a library, or None."""
    if layer == "crdt/base" and not STANDARD.match(included):
        return "found <{}> in crdt/base, expected the standard library only".format(included)
    if layer in PURE_LAYERS and IMPURE.match(included) and (path, included) != MAPS_STACKS:
        return "found <{}> in {}, expected protocol logic without threads, files, clocks or dice".format(included, layer)
    if layer == "tests":
        return None
    for library, allowed in LIBRARIES:
        if re.match(library, included) and not re.fullmatch(allowed, path):
            where = "tests" if allowed == "(?!)" else "files like " + allowed
            return "found <{}>, expected it only in {}".format(included, where)
    return None


def check(root):
    findings = []
    for path in tree.files(root, tree.CODE):
        layer = layer_of(path)
        if layer is None:
            findings.append("{}:1: found code outside the layers, expected one of {}".format(path, ", ".join(LAYERS)))
            continue
        parent, folder = sub_folder_of(path)
        if folder and folder not in SUB_FOLDERS[parent]:
            findings.append("{}:1: found a folder without a place in the include order, expected it in SUB_FOLDERS "
                            "of tests/house/includes_test.py".format(path))
            continue
        for number, line in enumerate(tree.read_lines(root, path), 1):
            match = INCLUDE.match(line)
            if not match:
                continue
            ours, library = match.groups()
            wrong = own_header(root, path, layer, ours) if ours is not None else library_header(path, layer, library)
            if wrong:
                findings.append("{}:{}: {}".format(path, number, wrong))
    return findings


if __name__ == "__main__":
    tree.run(check)
