"""Commands on sorted sets and decimal counters, for comparisons with Valkey. Random scores are multiples of a
quarter, so that Redis computes their sums exactly, too."""

# One after another. Errors are compared to the letter.
LISTED = """
ZADD z 1 a 2 b 3 c
TYPE z
ZADD z
ZADD z 1
ZADD z NX 1
ZADD z 1 a 2
ZADD z x a
ZADD z nan a
ZADD z "" a
ZADD z " 1" a
ZADD z "1 " a
ZADD z 1e400 a
ZADD z 1e-400 a
ZADD z 9 new x a
ZADD z NX XX 1 a
ZADD z NX GT 1 a
ZADD z GT LT 1 a
ZADD z INCR 1 a 1 b
ZADD z CH 1 a 5 a 1 a 7 d 7 d
ZADD z +5 plus .5 half 5. five 1e3 thousand 4.9e-324 tiny 1.7976931348623157e308 huge 0.1 tenth
ZADD z +inf top -Infinity bottom 9007199254740993 odd 1e21 long 1e-7 short 0 ""
ZRANGE z 0 -1 WITHSCORES
ZINCRBY z -inf top
ZINCRBY z 5 top
ZINCRBY z inf a
ZINCRBY z 1e308 huge
ZINCRBY z -1e308 huge
ZINCRBY z 1e300 large
ZINCRBY z 1e300 large
ZINCRBY z 1e-300 small
ZINCRBY z 1e-300 small
ZINCRBY z x a
ZINCRBY z 0 zero
ZADD z INCR GT 1 top
ZADD z INCR LT -inf top
ZADD z INCR XX 1 nobody
ZADD z INCR NX -inf top
ZMSCORE z a nobody huge
ZRANK z tenth WITHSCORE
ZREVRANK z nobody WITHSCORE
ZRANK z a WITHSCORES
ZRANK z a WITHSCORE WITHSCORE
ZADD notation 1e-6 a 15e-7 b -0.001234567 c 12345.1234567 d 1234.1234567 e 4e18 f 5e18 g -9223372036854775808 h
ZRANGE notation 0 -1 WITHSCORES
ZSCAN notation 0 NOSCORES
ZRANGEBYSCORE z (1 (inf
ZRANGEBYSCORE z "" +inf
ZRANGEBYSCORE z ( 1e400
ZRANGEBYSCORE z nan 1
ZRANGEBYSCORE z 0 x
ZRANGEBYSCORE z -0 0
ZRANGEBYSCORE z -inf inf LIMIT -1 5
ZRANGEBYSCORE z -inf inf LIMIT 1
ZRANGEBYSCORE z -inf inf LIMIT x 1
ZRANGEBYSCORE z -inf inf REV
ZRANGEBYSCORE z -inf inf BYSCORE
ZRANGE z 0 1 LIMIT 0 1
ZRANGE z 0 1 LIMIT 1 -1
ZRANGE z 0 x
ZRANGE z 0 1 REV REV
ZRANGE z - + BYLEX WITHSCORES
ZRANGE z - + BYLEX BYSCORE
ZRANGE z -9223372036854775808 9223372036854775807
ZREVRANGE z 0 1 BYSCORE
ZRANGEBYLEX z a b
ZRANGEBYLEX z -a +
ZRANGEBYLEX z - + WITHSCORES
ZLEXCOUNT z "" +
ZCOUNT z a 1
ZREMRANGEBYRANK z a 1
ZREMRANGEBYSCORE z a 1
ZREMRANGEBYLEX z a 1
ZPOPMIN z 0
ZPOPMIN z -1
ZPOPMIN z x
ZPOPMIN z 1 1
ZPOPMAX nothing
ZPOPMAX nothing 2
ZRANDMEMBER nothing
ZRANDMEMBER nothing -3
ZRANDMEMBER z 0
ZRANDMEMBER z x
ZRANDMEMBER z 1 WHAT
ZRANDMEMBER z 9223372036854775807 WITHSCORES
ZADD one 1.5 only
ZRANDMEMBER one
ZRANDMEMBER one 5 WITHSCORES
ZRANDMEMBER one -3 WITHSCORES
ZSCAN one 0
ZSCAN one 0 MATCH x*
ZSCAN nothing 0
ZSCAN one x
ZPOPMIN one
EXISTS one
SET s text
ZADD s 1 a
ZADD s XX 1 a
ZINCRBY s 1 a
ZSCORE s a
ZRANGE s 0 1
ZCARD s
ZPOPMIN s 0
ZREMRANGEBYRANK s 0 1
ZSCAN s 0
ZRANDMEMBER s
GET z
HGET z a
HSET z a 1
SADD z a
INCRBYFLOAT z 1
HINCRBYFLOAT z a 1
INCRBYFLOAT s 1
INCRBYFLOAT f x
INCRBYFLOAT f nan
INCRBYFLOAT f " 1"
INCRBYFLOAT f +inf
INCRBYFLOAT f 1e5000
EXISTS f
INCRBYFLOAT f 10.5
INCRBYFLOAT f 0.1
INCR f
INCRBYFLOAT f -0.6
INCR f
INCRBYFLOAT f 0x10
INCRBYFLOAT f 5.0e3
APPEND f .25
INCRBYFLOAT f 1
STRLEN f
SET f 1.50
INCR f
INCRBYFLOAT f 0
INCRBYFLOAT f -1.5
SET f " 1"
INCRBYFLOAT f 1
SET f 9223372036854775806
INCRBYFLOAT f 1
INCR f
HINCRBYFLOAT h a inf
HINCRBYFLOAT h a x
HSET h a 1.25 t text
HINCRBYFLOAT h a 1
HINCRBY h a 1
HINCRBYFLOAT h t 1
HINCRBYFLOAT h a 0.75
HINCRBY h a 1
HGET h a
ZUNION 0 z
ZUNION x z
ZUNION 2 z
ZUNION 1 z WEIGHTS x
ZUNION 1 z WEIGHTS
ZUNION 1 z AGGREGATE most
ZUNION 2 z s
ZDIFF 1 z WEIGHTS 1
ZINTERCARD 1 z LIMIT -1
ZINTERCARD 1 z WITHSCORES
ZUNIONSTORE to 1 z WITHSCORES
ZUNIONSTORE to 0 z
ZRANGESTORE to z 0 -1 WITHSCORES
ZRANGESTORE to s 0 -1
COMMAND GETKEYS ZUNIONSTORE to 2 a b WEIGHTS 1 2
SET over text EX 1000
ZUNIONSTORE over 1 z
TTL over
ZRANGE over 0 -1 WITHSCORES
ZINTERSTORE over 2 z nothing
EXISTS over
EVAL "redis.setresp(3); return redis.call('zscore', KEYS[1], 'half').double * 4" 1 z
EVAL "redis.setresp(3); return redis.call('zrange', KEYS[1], 0, 2, 'withscores')" 1 z
EVAL "redis.call('set', KEYS[1], 1.5); return redis.call('incrbyfloat', KEYS[1], 0.25)" 1 f
GET f
"""

MEMBERS = [b"", b"\0", b"a", b"a\0", b"ab", b"\xff"] + [b"m%d" % n for n in range(150)]
# The script runs the commands in its arguments, each of which ends with a semicolon.
RUN_ALL = """local out, words = {}, {}
for _, word in ipairs(ARGV) do
  if word == ';' then out[#out + 1] = redis.pcall(unpack(words)); words = {} else words[#words + 1] = word end
end
return out"""


class RandomCommands:
    """All members of the key `lex` have the same score, because lexical ranges are not defined otherwise."""

    def __init__(self, random):
        self.random = random

    def member(self):
        return self.random.choice(MEMBERS[:self.random.choice([8, len(MEMBERS)])])

    def members(self):
        return [self.member() for _ in range(self.random.choice([1, 1, 2, 5, 40]))]

    def score(self):
        return self.random.choice(["inf", "-inf"]) if self.random.random() < 0.04 else self.random.randint(-20, 20) / 4

    def some(self, *options):
        return [word for option in options if self.random.random() < 0.3 for word in option.split()]

    def limit(self):
        return self.some("LIMIT {} {}".format(self.random.randint(0, 5), self.random.randint(-1, 8)))

    def ranks(self):
        return [self.random.randint(-12, 12), self.random.choice([self.random.randint(-12, 12), -1, 200])]

    def scores(self):
        return [self.random.choice(["", "("]) + str(self.score()) for _ in range(2)]

    def names(self):
        return [self.random.choice([b"-", b"+", b"[" + self.member(), b"(" + self.member()]) for _ in range(2)]

    def on_scores(self, key):
        pairs = [word for member in self.members() for word in (self.score(), member)]
        return self.random.choice([
            ["ZADD", key, *pairs], ["ZADD", key, *pairs],
            ["ZADD", key, *self.some("NX", "XX", "GT", "LT", "CH"), *pairs],
            ["ZADD", key, "INCR", *self.some("NX", "XX", "GT", "LT"), *pairs[:2]], ["ZINCRBY", key, *pairs[:2]],
            ["ZSCORE", key, self.member()], ["ZMSCORE", key, *self.members()], ["ZCARD", key],
            [self.random.choice(["ZRANK", "ZREVRANK"]), key, self.member()], ["ZCOUNT", key, *self.scores()],
            ["ZRANGE", key, *self.ranks(), *self.some("REV", "WITHSCORES")], ["ZREVRANGE", key, *self.ranks()],
            ["ZRANGE", key, *self.scores(), "BYSCORE", *self.some("REV", "WITHSCORES"), *self.limit()],
            [self.random.choice(["ZRANGEBYSCORE", "ZREVRANGEBYSCORE"]), key, *self.scores(), *self.limit()],
            [self.random.choice(["ZPOPMIN", "ZPOPMAX"]), key, *self.some("3")], ["ZREM", key, *self.members()[:3]],
            self.random.choice([["ZREMRANGEBYRANK", key, *self.ranks()], ["ZREMRANGEBYSCORE", key, *self.scores()],
                                ["DEL", key], ["EXPIRE", key, 5000], ["PERSIST", key], ["TYPE", key]])])

    def on_names(self, key):
        return self.random.choice([
            ["ZADD", key, *(word for member in self.members() for word in (7, member))],
            ["ZLEXCOUNT", key, *self.names()],
            ["ZRANGE", key, *self.names(), "BYLEX", *self.some("REV"), *self.limit()],
            [self.random.choice(["ZRANGEBYLEX", "ZREVRANGEBYLEX", "ZREMRANGEBYLEX"]), key, *self.names()]])

    def on_counters(self, key):
        amount, field = self.random.randint(-8, 8), [] if key == "counter" else [self.random.choice("ab")]
        prefix = "H" if field else ""
        return self.random.choice([
            [prefix + "INCRBYFLOAT", key, *field, amount / 4], [prefix + "INCRBYFLOAT", key, *field, amount],
            [prefix + "INCRBY", key, *field, amount], [prefix + "GET", key, *field],
            self.random.choice([[prefix + "SET", key, *field, amount / 2], [prefix + "DEL", key, *field]])])

    def on_several_keys(self):
        """The key `members` is a set."""
        sources = self.random.choices(["z1", "z2", "lex", "members", "nothing"], k=self.random.randint(1, 3))
        keys, to = [len(sources), *sources], self.random.choice(["z1", "z2"])
        options = self.some("WEIGHTS " + " ".join(str(self.random.randint(-1, 1)) for _ in sources),
                            "AGGREGATE " + self.random.choice(["MIN", "MAX", "SUM"]))
        name = self.random.choice(["ZUNION", "ZINTER"])
        return self.random.choice([
            [name + "STORE", to, *keys, *options], ["ZDIFFSTORE", to, *keys], ["ZDIFF", *keys, "WITHSCORES"],
            [name, *keys, *options], ["ZINTERCARD", *keys, *self.some("LIMIT 2")], ["SADD", "members", *self.members()],
            ["ZRANGESTORE", to, sources[0], *self.ranks(), *self.some("REV")]])

    def on_one_key(self):
        """Returns a key, and one or several commands on it."""
        key, draw = self.random.choice([("z1", self.on_scores)] * 4 + [
            ("z2", self.on_scores), ("lex", self.on_names), ("counter", self.on_counters), ("hash", self.on_counters)])
        return key, [draw(key) for _ in range(self.random.choice([1, 1, 2, 4]))]

    def next(self):
        """Returns commands that stand alone, in a transaction, or in a script."""
        key, commands = self.on_one_key()
        form = self.random.random()
        if form < 0.08 or form > 0.92:
            commands.insert(self.random.randint(0, len(commands)), self.on_several_keys())
        if form < 0.2:
            return [["MULTI"], *commands, ["EXEC"]]
        if form < 0.4 and sum(map(len, commands)) < 60:
            return [["EVAL", RUN_ALL, 1, key, *(word for command in commands for word in [*command, ";"])]]
        return commands
