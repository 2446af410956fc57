"""The list of conflicts, as the doors have it, and every way to settle one."""

from __future__ import annotations

import json
import random
import time
from typing import Any, Callable, Optional

from crossed_combination import Combination, Wrong
from crossed_doors import HttpDoor, RedisDoor, bytes_of, named, text_of
from crossed_model import LISTED_AS, Deadline, Told, Write


class Conflicts:
    def __init__(self, cluster: Any, doors: list[Any], combinations: list[Combination]) -> None:
        self.cluster, self.doors, self.combinations = cluster, doors, combinations

    # ---- the list

    def by_redis(self, region: int) -> dict[str, Told]:
        redis: RedisDoor = self.doors[0]
        out: dict[str, Told] = {}
        cursor = b"0"
        while True:
            (cursor, found), _ = redis.ask(region, 0, None, ["ATOLL.CONFLICTS", cursor, "COUNT", 100])
            for pairs in found:
                one = dict(zip(pairs[::2], pairs[1::2]))
                out[one[b"id"].decode()] = Told(one[b"database"], one[b"key"], one[b"state"].decode(),
                                                one[b"type"].decode(), one[b"field"], one[b"value"],
                                                one[b"value_bytes"])
            if cursor == b"0":
                return out

    def by_http(self, region: int) -> dict[str, Told]:
        http: HttpDoor = self.doors[1]
        target = "/v1/conflicts?limit=100"
        found = http.pages(region, target, "conflicts", http.call(region, "GET", target)[1] or b"")
        return {one["id"]: Told(one["database"], bytes_of(one["key"]), one["state"], one["type"],
                                None if one["field"] is None else bytes_of(one["field"]), bytes_of(one["value"]),
                                one["value_bytes"]) for one in found}

    def by_command(self, region: int) -> dict[str, Told]:
        def told(one: dict[str, Any], name: str) -> Optional[bytes]:
            return named(one, name) if name in one or name + "_base64" in one else None
        lines = self.cluster.atoll("conflicts", "--json", "--region", self.cluster.regions[region]).splitlines()
        return {one["id"]: Told(one.get("database", 0), named(one, "key"), one["state"], one["type"],
                                told(one, "field"), named(one, "value"), one["value_bytes"])
                for one in map(json.loads, lines)}

    def check(self, draw: random.Random, when: str) -> None:
        """Each combination has those that it should have, and nobody else has any. Remembers their ids."""
        region, read = draw.randrange(2), draw.choice((self.by_redis, self.by_http, self.by_command))
        if any(one.is_about_to_expire() for one in self.combinations):
            return
        seen = read(region)
        found: dict[tuple[int, bytes], dict[str, Told]] = {}
        for id_, told in seen.items():
            found.setdefault((told.database, told.key), {})[id_] = told
        for one in self.combinations:
            place = one.place
            one.conflicts = found.pop((place.database, place.key), {})
            expected = one.now().conflicts(place.database, place.key)
            if set(one.conflicts.values()) != expected:
                where = "{}, conflicts in region {} {}".format(when, self.cluster.regions[region], read.__name__)
                raise one.wrong(where, expected, one.conflicts)
        if found:
            raise Wrong("{}: found conflicts of keys that should have none: {}".format(when, found))

    def drop_all(self, draw: random.Random, prefix: str) -> None:
        """In one database first: the records of the same keys in others stay."""
        lost = [one.place.database for one in self.combinations if one.now().lost]
        database = draw.choice(lost or [0])
        for only in (["--database", str(database)], []):
            self.cluster.atoll("conflicts", "drop", "--yes", "--prefix", prefix, *only)
            for one in self.combinations:
                if not only or one.place.database == database:
                    one.key.lost.clear()
            self.cluster.atoll("digest", "--wait", "60")
            self.check(draw, "after records of {} were dropped".format("database %d" % database if only else "all"))


class Settling:
    """One combination's conflicts, put right in a random way by whoever looks at them."""

    def __init__(self, one: Combination) -> None:
        self.one, self.key, self.place, self.draw = one, one.key, one.place, one.draw
        self.redis, self.http, self.command = one.doors
        self.region = one.draw.randrange(2)

    def settle(self) -> bool:
        """False: there is none, or what to do is not settled by chance."""
        self.key.pass_time(time.time())
        if self.key.behind is not None:
            return self.settle_types()
        hidden = [write for name in {w.name for w in self.key.writes.values()}
                  for write in self.key.concurrent(name)[1:]] if self.key.type in ("string", "map") else []
        ways: list[Callable[[Write, str], None]] = [self.replace, self.resolve, self.restore, self.overwrite]
        left_alone = 0.2
        if not hidden:
            hidden, ways, left_alone = list(self.key.lost.values()), [self.restore, self.drop], 0.7
            if any(write.type != LISTED_AS[self.key.type] for write in hidden):
                ways = [self.drop]
        ids = {write.number: self.ids_of(write) for write in hidden}
        hidden = [write for write in hidden if len(ids[write.number]) == 1]
        if not hidden or self.draw.random() < left_alone:
            return False
        write = self.draw.choice(sorted(hidden, key=lambda write: write.number))
        self.draw.choice(ways)(write, ids[write.number][0])
        return True

    def ids_of(self, write: Write) -> list[str]:
        """Several where equal values are in conflict."""
        field, value = write.name if write.type == "field" else None, write.value
        if write.type == "element":
            value = write.name
        return [id_ for id_, told in self.one.conflicts.items()
                if (told.type, told.field, told.value, told.value_bytes) == (write.type, field, value[:1024],
                                                                             len(value))]

    def settle_types(self) -> bool:
        """A string stands before a set or map."""
        [id_] = [id_ for id_, told in self.one.conflicts.items() if told.type == self.key.behind.type]
        if self.draw.random() < 0.5:
            string = self.key.concurrent()
            if self.ask_to_restore(id_) != "atoll":
                self.key.write_down(string, None)
            self.key.show_behind()
            return True
        shown = self.key.concurrent()[0]
        if self.draw.random() < 0.5:
            self.post(id_, "resolve")
        else:
            self.atoll("conflicts", "resolve", "--yes", "--database", str(self.place.database), "--",
                       self.one.text(self.place.key))
        self.key.set(shown.value, shown.deadline)
        return True

    def says(self, text: str) -> None:
        self.one.steps.append(text)

    def atoll(self, *words: str) -> None:
        region = ["--region", self.one.cluster.regions[self.region]]
        self.says("atoll " + " ".join(map(text_of, [*words[:2], *region, *words[2:]])))
        self.one.cluster.atoll(*words[:2], *region, *words[2:])

    def read_context(self, id_: str) -> str:
        """Without the context, a node cannot know that its user has seen the winning value, and journals that value."""
        return json.loads(self.http.call(self.region, "GET", "/v1/conflicts/" + id_)[1])["context"]

    def post(self, id_: str, what: str, body: Optional[bytes] = None, context: Optional[str] = None) -> None:
        target = "/v1/conflicts/{}/{}".format(id_, what)
        data = "" if body is None else " --data-binary " + text_of(body)
        if context is not None:
            data += " -H 'Atoll-Context: {}'".format(context)
        self.says("curl -X POST{} localhost:{}{}".format(data, self.http.port(self.region), target))
        self.http.call(self.region, "POST", target, body, context=context)

    def replace(self, write: Write, id_: str) -> None:
        """By a client that has been shown all values."""
        field = [write.name] if self.key.type == "map" else []
        value = b"joined"
        told, _ = self.redis.ask(self.region, self.place.database, None, ["ATOLL.SIBLINGS", self.place.key, *field])
        context = dict(zip(told[::2], told[1::2]))[b"context"]
        words = [self.place.key, value, context, *field]
        typed = " ".join(map(text_of, words))
        self.says("redis-cli -p {} -n {} ATOLL.SET {}".format(self.redis.port(self.region), self.place.database, typed))
        self.redis.ask(self.region, self.place.database, None, ["ATOLL.SET", *words])
        self.write_over(write.name, value, None)

    def resolve(self, write: Write, id_: str) -> None:
        """What is kept expires when it would have."""
        shown = self.key.concurrent(write.name)[0]
        value, how = self.draw.choice(((shown.value, "shown"), (b"new", "new"), (write.value, "other")))
        by_http = self.draw.random() < 0.5
        if by_http and how == "shown":
            self.post(id_, "resolve")
        elif by_http and how == "new":
            self.post(id_, "resolve", b'{"value": "new"}', self.read_context(id_))
        else:
            field = ["--field", self.one.text(write.name)] if self.key.type == "map" else []
            more = {"shown": [], "new": ["--value", "new"], "other": ["--keep", id_]}[how]
            self.atoll("conflicts", "resolve", "--yes", "--database", str(self.place.database), *field, *more, "--",
                       self.one.text(self.place.key))
        self.write_over(write.name, value, write.deadline if how == "other" else shown.deadline)

    def restore(self, write: Write, id_: str) -> None:
        """What the restored value replaces is written down, unless the command has told what that is."""
        door = self.ask_to_restore(id_)
        others = [w for w in self.key.concurrent(write.name) if w.number != write.number]
        was_there, deadline = self.key.is_there(), self.key.deadline
        self.write_over(write.name, write.value, write.deadline)
        if self.key.type == "map" and not was_there:
            self.key.deadline = write.deadline
        self.key.lost.pop(write.number, None)
        if door != "atoll":
            self.key.write_down(others, deadline)

    def ask_to_restore(self, id_: str) -> str:
        """Through which door."""
        door = self.draw.choice(("redis", "http", "atoll"))
        if door == "atoll":
            self.atoll("conflicts", "restore", "--yes", id_)
        elif door == "http":
            self.post(id_, "restore")
        else:
            self.says("redis-cli -p {} ATOLL.CONFLICTS RESTORE {}".format(self.redis.port(self.region), id_))
            self.redis.ask(self.region, 0, None, ["ATOLL.CONFLICTS", "RESTORE", id_])
        return door

    def overwrite(self, write: Write, id_: str) -> None:
        """By a client that has been shown one value: the other one is written down."""
        self.one.write_again()

    def drop(self, write: Write, id_: str) -> None:
        door = self.draw.choice(("redis", "http", "atoll"))
        if door == "atoll":
            self.atoll("conflicts", "drop", "--yes", id_)
        elif door == "http":
            target = "/v1/conflicts/" + id_
            self.says("curl -X DELETE localhost:{}{}".format(self.http.port(self.region), target))
            self.http.call(self.region, "DELETE", target)
        else:
            self.says("redis-cli -p {} ATOLL.CONFLICTS DROP {}".format(self.redis.port(self.region), id_))
            self.redis.ask(self.region, 0, None, ["ATOLL.CONFLICTS", "DROP", id_])
        del self.key.lost[write.number]

    def write_over(self, name: bytes, value: bytes, deadline: Optional[Deadline]) -> None:
        """A string's deadline is its own, a field has its map's."""
        of_map = self.key.deadline
        self.key.take({name}, seen_all=True)
        self.key.put(name, value, deadline if self.key.type == "string" else None)
        self.key.deadline = of_map
