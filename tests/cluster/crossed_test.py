#!/usr/bin/env python3
"""Random combinations of what was built feature by feature: databases, deadlines, conflicts, sessions, large values,
dead regions, every door. Each key's result is worked out by hand (crossed_model.py) and compared with what doors show.

ATOLL_CROSSED_SEED draws the same combinations again, ATOLL_CROSSED_SECONDS says for how long new ones are drawn
after the first two rounds, of which one cuts the link and one kills a region. The ordinary run always draws the same
combinations, and the long run draws new ones."""

import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import LONG_RUN, Cluster, ClusterTest, main, wait_until
from crossed_combination import Combination, Wrong, draw_names
from crossed_conflicts import Conflicts, Settling
from crossed_doors import DOORS, RedisDoor
from newcomer import Newcomer

SEED = int(os.environ.get("ATOLL_CROSSED_SEED", random.randrange(1 << 32) if LONG_RUN else 1))
SECONDS = float(os.environ.get("ATOLL_CROSSED_SECONDS", 120 if LONG_RUN else 0))
ROUNDS_MIN = 2
NAMES_MAX = None if LONG_RUN else 30  # in a round
AT_ONCE = 8
DATABASES = 16
OF_THE_CLUSTER = b"atoll:topology:"  # keys of database 0, in which nodes agree on a topology file
SHOWN = 5  # of the combinations that went wrong


class Round:
    """Combinations that share a cut link."""

    def __init__(self, test, number):
        self.test, self.cluster, self.number = test, test.cluster, number
        self.draw = random.Random("{}/{}".format(SEED, number))
        names = draw_names(self.draw, number)[:NAMES_MAX]
        # The same name in several databases: each is the other's neighbour, and must not notice.
        self.all = [Combination(self.cluster, "{}/{}/{}/{}".format(SEED, number, i, database), database, name)
                    for i, name in enumerate(names)
                    for database in self.draw.sample(range(DATABASES), self.draw.randint(1, 4))]

    def each(self, what):
        """Runs it for all combinations, some at once."""
        def run(one):
            one.doors = self.test.doors()
            try:
                what(one)
            except AssertionError as error:
                return str(error if isinstance(error, Wrong) else one.wrong("refused", "an answer", error))
            return None
        wrong = list(filter(None, self.test.pool.map(run, self.all)))
        if wrong:
            told = "\n\n".join(wrong[:SHOWN])
            raise Wrong("{} of {} combinations are wrong:\n{}".format(len(wrong), len(self.all), told))

    def meet(self):
        self.cluster.run("digest", "-t", self.test.newcomer.file, "--wait", "60")

    def check(self, when):
        self.each(lambda one: one.check(when))
        self.check_keys(when)
        Conflicts(self.cluster, self.test.doors(), self.all).check(self.draw, when)

    def check_keys(self, when):
        """SCAN and DBSIZE of each database."""
        redis, region = self.test.doors()[0], self.draw.randrange(2)
        for database in range(DATABASES):
            here = [one for one in self.all if one.place.database == database]
            if any(one.is_about_to_expire() for one in here):
                continue
            expected = {one.place.key for one in here if one.now().is_there()}
            size, (cursor, keys), _ = redis.ask(region, database, None, ["DBSIZE"], ["SCAN", 0, "COUNT", 10000])
            size -= sum(key.startswith(OF_THE_CLUSTER) for key in keys)
            seen = {key for key in keys if not key.startswith(OF_THE_CLUSTER)}
            if (size, cursor, seen) != (len(expected), b"0", expected):
                raise Wrong("{}: database {} in region {} has {} keys; too many: {}, missing: {}".format(
                    when, database, region, size, sorted(seen - expected), sorted(expected - seen)))

    def run(self):
        self.each(Combination.begin)
        self.meet()
        if self.number % 3 == 1:
            self.lose_a_region()
        else:
            self.cut_the_link()
        self.meet()
        self.each(Combination.join)
        wait_until("what is short-lived has expired", lambda: not any(one.is_about_to_expire() for one in self.all))
        self.check("after the cut")
        for turn in ("first", "second"):
            self.each(lambda one: Settling(one).settle() or one.write_again())
            self.meet()
            self.check("after the {} settling".format(turn))
        self.flush()
        self.each(Combination.expire_soon)
        self.meet()
        wait_until("what is short-lived has expired", lambda: not any(one.is_about_to_expire() for one in self.all))
        self.check("after the deadlines")
        self.clear()

    def cut_the_link(self):
        self.cluster.cut("eu", "us")
        for side in range(2):
            self.each(lambda one, side=side: one.write_apart(side))
            time.sleep(0.01)  # what is written on the other side is later, by the clock too
        self.cluster.heal()

    def lose_a_region(self):
        """The other one goes on alone, and its ring goes on changing."""
        gone = 1
        self.cluster.kill(self.cluster.regions[gone])
        self.each(lambda one: one.go_on(gone))
        self.cluster.start(self.cluster.regions[gone])
        for door in self.test.opened:
            door.forget(gone)
        wait_until("the region serves again", lambda: self.test.takes_all(self.test.doors()[0]))

    def flush(self):
        """One database goes; keys of the same names in others stay."""
        self.flush_database(self.draw.randrange(1, DATABASES))

    def flush_database(self, database):
        """Database 0 has keys of the cluster, too."""
        here = [one for one in self.all if one.place.database == database]
        words = ["FLUSHDB"] if database > 0 else ["DEL", "none", *(one.place.key for one in here)]
        self.test.doors()[0].ask(self.draw.randrange(2), database, None, words)
        for one in here:
            one.deleted(words[0])

    def clear(self):
        for database in range(DATABASES):
            self.flush_database(database)
        self.meet()
        Conflicts(self.cluster, self.test.doors(), self.all).drop_all(self.draw, "{}:".format(self.number))
        self.meet()
        self.check("after all has gone")


class Crossed(ClusterTest):
    def doors(self):
        """This thread's own."""
        if not hasattr(self.local, "doors"):
            self.local.doors = [door(self.cluster) for door in DOORS]
            self.opened += self.local.doors
        return self.local.doors

    def test_random_combinations_of_features(self):
        print("seed {}: ATOLL_CROSSED_SEED={} draws the same again".format(SEED, SEED), flush=True)
        self.local, self.opened, count, number = threading.local(), [], 0, 0
        with (Cluster(regions="eu,us", nodes=1) as self.cluster, Newcomer(self.cluster) as self.newcomer,
              ThreadPoolExecutor(AT_ONCE) as self.pool):
            try:
                probe = RedisDoor(self.cluster)
                wait_until("all nodes take deadlines and databases", lambda: self.takes_all(probe))
                probe.close()
                self.change_the_ring()
                end = time.monotonic() + SECONDS
                while number < ROUNDS_MIN or time.monotonic() < end:
                    began = time.monotonic()
                    round_ = Round(self, number)
                    round_.run()
                    number, count = number + 1, count + len(round_.all)
                    print("round {}: {} combinations, {:.1f} s".format(number, len(round_.all),
                                                                       time.monotonic() - began), flush=True)
            finally:
                for door in self.opened:
                    door.close()
        print("{} combinations held".format(count))

    def change_the_ring(self):
        """From here on, partitions of eu move to another node, two a second."""
        self.newcomer.start()
        wait_until("the new node waits", lambda: "The nodes will take this file: " in self.newcomer.plan())
        self.newcomer.topology("apply", "--rate", "5", "--no-wait", self.newcomer.file)

    @staticmethod
    def takes_all(redis):
        """Whether both regions serve, and all that is drawn."""
        try:
            return [redis.ask(region, 1, None, ["SET", "first", "v", "PX", 1]) for region in range(2)]
        except (AssertionError, EOFError, OSError):
            for region in range(2):
                redis.forget(region)
            return False


if __name__ == "__main__":
    main()
