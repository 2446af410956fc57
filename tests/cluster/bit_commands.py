"""Commands on bitmaps, HyperLogLogs and positions, and LCS, to which Atoll and Valkey must give equal replies."""

import random

Words = list[object]

LISTED = """
SADD set m; SET text foobar; INCRBY number 12; SET empty ""; SETBIT set 0 1; GETBIT set 0; BITCOUNT set; BITPOS set 1
SETBIT b -1 1; SETBIT b 4294967296 1; SETBIT b 0 2; SETBIT b '#1' 1; GETBIT b 4294967295; BITFIELD b; EXISTS b
SETBIT number 7 0; GET number; SETBIT number 6 1; INCR number; BITCOUNT number; BITPOS empty 0; BITPOS none 0
BITCOUNT text 0; BITCOUNT text a 1; BITCOUNT text 0 1 x; BITPOS text 2; BITPOS text x; BITPOS text 0 0 1 bit x
BITFIELD b GET u64 0; BITFIELD b GET i0 0; BITFIELD b GET "" 0; BITFIELD b GET u8 -1; BITFIELD b SET u8 0 x
BITFIELD b SET u8 0; BITFIELD b OVERFLOW x; BITFIELD b OVERFLOW; BITFIELD_RO b SET u8 0 1; BITFIELD b GET U8 0
BITOP x d text; BITOP NOT d text text; BITOP OR d set; BITOP AND d text none; GET d; BITOP NOT d empty; EXISTS d
PFADD text a; PFADD empty; PFCOUNT set; PFMERGE text; PFMERGE h text; PFMERGE h; GET h; PFADD h a b ""; GET h
APPEND h x; PFCOUNT h; PFMERGE other h; PFCOUNT none; LCS text set; LCS text text LEN IDX; LCS text none IDX
LCS text text MINMATCHLEN; LCS text text MINMATCHLEN x; GEOADD g 181 0 a; GEOADD g 0 86 a; GEOADD g x 0 a
GEOADD g NX XX 0 0 a; GEOADD g 0 0 a 1; GEOADD g CH CH CH; GEOADD g 180 85.05112878 a -180 -85.05112878 b 0 0 c
GEOPOS g a b c d; GEOHASH g a b c d; GEOPOS g; GEOPOS none a; GEOPOS set; GEODIST g a b x; GEODIST g a b m m
GEORADIUS g 0 0 -1 m; GEORADIUS g 0 0 x m; GEORADIUS g 0 0 1 m ANY; GEORADIUS g 0 0 1 m COUNT 0; GEORADIUS g 0 0 0 m
GEORADIUS g 0 0 1 m STORE d WITHDIST; GEORADIUS_RO g 0 0 1 m STORE d; GEORADIUSBYMEMBER g d 1 m
GEORADIUSBYMEMBER g c 0 m; GEORADIUS g 0 0 1 m STOREDIST d STORE e; EXISTS d e; GEORADIUS set 0 0 1 m
GEOSEARCH g FROMMEMBER c ASC ASC ASC; GEOSEARCH g BYBOX 1 1 m ASC; GEOSEARCH g FROMMEMBER c BYBOX 1 -1 m
GEOSEARCH g FROMMEMBER c BYBOX 1 1 m BYRADIUS 1 m; GEOSEARCH g FROMMEMBER c BYBOX 1 1 m STOREDIST
GEOSEARCHSTORE g g FROMMEMBER c BYRADIUS 1 km; ZRANGE g 0 -1; GEOSEARCHSTORE g none FROMMEMBER c BYRADIUS 1 m; TYPE g
"""


class RandomCommands(random.Random):
    def key(self, family: str) -> str:
        return family + self.choice("111123")

    def some(self, *options: str) -> Words:
        return [word for option in options if self.random() < 0.4 for word in option.split()]

    def field(self) -> Words:
        kind = self.choice(["i1", "u1", "u3", "i5", "u8", "i16", "u33", "u63", "i64"])
        where = self.choice([self.randrange(200), "#%d" % self.randrange(4)])
        number = self.choice([-1, 1]) * self.getrandbits(self.choice([1, 4, 17, 62]))
        return self.choice([["GET", kind, where], ["SET", kind, where, number], ["INCRBY", kind, where, number],
                            ["OVERFLOW", self.choice(["WRAP", "SAT", "FAIL"])]])

    def bitmap(self) -> Words:
        key, bit, at = self.key("b"), self.randrange(2), self.randrange(400)
        span = [self.randint(-70, 70), self.randint(-70, 170), self.choice(["BIT", "BYTE"])]
        text = bytes(self.choices(self.choice([b"\xff", b"\0", b"ab", b"acgt"]), k=self.randrange(200)))
        return self.choice([
            ["SETBIT", key, at, bit], ["SETBIT", key, at, 1], ["GETBIT", key, at], ["GET", key], ["SET", key, text],
            ["BITFIELD", key, *(word for _ in range(6) for word in self.field())], ["APPEND", key, "x"],
            ["BITCOUNT", key, *span[:self.choice([0, 2, 3])]], ["BITPOS", key, bit, *span[:self.randrange(4)]],
            ["BITOP", self.choice(["AND", "OR", "XOR"]), key, self.key("b"), self.key("b")],
            ["BITOP", "NOT", key, self.key("b")], self.on_any(key), self.on_any(key),
            ["LCS", key, self.key("b"), *self.some("IDX", "MINMATCHLEN 3", "WITHMATCHLEN")]])

    def on_any(self, key: str) -> Words:
        return self.choice([["DEL", key], ["EXPIREAT", key, 5_000_000_000 + self.randrange(9)], ["EXPIRETIME", key],
                            ["EXPIREAT", key, self.choice([1, 5_000_000_004]), self.choice(["NX", "XX", "GT", "LT"])],
                            ["EXPIRETIME", key], ["PERSIST", key]])

    def sketch(self) -> Words:
        key = self.key("h")
        elements = [self.randbytes(self.randrange(20)) for _ in range(self.choice([0, 1, 1, 20, 900]))]
        return self.choice([["PFADD", key, *elements], ["PFADD", key, *elements], ["PFCOUNT", key], self.on_any(key),
                            ["PFCOUNT", key, self.key("h")], ["PFMERGE", key, self.key("h")]])

    def point(self) -> Words:
        longitude, latitude = self.choice([(13, 52), (180, -20), (0, 0)])
        return [(longitude + self.uniform(-2, 2) + 180) % 360 - 180, latitude + self.uniform(-2, 2)]

    def geo(self) -> Words:
        key, member, other = self.key("g"), self.randrange(60), self.randrange(60)
        radius: Words = [self.uniform(0, 300), self.choice(["km", "km", "MI", "ft"])]
        area = [*self.choice([["FROMMEMBER", member], ["FROMLONLAT", *self.point()]]),
                *self.choice([["BYRADIUS"], ["BYBOX", self.uniform(0, 500)]]), *radius]
        order = [self.choice(["ASC", "DESC"]), *self.some("COUNT 3")]
        extras = order + self.some("WITHDIST", "WITHHASH", "WITHCOORD")
        return self.choice([
            ["GEOADD", key, *self.some(self.choice(["NX", "XX"]), "CH"),
             *(word for _ in range(30) for word in (*self.point(), self.randrange(60)))],
            [self.choice(["GEOPOS", "GEOHASH"]), key, member, other], ["GEODIST", key, member, other, radius[1]],
            ["GEOSEARCH", key, *area, *extras], ["GEORADIUS", key, *self.point(), *radius, *extras],
            ["GEORADIUSBYMEMBER_RO", key, member, *radius, *extras], ["ZRANGE", "found", 0, -1, "WITHSCORES"],
            ["GEOSEARCHSTORE", "found", key, *area, *order, *self.some("STOREDIST")],
            ["GEORADIUSBYMEMBER", key, member, *radius, *order, self.choice(["STORE", "STOREDIST"]), "found"]])

    def pipeline(self, with_scripts: bool) -> list[Words]:
        """Returns a few commands of one family, some of which may be in scripts or in a transaction."""
        draw = self.choice([self.bitmap, self.bitmap, self.sketch, self.geo])
        commands = [draw() for _ in range(self.randint(1, 10))]
        if with_scripts:
            script: Words = ["EVAL", "redis.pcall(unpack(ARGV)) return redis.pcall(unpack(ARGV))", 0]
            commands = [script + words if self.random() < 0.3 else words for words in commands]
        return [["MULTI"], *commands, ["EXEC"]] if self.random() < 0.4 else commands
