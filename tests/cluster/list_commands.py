"""Commands on lists, and pops from several keys, for comparisons with Valkey. No pop waits for long."""

from zset_commands import RUN_ALL

# One after another. Errors are compared to the letter.
LISTED = """
RPUSH l a b c "" a
TYPE l
SET s text
ZADD z 1 a 2.5 b 3 c 4 d 5 e 6 f
LPUSH l
LPUSH s a
LPUSHX s a
RPUSHX nothing a
GET l
SADD l a
LLEN s
LLEN nothing
LPOP l 0
LPOP l -1
LPOP l x
LPOP l 1 2
LPOP nothing
LPOP nothing 0
RPOP nothing 2
LPOP s
LPOP s 0
LINDEX l x
LINDEX s x
LINDEX nothing x
LINDEX l -9223372036854775808
LINDEX l 9223372036854775807
LINDEX l 9223372036854775808
LRANGE l -9223372036854775808 9223372036854775807
LRANGE l 0 x
LRANGE s 0 1
LRANGE nothing x 1
LSET l 9 v
LSET l x v
LSET nothing x v
LSET s 0 v
LINSERT l BESIDE a v
LINSERT l before nobody v
LINSERT nothing after a v
LINSERT s after a v
LREM l x a
LREM s 0 a
LREM nothing 0 a
LTRIM l 0 x
LTRIM s 0 1
LTRIM nothing 0 1
LPOS l a RANK 0
LPOS l a RANK x
LPOS l a RANK
LPOS l a COUNT -1
LPOS l a COUNT x
LPOS l a MAXLEN -1
LPOS l a FIRST 1
LPOS l a RANK -1 RANK 2
LPOS nothing a
LPOS nothing a COUNT 0
LPOS s a
LMOVE l l UP DOWN
LMOVE s s LEFT LEFT
LMOVE nothing nothing LEFT RIGHT
RPOPLPUSH l l
BRPOPLPUSH l l 0
BRPOPLPUSH nothing nothing 0.01
BLMOVE nothing nothing LEFT RIGHT 0.01
BLMOVE l l LEFT UP 0
BLPOP l
BLPOP l x
BLPOP l -1
BLPOP l ""
BLPOP l nan
BLPOP nothing 0.01
BLPOP nothing s l 0
BRPOP nothing l s 0
LMPOP 0 l LEFT
LMPOP x l LEFT
LMPOP 2 l LEFT
LMPOP 9223372036854775807 l LEFT
LMPOP 1 l UP
LMPOP 1 l LEFT COUNT
LMPOP 1 l LEFT COUNT 0
LMPOP 1 l LEFT COUNT 1 COUNT 1
LMPOP 2 nothing s LEFT
LMPOP 2 nothing none LEFT
BLMPOP x 1 l LEFT
BLMPOP 0.01 1 nothing LEFT
BLMPOP 0 2 nothing l RIGHT COUNT 2
BZPOPMIN nothing z 0
BZPOPMAX z 0
BZPOPMAX l 0
BZPOPMIN nothing 0.01
ZMPOP 2 nothing z MIN
ZMPOP 1 z LEFT
ZMPOP 1 nothing MAX
BZMPOP 0 1 z MAX COUNT 9
BZMPOP 0.01 1 z MAX
COMMAND GETKEYS BLMPOP 0 2 a b LEFT
COMMAND GETKEYS BLPOP a b 0
CLIENT UNBLOCK 987654
CLIENT UNBLOCK x
CLIENT UNBLOCK 1 NEVER
LTRIM l 1 0
EXISTS l
"""

ITEMS = [b"a", b"b", b"c", b"", b"\0\xff", b"x" * 300]


class RandomCommands:
    def __init__(self, random):
        self.random = random

    def item(self):
        return self.random.choice(ITEMS + [self.random.randint(0, 999)])

    def index(self):
        return self.random.choice([self.random.randint(-6, 6), self.random.randint(-50, 50)])

    def some(self, *options):
        return [word for option in options if self.random.random() < 0.4 for word in option.split()]

    def on_one_key(self, key):
        choice, end = self.random.choice, self.random.choice("LR")
        items = [self.item() for _ in range(choice([1, 1, 2, 5, 20]))]
        sides = [choice(["LEFT", "RIGHT"]) for _ in range(2)]
        search = self.some("RANK {}".format(choice([1, 2, -1, -3])), "COUNT {}".format(choice([0, 1, 3])), "MAXLEN 7")
        return choice([
            [end + "PUSH", key, *items], [end + "PUSH", key, *items], [end + "PUSHX", key, *items], [end + "POP", key],
            [end + "POP", key, choice([0, 1, 3, 40])], ["LLEN", key], ["LINDEX", key, self.index()],
            ["LRANGE", key, self.index(), self.index()], ["LRANGE", key, 0, -1], ["LSET", key, self.index(), items[0]],
            ["LINSERT", key, choice(["BEFORE", "AFTER"]), self.item(), items[0]], ["LPOS", key, items[0], *search],
            ["LREM", key, self.random.randint(-2, 2), items[0]], ["LMOVE", key, key, *sides],
            ["LMPOP", 1, key, sides[0], *self.some("COUNT 3")], ["B" + end + "POP", key, 0.001],
            choice([["LTRIM", key, self.index(), self.index()], ["LTRIM", key, 1, -2], ["DEL", key], ["TYPE", key],
                    ["EXPIRE", key, 5000], ["PERSIST", key], ["BLMOVE", key, key, *sides, 0.001]])])

    def next(self):
        """Returns commands that stand alone, in a transaction, or in a script."""
        key = self.random.choice(["l1", "l1", "l2"])
        commands = [self.on_one_key(key) for _ in range(self.random.choice([1, 1, 2, 4, 9]))]
        form = self.random.random()
        if form < 0.2:  # Redis 7.0 refuses the blocking pops in scripts.
            commands = [command for command in commands if not command[0].startswith("B")]
            return [["EVAL", RUN_ALL, 1, key, *(word for command in commands for word in [*command, ";"])]]
        if self.random.random() < 0.3:
            several = self.random.choice([["BRPOP", "none", "l2", "l1", 0.001],
                                          ["LMPOP", 2, "l2", "l1", "LEFT", "COUNT", 5]])
            commands.insert(self.random.randint(0, len(commands)), several)
        return [["MULTI"], *commands, ["EXEC"]] if form < 0.4 else commands
