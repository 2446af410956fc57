#!/usr/bin/env python3
"""How the replicas of a partition change, as an executable specification: rule 21 of COORDINATOR.md, on top of the
coordinator's model.

    python3 ring_model.py                      changes, runs, faults, and what each part of the rule is for
    python3 ring_model.py --runs 300 [FIRST]   so many runs of each change, from this seed: what the test suite runs
"""

from __future__ import annotations

import sys
from typing import Any, Iterable, NamedTuple

from coordinator_model import NEEDS, Config, Replica, World, explore, minimise, run, schedule_of, script

STAGE = 1000  # an epoch's number is its stage times this, and a count
CHANGES_MAX = 3


class Ring(NamedTuple):
    members: frozenset[int]
    n: int
    r: int
    w: int
    promises: int
    silent: frozenset[int] = frozenset()  # members that do not count


def needs(ring: Ring, what: str) -> int:
    return ring.promises if what == "promise" else int(NEEDS[what](ring))


def ring(members: Iterable[int], r: int, w: int) -> Ring:
    nodes = frozenset(members)
    return Ring(nodes, len(nodes), r, w, len(nodes) - w + 1)


class Change(NamedTuple):
    """What a file says: the number of the change that it belongs to, the last one behind which everybody was on one
    ring, that ring, and the other one. Each change since then goes from the one to the other. Then the first file of
    the change, and the replicas that do not run, as somebody has said: nobody waits for them."""

    number: int
    base: int
    first: Ring
    second: Ring
    began: int = 0
    dead: frozenset[int] = frozenset()

    def alone(self, number: int) -> Ring:
        return self.second if (number - self.base) % 2 else self.first

    def target(self) -> Ring:
        return self.alone(self.number)

    def rings(self, stage: int) -> list[Ring]:
        """Stage 2n - 1: change n is under way, and both rings count. Stage 2n: its ring counts alone."""
        if stage <= 2 * self.base:
            return [self.rest(self.first)]
        if stage % 2 == 0:
            ring = self.alone(stage // 2)
            return [ring if stage == 2 * self.number else self.rest(ring)]
        newest = stage == 2 * self.number - 1
        return [r if newest and r == self.target() else self.rest(r) for r in (self.first, self.second)]

    def rest(self, ring: Ring) -> Ring:
        """Those that run meet all that the whole ring has agreed on: they need as many promises."""
        silent = ring.members & self.dead
        left = ring.n - len(silent)
        return ring._replace(r=min(ring.r, left), w=min(ring.w, left), silent=silent)

    def excused(self) -> frozenset[int]:
        """Who may miss the change that brings it data: on the way back, it could have what was done again since."""
        return self.dead if self.number == self.base + 1 else frozenset()


def stage_of(epoch: tuple[int, int, int]) -> int:
    return epoch[0] // STAGE


def members_of(rings: Iterable[Ring]) -> frozenset[int]:
    return frozenset().union(*[r.members for r in rings])


class Member(Replica):
    """A replica that goes by the newest change in its log, and says in every message which one that is."""

    def boot(self, standing: str) -> None:
        self.known = 0  # until the log is read
        super().boot(standing)
        self.known = max((e[1] for e in self.disk if e[0] == "change"), default=0)
        self.votes: dict[int, tuple[int, int]] = {}  # under this epoch: start, and the newest change known then
        self.stage_wanted = 0

        if self.w.starts > self.w.cfg.n and self.node in self.w.changes[-1].dead and \
                not self.w.is_off("who was dead learns that first"):
            self.learn_of_death()

    def learn_of_death(self) -> None:
        """It is not started before those that run have the file, and they tell it."""
        known = [r.known for r in self.w.replicas if r.up and r is not self]
        if known and all(self.node in self.w.changes[k].dead for k in known):
            self.learn(max(known))
        else:
            self.crash()

    def learn(self, number: int) -> None:
        """Durable before anything is said under it."""
        if number > self.known:
            self.known = number
            self.log("change", number)
            self.sync()

    # -- quorums
    def change_known(self) -> Change:
        return self.w.changes[self.known]

    def stage(self) -> int:
        return max(stage_of(self.promised), 2 * self.change_known().base)

    def rings(self) -> list[Ring]:
        return self.change_known().rings(self.stage())

    def has_quorum(self, ring: Ring, votes: dict[int, int], what: str) -> bool:
        running = ring.members - ring.silent
        needed = needs(ring, what)
        if what == "promise" and self.w.is_off("those that run need as many promises as before"):
            needed = len(running) - ring.w + 1
        return bool(self.counted({i: s for i, s in votes.items() if i in running}) >= needed)

    def enough(self, votes: dict[int, int], what: str) -> bool:
        rings = self.rings()
        if self.w.is_off("while both count, promises come from both") and what == "promise":
            rings = rings[-1:]
        if self.w.is_off("while both count, writes are in both") and what == "write":
            rings = rings[:1]
        return all(self.has_quorum(r, votes, what) for r in rings)

    def meets_every_read(self, votes: dict[int, int]) -> bool:
        return all(self.counted({i: s for i, s in votes.items() if i in r.members - r.silent})
                   >= min(r.n - r.r + 1, r.w) for r in self.rings())

    def all_reported(self) -> bool:
        return members_of(self.rings()) - {self.node} <= self.reported

    def skip_recovery(self) -> None:
        """A node recovers a partition only if it may count there. After an undo, that may be in a middle stage."""
        self.learn(len(self.w.changes) - 1)
        stages = list(range(self.stage(), 2 * self.change_known().number + 1))
        if self.w.is_off("an empty disk recovers for all later stages"):
            del stages[1:-1]
        if not any(self.node in members_of(self.change_known().rings(stage)) for stage in stages):
            self.standing = "vote"
            self.log("standing", "vote")

    def is_memory_back(self) -> bool:
        return all(len(self.exchanged & r.members) >= min(len(r.members - {self.node}), max(r.w, r.promises))
                   for r in self.rings())

    def listens_to(self) -> frozenset[int]:
        """Those that are to come learn from the beginning; those that have left are not heard."""
        return members_of([*self.rings(), self.change_known().target()])

    def others(self) -> list[int]:
        return sorted(self.listens_to() - {self.node})

    # -- messages
    def send(self, kind: str, dst: int, *body: Any) -> None:
        super().send(kind, dst, *self.may_tell(kind, dst, body), self.known)

    def answer(self, kind: str, dst: int, *body: Any) -> None:
        super().answer(kind, dst, *self.may_tell(kind, dst, body), self.known)

    def may_tell(self, kind: str, dst: int, body: tuple[Any, ...]) -> list[Any]:
        """Those that are to come could keep what those that count have lost, and done again."""
        if kind not in ("APPEND", "REPAIR", "EXCHANGED") or dst in members_of(self.rings()) or \
                self.w.is_off("who is to come learns what is settled"):
            return list(body)
        return [[(r, e) for r, e in part if r.dot in self.settled] if isinstance(part, list) else part for part in body]

    def receive(self, kind: str, src: int, sstart: int, body: Any) -> None:
        if kind == "REQUEST":
            return super().receive(kind, src, sstart, body)
        *body, known = body
        if kind == "CHANGE":
            return self.learn(known)
        if known < self.known:
            self.send("CHANGE", src)
        if not self.hears(kind, src, body) and not self.w.is_off("who has left is not listened to"):
            return None
        if kind in ("PREPARE", "APPEND", "CONFIRM"):
            if self.is_outdated(stage_of(body[0])) or stage_of(body[0]) > 2 * self.change_known().number:
                return None  # in a stage of a change that is not known here, nobody knows who counts
            self.forget_if_outdated(body[0])
            self.leave_for(stage_of(body[0]))
        if kind in ("PROMISE", "ACK", "STANDS") and body[3] == self.epoch:
            self.votes[src] = (sstart, known)
        return super().receive(kind, src, sstart, body)

    def hears(self, kind: str, src: int, body: Any) -> bool:
        """This one may have been away during two changes, and has promised nothing in the newest one yet."""
        if src in self.listens_to() or kind not in ("PREPARE", "APPEND", "CONFIRM"):
            return src in self.listens_to()
        stage = stage_of(body[0])
        change = self.change_known()
        return self.stage() < stage <= 2 * change.number and src in members_of(change.rings(stage))

    def is_outdated(self, stage: int) -> bool:
        """An earlier change than the one that is known here begins nothing any more."""
        return stage % 2 == 1 and stage_of(self.promised) < stage < 2 * self.change_known().number - 1 and \
            not self.w.is_off("an earlier change begins nothing any more")

    def leave_for(self, stage: int) -> None:
        """A ring without this replica counts alone: what only this one has may have been done again since."""
        if stage <= self.stage() or self.node in members_of(self.change_known().rings(stage)):
            return
        if not self.w.is_off("who has left forgets"):
            self.erase()

    def forget_if_outdated(self, heard: tuple[int, int, int]) -> None:
        """The replica may have left and returned since this copy of its disk was made."""
        is_later = (stage_of(heard) + 1) // 2 > (stage_of(self.promised) + 1) // 2
        if self.standing == "lost" and is_later and set(self.recs) - self.settled and \
                not self.w.is_off("an older disk forgets when it hears of a later change"):
            self.erase()
            self.exchanged = set()

    def on_exchanged(self, src: int, start: int, recs: Any, settled: Any, promised: Any, entered: Any) -> None:
        if start == self.start:
            self.forget_if_outdated(promised)
        super().on_exchanged(src, start, recs, settled, promised, entered)

    def erase(self) -> None:
        self.disk = [("gone",) if e[0] in ("rec", "settled") else e for e in self.disk]
        self.recs, self.entry, self.settled, self.ids = {}, {}, set(), {}
        self.sync()

    # -- the change
    def next_number(self) -> int:
        return max(super().next_number(), self.stage_wanted * STAGE + 1)

    def take_over(self, stage: int | None = None) -> None:
        change = self.change_known()
        if stage is None:  # while both count, the newest change says why
            stage = max(self.stage(), 2 * change.number - 1) if len(self.rings()) == 2 else self.stage()
        self.stage_wanted = stage
        if self.stage_wanted > 2 * change.number or self.node not in members_of(change.rings(self.stage_wanted)):
            return
        self.votes = {}
        super().take_over()
        self.has = {i: set() for i in range(self.w.cfg.n)}  # who is to come, or has left, may say something, too

    def step(self) -> None:
        change = self.change_known()
        if self.role != "active" or self.promised != self.epoch or self.rings() == [change.target()]:
            return
        last = 2 * change.number
        coming = change.target().members - members_of(self.rings())
        if self.stage() < last - 1 and coming - change.excused() <= set(self.votes):
            direct = self.w.is_off("the way back leads through both rings, too") and len(self.rings()) == 2
            self.take_over(last if direct else last - 1)
        elif self.stage() == last - 1 and self.node in change.target().members and self.may_end_other():
            self.take_over(last)

    def left_without(self, ring: Ring, number: int) -> int:
        """How many of a ring's replicas may not know this change yet."""
        know = {i: start for i, (start, known) in self.votes.items() if known >= number}
        if self.synced == len(self.disk):
            know[self.node] = self.start
        running = ring.members - ring.silent
        return len(running) - self.counted({i: s for i, s in know.items() if i in running})

    def has_entered_in(self, ring: Ring) -> bool:
        """Every takeover in the ring hears of this epoch before it gives verdicts."""
        logs = {self.node: self.start, **{i: s for votes in self.confirms.values() for i, s in votes.items()}}
        enough = self.counted({i: s for i, s in logs.items() if i in ring.members - ring.silent}) >= min(ring.r, ring.w)
        return bool(self.logged_entered >= self.epoch and enough)

    def may_end_other(self) -> bool:
        change = self.change_known()
        target = change.target()
        other = change.rest(change.first if target == change.second else change.second)
        held = all(self.has_quorum(target, self.acks.get(d, {}), "write") for d in self.recs)
        if not held and not self.w.is_off("all that is settled is in the next ring first"):
            return False
        if not self.has_entered_in(target) and not self.w.is_off("the next ring knows that an epoch has entered"):
            return False
        return self.left_without(other, 0) < min(needs(other, what) for what in NEEDS) or \
            bool(self.w.is_off("no quorum is left that knows the other ring alone"))

    def is_done(self) -> bool:
        """The newest change has come to its end here, whatever those do that do not know it."""
        change = self.change_known()
        if self.role != "active" or self.promised != self.epoch or self.rings() != [change.target()]:
            return False
        if self.stage() == 2 * change.number or self.w.is_off("enough know of a change where nothing moves"):
            return True
        ring = change.target()
        return self.left_without(ring, change.began) < min(needs(ring, what) for what in NEEDS)

    def tick(self) -> None:
        super().tick()
        if self.role != "active" or len(self.rings()) != 2:
            return
        if not self.closed():
            self.log_entered(self.epoch)
            self.send_round()
        for i in self.others():
            lacks = [(r, self.entry[d]) for d, r in self.recs.items()
                     if self.acks.get(d, {}).get(i, -1) < self.forgot.get(i, 0)]
            if lacks:
                self.send("APPEND", i, self.epoch, lacks, self.progress())


class ChangingWorld(World):
    def __init__(self, cfg: "Changes", off: Iterable[str] = (), trace: Any = None) -> None:
        super().__init__(cfg, off, trace)
        self.starts, self.done = 0, 0
        self.copy: list[Any] = []  # of a disk, for scripts
        self.changes = [Change(0, 0, cfg.old, cfg.old), Change(1, 0, cfg.old, cfg.new, 1)]
        self.clean = cfg.new.members - cfg.old.members  # of those to come, who had left before
        self.replicas = [Member(self, i) for i in range(cfg.n)]

    def is_off(self, rule: str) -> bool:
        return rule in self.off

    def reply(self, op: Any, res: Any, dot: Any) -> None:
        """G1 is about the rings that count, and in them about those that run; which ones, the coordinator knew."""
        cfg = self.cfg
        dead = max(len(change.dead) for change in self.changes)
        self.cfg = Config(cfg.name, cfg.n, cfg.r, max(1, min(r.w for r in cfg.rings()) - dead))
        super().reply(op, res, dot)
        self.cfg = cfg

    def look_for_ends(self) -> None:
        for r in self.replicas:
            if r.known > self.done and r.is_done():
                self.done = r.known

    def go_back(self) -> None:
        last = self.changes[-1]
        self.changes.append(last._replace(number=last.number + 1, began=len(self.changes)))
        self.count("back")

    def drop(self, node: int) -> None:
        """Somebody says that it does not run, and is not to be waited for. It may be started again at any moment."""
        last = self.changes[-1]
        target = last.target()
        other = last.first if target == last.second else last.second
        dead = last.dead | {node}
        self.look_for_ends()
        too_many = any(len(r.members & dead) >= r.w for r in (target, other))
        if self.replicas[node].up or self.done >= last.began or too_many:
            return
        if node in target.members - other.members and (last.number > last.base + 1 or node not in self.clean):
            return
        self.changes.append(last._replace(dead=dead))
        self.count("dead")
        self.note("DEAD", "ABCDE"[node])

    def go_on(self) -> None:
        """To a third ring, once nobody is on his way any more."""
        last = self.changes[-1]
        self.look_for_ends()
        if self.done >= last.began:
            third = self.cfg.third if last.target() != self.cfg.third else self.cfg.old
            self.clean = frozenset()
            for r in self.ready():
                if r.node in third.members - last.target().members:
                    r.learn(len(self.changes) - 1)
                    r.leave_for(2 * last.number)
                    self.clean |= {r.node}
            self.changes.append(Change(last.number + 1, last.number, last.target(), third, len(self.changes)))
            self.count("third")

    def does(self, word: str) -> bool:
        """In scripts: `+A` the newest file comes to A, `>>A` it takes its next step, `!A` it is said to be dead,
        `kA` a copy of its disk is kept, `oA` it starts from that copy, `vA` it votes if it has nothing to recover."""
        if word in ("back", "third"):
            self.go_back() if word == "back" else self.go_on()
        elif word[0] == "+":
            self.replicas["ABCDE".index(word[1])].learn(len(self.changes) - 1)
        elif word[0] == "!":
            self.drop("ABCDE".index(word[1]))
        elif word[0] == "v":
            self.replicas["ABCDE".index(word[1])].skip_recovery()
        elif word[0] == "k":
            self.copy = list(self.replicas["ABCDE".index(word[1])].disk)
        elif word[0] == "o":
            restored = self.replicas["ABCDE".index(word[1])]
            restored.disk, restored.synced = self.copy, len(self.copy)
            self.count("restore")
            restored.boot("vote")
            restored.forget()
        elif word[:2] == ">>":
            self.replicas["ABCDE".index(word[2])].step()
        else:
            return False
        return True

    def do_apply(self, v: float) -> None:
        """An operator hands the newest file to some node, or goes on with another one."""
        last = len(self.changes) - 1
        down = [r.node for r in self.replicas if not r.up]
        if v > 0.7 and down and len(self.changes[-1].dead) < 2:
            self.drop(self.pick(down, v * 104729 % 1))
            last = len(self.changes) - 1
        if v < 0.3 and self.changes[-1].number < CHANGES_MAX and max(r.known for r in self.replicas) == last:
            if v < 0.2:
                self.go_on()
            if last == len(self.changes) - 1:
                self.go_back()
        at = self.pick(self.ready(), v * 7919 % 1)
        if at:
            at.learn(len(self.changes) - 1)
            self.note("APPLY", "ABCDE"[at.node], at.known)

    def do_change(self, v: float) -> None:
        self.look_for_ends()
        at = self.pick([r for r in self.ready() if r.role == "active"], v)
        if at:
            stage = at.stage()
            at.step()
            if at.stage() != stage:
                self.count("both" if at.stage() % 2 else "changed")
                self.note("STAGE", "ABCDE"[at.node], at.stage())

    def settle_down(self) -> None:
        """Who was dead starts last, once the others have the file."""
        self.apart = None
        for r in sorted(self.replicas, key=lambda r: r.node in self.changes[-1].dead):
            r.paused = False
            if not r.up:
                r.boot("unsure" if r.rolled_back else "vote")
            r.learn(len(self.changes) - 1)
        super().settle_down()

    def finish_changes(self) -> None:
        """What has begun comes to its end once everybody is there."""
        number = max(r.known for r in self.replicas)
        ring = self.changes[number].target()
        for _ in range(30):
            for r in self.replicas:
                r.learn(number)
            self.drain(1)  # who waited in a stage that only now is known goes on
            if all(self.replicas[i].rings() == [ring] for i in ring.members):
                return
            able = [r for r in self.replicas if r.standing == "vote" and r.node in members_of(r.rings())]
            at = max(able, key=lambda r: (r.node in ring.members, r.promised, r.node))
            top = max(r.promised for r in self.replicas)
            if at.role != "active" or top > at.epoch:
                if top > at.promised:
                    at.promise((top[0] + 1, at.node, 0))
                at.take_over()
            self.drain(3)
            at.step()
            self.drain(2)
        self.fail("liveness: the change does not end")

    def members(self) -> list[Any]:
        ring = self.changes[max(r.known for r in self.replicas)].target()
        return [self.replicas[i] for i in sorted(ring.members)]


class Changes(Config):
    """From one ring to another, back, and to a third. Nodes that are not in the first begin with empty disks."""

    world = ChangingWorld
    actions = {"change": 6, "apply": 3}
    steps = (90, 160, 260)
    old: Ring
    new: Ring
    third: Ring

    def rings(self) -> list[Ring]:
        return [self.old, self.new, self.third]


def changes(name: str, old: Ring, new: Ring, third: Ring) -> Changes:
    out = Changes(name, len(old.members | new.members | third.members), old.r, old.w)
    out.old, out.new, out.third = old, new, third
    return out


ABC = ring((0, 1, 2), 2, 2)
ONE_REPLACED = changes("the only replica replaced", ring((0,), 1, 1), ring((1,), 1, 1), ring((0, 1, 2), 2, 2))
ALL = [
    changes("one of three replaced", ABC, ring((0, 1, 3), 2, 2), ring((0, 2, 3), 2, 2)),
    changes("two of three replaced", ABC, ring((0, 3, 4), 2, 2), ring((1, 2, 3), 2, 2)),
    changes("N from 3 to 5", ABC, ring((0, 1, 2, 3, 4), 3, 3), ring((2, 3, 4), 2, 2)),
    changes("N from 4 to 3", ring((0, 1, 2, 3), 2, 3), ring((1, 2, 3), 2, 2), ring((0, 1, 4), 2, 2)),
    changes("R 2 W 2 to R 1 W 3", ABC, ring((0, 1, 2), 1, 3), ring((0, 1, 2), 3, 1)),
    ONE_REPLACED,
    changes("R 1 W 3 to R 2 W 2, one replaced", ring((0, 1, 2), 1, 3), ring((1, 2, 3), 2, 2), ABC),
]
FOCUSES: tuple[tuple[str, ...], ...] = ((), ("register", "cut"), ("counter", "crash", "cut"), ("conditional", "repair"),
                                        ("register", "crash", "pause"))
# Each part of the rule, and how two of three replicas are replaced without it.  A has the partition at first, B and C
# are in the old ring, D and E in the new one.
BEGIN = "+A +B +C +D +E TA sA A>B/PRE sB B>A/PRO A>D/PRE sD D>A/PRO A>E/PRE sE E>A/PRO "
BOTH = ">>A sA A>B/PRE sB B>A/PRO A>D/PRE sD D>A/PRO sA A>D/CON sD D>A/STA "
NEW = ">>A sA A>D/PRE sD D>A/PRO "
SET = "A:set A>B/APP sB sA B>A/ACK "
AT_D = "TD sD D>E/PRE sE E>D/PRO D:read sD tD D>E/CON sE E>D/STA D>B/CON sB B>D/STA D>C/CON sC C>D/STA"
# B has both rings without A, which does not know that.
BESIDE = "TB sB B>C/PRE sC C>B/PRO B>D/PRE sD D>B/PRO B>E/PRE sE E>B/PRO "
# C has an increment that nobody else has heard of, and leaves; it is counted again.
AGAIN = ("+A +B +C +D +E TC sC C>B/PRE sB B>C/PRO C:incr sC C>* TA " + BEGIN + BOTH + NEW + "A>E/PRE sE E>A/PRO "
         "A?0 A>D/APP sD sA D>A/ACK ")
# Back before anything has moved, and on to other quorums; C and D go by the first change still.
STALE = ("tA A>B/APP sB B>A/ACK third TC sC C>B/PRE sB B>C/PRO C>D/PRE sD D>C/PRO C>E/PRE sE E>C/PRO >>C sC C>B/PRE sB "
         "B>C/PRO C>D/PRE sD D>C/PRO C>E/PRE sE E>C/PRO TD sD D>B/PRE sB B>D/PRO D>C/PRE sC C>D/PRO D>E/PRE sE E>D/PRO "
         "sD D>E/CON sE E>D/STA >>D sD D>E/PRE sE E>D/PRO D:set D>E/APP sE sD E>D/ACK +A >>A sA A>B/PRE sB B>A/PRO "
         "A>C/PRE sC C>A/PRO A:read sA tA A>B/CON sB B>A/STA A>C/CON sC C>A/STA")
PARTS = {
    "while both count, promises come from both": BEGIN + SET + BOTH + AT_D,
    "while both count, writes are in both":
        BEGIN + BOTH + BESIDE + "B:set B>C/APP sC sB C>B/ACK " + NEW + "A:read sA tA A>D/CON sD D>A/STA",
    "all that is settled is in the next ring first": BEGIN + SET + BOTH + NEW + AT_D,
    "the way back leads through both rings, too":
        BEGIN + BOTH + BESIDE + NEW + "A:set A>D/APP sD sA D>A/ACK back +B +C >>B sB B>C/PRE sC C>B/PRO B:read "
        "sB tB B>C/CON sC C>B/STA",
    "an earlier change begins nothing any more": BEGIN + "back +A +B " + STALE,
    "enough know of a change where nothing moves": BEGIN + "back +A " + STALE,
    # Only A has a conditional write. B and C show that it has not happened, and leave.
    "the next ring knows that an epoch has entered":
        BEGIN + "A:nx sA A>* TB sB B>C/PRE sC C>B/PRO B:read sB tB B>C/CON sC C>B/STA B>D/PRE sD D>B/PRO B>E/PRE sE "
        "E>B/PRO >>B sB B>D/PRE sD D>B/PRO B>* TD sD D>B/PRE D>C/PRE D>E/PRE sB sC sE B>D/PRO C>D/PRO E>D/PRO >>D sD "
        "D>E/PRE sE D>* E>* TE sE E>A/PRE sA A>E/PRO",
    # Only A and D have a write when the change is undone. D loses its disk, and B then takes over without A.
    "an empty disk recovers for all later stages":
        BEGIN + BOTH + NEW + "A:set A>D/APP sD sA D>A/ACK A>* back wD vD +B +C +E " + BESIDE +
        "B:read sB tB B>C/CON sC C>B/STA B>D/CON sD D>B/STA B>E/CON sE E>B/STA",
    "who has left is not listened to": AGAIN + "C~A C>A/REP",
    "who has left forgets": AGAIN + "back +A +C tA A>C/APP C~A C>A/REP",
    "an older disk forgets when it hears of a later change":
        AGAIN + "kC back +A +B +C +D +E tA A>B/PRE sB B>A/PRO A>C/PRE sC C>A/PRO >>A sA A>B/PRE sB B>A/PRO A>D/PRE sD "
        "D>A/PRO oC +C tA A>C/PRE C~A C>A/REP",
    "those that run need as many promises as before":
        "TA sA A>B/PRE sB B>A/PRO A:set A>C/APP sC sA C>A/ACK xA !A +B +C TB sB B:read tB B>C/CON sC C>B/STA",
}
TWO_REPLACED = changes("two of three replaced, then other quorums", ABC, ring((0, 3, 4), 2, 2), ring((0, 1, 2), 3, 1))
# Where one replica promises for all three, the others do not know.
PARTS_THERE = {
    "no quorum is left that knows the other ring alone":
        "+B +D TB sB B>D/PRE sD D>B/PRO >>B sB B>D/PRE sD D>B/PRO sB B>D/CON sD D>B/STA >>B sB B>D/PRE sD D>B/PRO "
        "B:set B>D/APP sD sB D>B/ACK TA sA A:read sA",
    "who was dead learns that first":
        "xC !C +A +B +D TB sB B>A/PRE sA A>B/PRO B>D/PRE sD D>B/PRO >>B sB B>A/PRE sA A>B/PRO B>D/PRE sD D>B/PRO "
        "sB B>D/CON sD D>B/STA >>B sB B>D/PRE sD D>B/PRO B:set B>D/APP sD sB D>B/ACK rC TC sC C:read sC",
}
# B hears of an increment and is to come; A loses it, and counts it again.
PARTS_ALONE = {
    "who is to come learns what is settled":
        "+A +B TA sA A>B/PRE A:incr A>B/APP sB xA rA TA sA A?0 sA tA",
}
ONE_PROMISES = changes("R 1 W 3, one replaced", ring((0, 1, 2), 1, 3), ring((1, 2, 3), 2, 2), ABC)


def runs(count: int, first: int) -> int:
    bad = 0
    for cfg in ALL:
        for focus in FOCUSES:
            seed, what, done, ops, faults = explore(cfg, range(first, first + count), (), focus)
            print("%-34s %-22s %5d runs %6d answered  %s%s" % (
                cfg.name, ",".join(focus) or "all", done, ops, " ".join("%s %d" % x for x in sorted(faults.items())),
                "  VIOLATION %s, seed %d" % (what, seed) if what else ""), flush=True)
            if what:
                bad += 1
                show(cfg, seed, focus)
                return bad
    return bad


def show(cfg: Changes, seed: int, focus: tuple[str, ...], off: tuple[str, ...] = ()) -> None:
    trace: list[str] = []
    plan, schedule = schedule_of(seed, cfg, focus)
    run(cfg, plan, minimise(cfg, plan, schedule, off), off, trace)
    print("\n".join(trace))


def parts() -> int:
    bad = 0
    print("\nParts of the rule left out, one at a time")
    for cfg, scripts in ((TWO_REPLACED, PARTS), (ONE_PROMISES, PARTS_THERE), (ONE_REPLACED, PARTS_ALONE)):
        for part, text in scripts.items():
            kept, what = script(cfg, text)[0], script(cfg, text, (part,))[0]
            print("%-50s %s %s" % (part, what or "MISSED", "THE RULE FAILS: " + kept if kept else ""))
            bad += what is None or kept is not None
    return bad


def main(args: list[str]) -> int:
    count, first = (int(args[1]), int(args[2]) if len(args) > 2 else 0) if args[:1] == ["--runs"] else (1000, 0)
    return runs(count, first) + parts()


if __name__ == "__main__":
    sys.exit(1 if main(sys.argv[1:]) else 0)
