"""Executable specification of Atoll's data model (docs/internals/data-model.md).

A replica is one replica of one partition; every replica coordinates writes of its own.  Part 1 is the model, in the
words of docs/internals/data-model.md.  Part 2 is the oracle: the whole history with its true causal pasts, judged from definitions alone; it
shares no code with part 1.  Part 3 explores, exhaustively for small scopes and at random for larger ones.  Part 4 puts
bugs back (mutations): each must be caught.  docs/internals/data-model.md has the rules.

    python3 data_model.py              the default exploration and the mutation table
    python3 data_model.py --runs N     N random runs instead
    python3 data_model.py --deep       larger exhaustive scopes (many minutes)
"""
import random, sys, time
from collections import namedtuple

BUGS = set()                       # the mutations that are switched on
def bug(name): return name in BUGS

# ---------------------------------------------------------------------------------------------- 1. the data model
# A dot is (actor, counter).  A clock is the set of dots that a replica has processed (vector plus exceptions).
# A row:  live = {dot: payload};  ctx = dots that are void in this row and that the clock does not cover yet;
#         base = (observed counter, sum) on rows of totals.
# Rows:   ('s',k) siblings of a string     ('t',k,actor) the actor's running total and its baseline
#         ('e',k,x) element of a set       ('h',k) header: what a clear has excluded      ('j',k,dot) journal record
#         ('f',k,x) field of a map: siblings and totals of all actors in one row; base = {(actor, (counter, sum))}
# A delta: the dots it merges and, for each row it touches, a part: live = what it adds (payload None: a dot that it
#         names as left standing), seen = what its coordinator had seen of that row.  Seen and not live = void.
Row = namedtuple('Row', 'live ctx base')
#         `clock`, in an exchange: the sender's, which is all that it may say of a field's totals.
Part = namedtuple('Part', 'live seen base clock', defaults=[frozenset()])
#         `after`: updates that wrote something down, and must have arrived before it.
Delta = namedtuple('Delta', 'dots parts key after', defaults=[frozenset()])
NOTHING = frozenset()
EMPTY = Row({}, NOTHING, None)

def later(a, b):                   # baselines join by the larger observed counter
    if a is None or b is None: return a or b
    if isinstance(a, frozenset):   # of a field: actor by actor
        a, b = dict(a), dict(b)
        return frozenset((x, later(a.get(x), b.get(x))) for x in a.keys() | b.keys())
    if bug('baseline by value'): return max(a, b, key=lambda x: x[1])
    # Anchors may follow the counter and the sum (EXPIRY.md).  An anchor stays if each baseline that covers it keeps it.
    return max(a, b)[:2] + tuple(n for n in max(a, b)[2:] if n > min(a, b)[0] or n in min(a, b)[2:])

def unit(rid):                     # what repair and exchange move in one step: header, string and journal rows of a key
    if rid[0] in 'ef' or bug('key repaired in pieces'): return rid
    return ('a', rid[1])

def overrides(v, held):            # a superseded anchor (EXPIRY.md) wins over its other states; of two, the earlier
    return getattr(v, 'superseded', False) and not (getattr(held, 'superseded', False) and held.until <= v.until)

def coalesce(d1, d2):
    """Two waiting deltas of one key leave as one.  Each row keeps its own context."""
    parts = dict(d1.parts)
    for rid, q in d2.parts.items():
        p = parts.get(rid)
        if p:
            live = {d: v for d, v in p.live.items() if d not in q.seen or d in q.live}
            for d, v in q.live.items():
                if d not in p.seen or d in p.live: live[d] = v if overrides(v, live.get(d)) else live.get(d) or v
            q = Part(live, p.seen | q.seen, later(p.base, q.base))
            if rid[0] == 'f': q = q._replace(live=join_totals(q.live, q.base))
        parts[rid] = q
    if bug('coalesced under one context'):
        ctx = NOTHING.union(*[p.seen for p in parts.values()])
        parts = {rid: p._replace(seen=ctx) for rid, p in parts.items()}
    return Delta(d1.dots | d2.dots, parts, d1.key, (d1.after | d2.after) - d1.dots - d2.dots)

def join_totals(live, base):       # a field's totals join as rows of totals do: actor by actor
    base, out = dict(base or ()), {}
    for d, v in live.items():
        if v and v[0] == 't':
            if any(e[0] == d[0] and e[1] > d[1] and w and w[0] == 't' for e, w in live.items()): continue
            if d[0] in base and d[1] <= base[d[0]][0] and not bug('total below its baseline counts'): continue
        out[d] = v
    return out

class Replica:
    def __init__(self, node, skew):
        self.node, self.skew = node, skew
        self.start = 0             # of the process; actor = node + start, fresh at every start
        self.n = 0                 # counter of the actor's last dot
        self.clock = NOTHING
        self.rows = {}
        self.scan = None           # as sender of an exchange: the clock from before the scan
        self.pull = None           # as receiver: [sender index, that clock, last unit received]
        self.old = None            # baselines to collect: (clock, baselines, what others had issued then)
        self.cleared = {}          # by key: this actor's latest clear, and the rows without a live dot that it left
    def clone(self):
        r = Replica.__new__(Replica); r.__dict__.update(self.__dict__); r.rows = dict(self.rows); return r
    def frozen(self):
        return (self.start, self.n, self.clock, self.scan, tuple(self.pull) if self.pull else None,
                frozenset((k, d) for k, (d, _) in self.cleared.items()),
                frozenset((i, frozenset(r.live.items()), r.ctx, r.base) for i, r in self.rows.items()))
    @property
    def actor(self): return '%s%d' % (self.node, self.start)

    # -- reading
    def row(self, rid): return self.rows.get(rid, EMPTY)
    def excluded(self, rid):       # what a header excludes from an element's row
        return self.row(('h', rid[1])).ctx if rid[0] in 'ef' else NOTHING
    def seen(self, rid):           # what this replica has seen of a row: clock, kept context, and live dots it holds
        r = self.row(rid)          # (a repaired row holds dots that the clock does not cover yet)
        if bug('context is the clock alone'): return self.clock.union(r.live)
        return self.clock.union(r.ctx, r.live, self.excluded(rid))
    def totals(self, k):           # {dot: adds that count} for every live total: total - baseline
        out = {}
        for rid, r in self.rows.items():
            if rid[:2] == ('t', k):
                for d, (_, start, total) in r.live.items():
                    void = r.base is None or (r.base[0] < start and not bug('total without its start'))
                    out[d] = total if void else total - r.base[1]
        return out
    def fields(self, k): return {rid[2]: r for rid, r in self.rows.items() if rid[:2] == ('f', k) and r.live}
    def field(self, r):            # (dots that a plain read shows of a field, its value): like a string
        bases = {d: v for d, v in r.live.items() if v[0] == 'b'}
        base = dict(r.base or ())
        totals = {d: v[2] if d[0] not in base or base[d[0]][0] < v[1] else v[2] - base[d[0]][1] for d, v in r.live.items() if v[0] == 't'}
        win = max(bases, key=lambda d: (bases[d][1], d)) if bases else None
        # A value that equals the winner counts as shown.  The model has no copies of counters, which are the exception.
        shown = {d for d, v in bases.items()
                 if d == win or v[2] == bases[win][2] and not bug('an equal field is journalled')}
        if win and not isinstance(bases[win][2], int):
            return shown, bases[win][2]
        return shown | set(totals), (bases[win][2] if win else 0) + sum(totals.values())
    def observed(self, r):         # the baselines that a write over this field's totals records and passes on
        if bug('held baselines not passed on'): base = None
        else: base = r.base
        for d, v in r.live.items():
            if v[0] == 't': base = later(base, frozenset([(d[0], (d[1], v[2]))]))
        return base
    def elements(self, k): return {rid[2]: r.live for rid, r in self.rows.items() if rid[:2] == ('e', k) and r.live}
    def read(self, k):
        """(type, dots that a plain read shows, value).  A string hides elements given to the key at the same time."""
        bases, totals = self.row(('s', k)).live, self.totals(k)
        if not bases and not totals:
            els, fields = self.elements(k), self.fields(k)
            if fields and not els:                          # the fixed order of types: string, set, map
                return 'map', {d for r in fields.values() for d in self.field(r)[0]}, frozenset((x, self.field(r)[1]) for x, r in fields.items())
            return 'set', {d for l in els.values() for d in l}, frozenset(els)
        win = max(bases, key=lambda d: (bases[d][1], d)) if bases else None
        if win and not isinstance(bases[win][2], int): return 'string', {win}, bases[win][2]
        return 'string', ({win} if win else set()) | set(totals), (bases[win][2] if win else 0) + sum(totals.values())
    def context(self, k):          # what a client that reads siblings gets: live dots; of a total also start and sum
        out = dict(self.row(('s', k)).live)
        for rid, r in self.rows.items():
            if rid[:2] == ('t', k): out.update(r.live)
        return out

    # -- writing: each returns the delta, or None when there is nothing to do
    def write(self, kind, k, arg=None, ctx=None):
        dot = (self.actor, self.n + 1)
        stamp = self.skew * 1000 + self.n          # skewed and never adopted: clocks must not matter
        make = getattr(self, '_' + kind)
        parts = make(dot, stamp, k, arg, ctx)
        if parts is None: return None
        if bug('delta carries no journal row'):
            self.apply(Delta(NOTHING, {r: p for r, p in parts.items() if r[0] == 'j'}, k))
            parts = {r: p for r, p in parts.items() if r[0] != 'j'}
        self.n += 1
        journals = NOTHING.union(*[r.live for rid, r in self.rows.items() if rid[:2] == ('j', k)])
        delta = Delta(frozenset([dot]), parts, k, journals)
        if ('h', k) in parts: delta = self.without_repeats(delta)
        self.apply(delta)
        if ('h', k) in parts:
            idle = {rid: r for rid, r in self.rows.items() if rid[1] == k and rid[0] in 'ef' and not r.live}
            self.cleared = {**self.cleared, k: (dot, idle)}
        return delta
    def without_repeats(self, delta):
        """A clear leaves out the rows that the actor's previous clear has passed on, and is merged only after that clear."""
        before, idle = self.cleared.get(delta.key, (None, {}))
        parts = {rid: p for rid, p in delta.parts.items() if rid not in idle or idle[rid] != self.row(rid)}
        if len(parts) == len(delta.parts): return delta
        return delta._replace(parts=parts, after=delta.after if bug('a clear overtakes the one before') else delta.after | {before})
    def _set(self, dot, stamp, k, v, _): return self._plain(dot, k, {dot: ('b', stamp, v)})
    def _delete(self, dot, stamp, k, *_):
        if not self.read(k)[1]: return None
        return self._plain(dot, k, {})
    def _plain(self, dot, k, new):
        """SET and DEL supersede all that they hold and have been shown the visible value only: what was hidden is
        carried whole, as journal rows, unless it equals the winning string.
        They record totals as baselines and pass on the baselines they hold."""
        kind, shown, _ = self.read(k)
        siblings = self.row(('s', k)).live
        if not bug('an equal string is journalled'):
            shown = shown | {d for d, v in siblings.items() for win in shown & siblings.keys() if v[2] == siblings[win][2]}
        parts = {('s', k): Part(new, self.seen(('s', k)), None)}
        for rid, r in self.rows.items():
            if rid[:2] == ('t', k):
                base = None if bug('held baselines not passed on') else r.base
                for d, (_, _, total) in r.live.items(): base = later(base, (d[1], total))
                parts[rid] = Part({}, NOTHING, base)
        parts.update(self._clear(dot, 0, k, force=True))
        for rid, r in self.rows.items():
            if rid[1] == k and rid[0] in 'stef':
                for d, v in r.live.items():
                    if d not in shown: parts[('j', k, d)] = Part({dot: v}, NOTHING, None)
        return parts
    def _keep(self, dot, stamp, k, arg, _):
        """A settlement that keeps the winner names only the losing siblings, and journals them."""
        live = self.row(('s', k)).live
        losers = frozenset(sorted(live, key=lambda d: (live[d][1], d))[:-1])
        if not losers: return None
        return {('s', k): Part({}, losers, None), **{('j', k, d): Part({dot: live[d]}, NOTHING, None) for d in losers}}
    def _hset(self, dot, stamp, k, arg, _):                # arg: (field, value)
        if self.other(k, 'map'): return None                                             # WRONGTYPE
        return self._over_field(dot, k, arg[0], {dot: ('b', stamp, arg[1])})
    def _hdel(self, dot, stamp, k, x, _):
        if self.other(k, 'map') or not self.row(('f', k, x)).live: return None
        return self._over_field(dot, k, x, {})
    def _over_field(self, dot, k, x, new):
        """As SET and DEL of a string: shown the field's visible value and nothing else."""
        rid = ('f', k, x)
        r = self.row(rid)
        shown = self.field(r)[0]
        parts = {rid: Part(new, self.seen(rid), self.observed(r))}
        for d, v in r.live.items():
            if d not in shown: parts[('j', k, d)] = Part({dot: v}, NOTHING, None)
        return parts
    def _hadd(self, dot, stamp, k, arg, _):                # arg: (field, amount)
        if self.other(k, 'map'): return None
        rid = ('f', k, arg[0])
        r = self.row(rid)
        start, total = dot[1], arg[1]
        for d, v in r.live.items():
            if v[0] == 't' and d[0] == dot[0]: start, total = v[1], v[2] + arg[1]
        held = frozenset(b for b in r.base or () if b[0] == dot[0])
        return {rid: Part({dot: ('t', start, total)}, NOTHING, held or None)}
    def other(self, k, kind):      # whether a plain read shows another type
        now = self.read(k)
        return bool(now[1]) and now[0] != kind
    def _set_ctx(self, dot, stamp, k, v, named):
        """A set with context supersedes what it names and the coordinator knows; the rest is named as left standing."""
        row = self.row(('s', k))
        stay = {d: None for d in row.live if d not in named}
        if bug('set with context hides what it left'): stay = {}
        parts = {('s', k): Part({dot: ('b', stamp, v), **stay}, self.seen(('s', k)), None)}
        for rid, r in self.rows.items():
            if rid[:2] != ('t', k): continue
            base = r.base
            for d, (_, start, total) in r.live.items():
                for nd, p in named.items():                # a name of a total: its adds up to there, with their sum
                    if p[0] == 't' and nd[0] == d[0]:
                        if nd[1] >= d[1]: base = later(base, (d[1], total))
                        elif p[1] == start and not bug('context without sums'): base = later(base, (nd[1], p[2]))
            parts[rid] = Part({}, NOTHING, base)
        return parts
    def _add(self, dot, stamp, k, n, _):
        """The total runs on while an add of it still counts; else it starts anew and names that counter.  Totals
        need no context; an add says nothing of siblings.  Its delta takes along the baseline of its actor."""
        if self.other(k, 'string'): return None                                          # WRONGTYPE
        rid = ('t', k, dot[0])
        r = self.row(rid)
        start, total = dot[1], n
        for _, s, t in r.live.values(): start, total = s, t + n
        parts = {rid: Part({dot: ('t', start, total)}, NOTHING, r.base)}
        if bug('add speaks of the base'): parts[('s', k)] = Part(dict.fromkeys(self.row(('s', k)).live), self.clock, None)
        return parts
    def _sadd(self, dot, stamp, k, x, _):
        if self.other(k, 'set'): return None                                             # WRONGTYPE
        return {('e', k, x): Part({dot: ('e', x)}, self.seen(('e', k, x)), None)}
    def _srem(self, dot, stamp, k, x, _):
        if self.other(k, 'set') or not self.row(('e', k, x)).live: return None
        return {('e', k, x): Part({}, self.seen(('e', k, x)), None)}
    def _clear(self, dot, stamp, k, arg=None, ctx=None, force=False):
        """Every element and field goes.  Of a map behind a set, and of hidden siblings, a plain read showed nothing."""
        kind, shown, _ = self.read(k)
        if not force and (kind == 'string' or not shown): return None
        live = NOTHING.union(*[r.live for rid, r in self.rows.items() if rid[:2] in (('e', k), ('f', k))])
        parts, seen = {}, self.clock | self.row(('h', k)).ctx | live
        for rid, r in self.rows.items():                   # a row's context speaks of that row alone, and so does a baseline
            if rid[:2] == ('e', k) and r.ctx:
                parts[rid] = Part({}, self.seen(rid), None)
                if bug("clear spreads its rows' contexts"): seen |= r.ctx
            if rid[:2] == ('f', k) and (r.ctx or self.observed(r)):
                parts[rid] = Part({}, self.seen(rid), None if bug('clear forgets the totals of fields') else self.observed(r))
            if rid[:2] in (('e', k), ('f', k)) and not force:
                for d, v in r.live.items():
                    if d not in shown: parts[('j', k, d)] = Part({dot: v}, NOTHING, None)
        if bug('clear names live dots only'): seen = live
        parts[('h', k)] = Part({}, seen, None)
        return parts
    def _expire(self, dot, stamp, k, rid, _):              # of a journal record: a remove like any other
        if not self.row(rid).live: return None
        return {rid: Part({}, self.seen(rid), None)}

    # -- baselines that bear on no total
    def bare(self, rid):           # by actor
        row = self.row(rid)
        if rid[0] not in 'tf' or not row.base: return {}
        live = {d[0] for d, v in row.live.items() if v[0] == 't'}
        return {actor: base for actor, base in ([(rid[2], row.base)] if rid[0] == 't' else row.base) if actor not in live}
    def gather(self):              # those that are here, and what this replica has seen: what deleted them is in it
        self.old = self.clock, {(rid, actor): base for rid in self.rows for actor, base in self.bare(rid).items()}, {}
        return bool(self.old[1])
    def ask(self, other):          # which has seen all of that, too: so has whatever it has yet to issue
        if not self.old or not self.old[0] <= other.clock and not bug('a cut does not wait for the delete'): return False
        self.old[2][other.node] = other.clock
        return True
    def collect(self, *others):    # when all have answered, and what they had issued by then is here
        if not self.old: return False
        _, bare, issued = self.old
        if not bug('baseline collected early'):
            if any(q.node not in issued for q in others): return False
            if not self.clock.issuperset(NOTHING.union(*issued.values())) and not bug('collected before what was issued is here'): return False
        for (rid, actor), base in bare.items():
            if self.bare(rid).get(actor) == base: self.drop_baseline(rid, actor)
        self.old = None
        return True
    def drop_baseline(self, rid, actor):
        row = self.row(rid)
        rest = frozenset(b for b in row.base if b[0] != actor) if rid[0] == 'f' else None
        self.put(rid, row._replace(base=rest or None))

    # -- merging
    def ready(self, delta): return delta.after <= self.clock or bug('what was written down is overtaken')
    def covers(self, rid):         # an exchange's clock counts for a range as soon as that range has arrived
        if self.pull and self.pull[2] and unit(rid) <= self.pull[2] and not bug('received ranges not covered'):
            return self.clock | self.pull[1]
        return self.clock
    def merge(self, rid, part):
        row, clock = self.row(rid), self.covers(rid)
        total = lambda v: rid[0] == 'f' and v[0] == 't' and not bug("a field's context voids its totals")
        live = {d: v for d, v in row.live.items() if d not in (part.clock if total(v) else part.seen) or d in part.live}
        gone = row.ctx | self.excluded(rid)
        if not bug('covered dots come back'): gone |= clock
        for d, v in part.live.items():                     # a dot that the clock has and no row holds was removed
            if v is not None and d not in row.live and d not in (clock if total(v) else gone): live[d] = v
            if d in live and overrides(v, live[d]): live[d] = v
        ctx = row.ctx | (part.seen - part.live.keys())
        base = later(row.base, part.base)
        if rid[0] == 't':                                  # totals join by the larger counter; baselines void up to theirs
            live = {d: v for d, v in live.items() if d == max(live) and
                    (base is None or d[1] > base[0] or bug('total below its baseline counts'))}
            ctx = NOTHING
        if rid[0] == 'f': live = join_totals(live, base)
        if rid[0] == 's' and bug('loser dropped at merge') and live:
            win = max(live, key=lambda d: (live[d][1], d)); live = {win: live[win]}
        if rid[0] == 's' and bug('journal at merge') and row.live:
            win = max(row.live, key=lambda d: (row.live[d][1], d))
            for d in row.live:
                if d not in live and d != win: self.put(('j', rid[1], d), Row({d: row.live[d]}, NOTHING, None))
        self.put(rid, Row(live, ctx, base))
        if rid[0] == 'h':                                  # rows of a cleared collection go
            for e in [e for e in self.rows if e[:2] in (('e', rid[1]), ('f', rid[1]))]:
                r = self.rows[e]
                gone = {d for d, v in r.live.items() if d in part.seen and v[0] != 't'}
                self.put(e, r._replace(live={d: v for d, v in r.live.items() if d not in gone}, ctx=r.ctx | gone))
    def put(self, rid, row):
        """Strip: a row keeps the part of a context that the clock does not cover; while a scan of this replica runs,
        that the clock from before the scan does not cover.  A row with nothing left goes."""
        clock = self.clock if self.scan is None or bug('strip during a scan') else self.clock & self.scan
        ctx = NOTHING if bug('no context in rows') else row.ctx - clock
        if row.live or ctx or row.base: self.rows[rid] = Row(row.live, ctx, row.base)
        else: self.rows.pop(rid, None)
    def join_clock(self, dots):
        self.clock |= dots
        for rid in list(self.rows):
            if self.rows[rid].ctx: self.put(rid, self.rows[rid])
    def apply(self, delta):
        """A delta joins only its own dots.  A late dot that is void in a row still does all else that it does."""
        if delta.dots and delta.dots <= self.clock: return           # a duplicate
        for rid in sorted(delta.parts, key=lambda r: r[0] != 'h'):
            if bug('late dots ignored') and delta.dots <= self.row(rid).ctx: break
            if rid[0] == 'j' and bug('journal at merge'): continue
            self.merge(rid, delta.parts[rid])
        dots = delta.dots
        if bug('superseded dots joined'): dots = dots.union(*[p.seen for p in delta.parts.values()])
        self.join_clock(dots)

    # -- repair and exchange: the sender's side reads rows, the receiver's side merges them
    def parts(self, u, asked):     # rows of one unit with what this replica has seen of them, also of absent rows
        out = {}
        rids = {r for r in self.rows if unit(r) == u} | asked
        if rids and u[0] == 'a': rids |= {('s', u[1]), ('h', u[1])}
        for rid in rids:
            r = self.row(rid)
            if bug('context-only rows not sent') and not r.live and not r.base and rid not in asked: continue
            out[rid] = Part(r.live, r.ctx if rid[0] == 'h' else self.seen(rid), r.base, self.clock)
        return out
    def receive(self, u, sender):  # one unit, as partial repair brings it: joins no clock
        if u[0] in 'ef': self.receive(('a', u[1]), sender)     # elements and fields never travel without their key's header rows
        parts = sender.parts(u, {r for r in self.rows if unit(r) == u})
        for rid, p in parts.items(): self.merge(rid, p)
        if bug('repair joins the clock'): self.join_clock(sender.clock)
        return bool(parts)
    def restart(self):             # a fresh actor at every start
        self.scan = self.pull = self.old = None
        self.cleared = {}
        if not bug('actor survives a rollback'): self.start, self.n = self.start + 100, 0

# ---------------------------------------------------------------------------------------------------- 2. the oracle
# What a replica knows is a set of facts (dot, unit): "the effect of this update on this unit has arrived here".  An
# update's past is what its coordinator knew, transitively.  Everything else follows from what docs/internals/data-model.md promises.
Op = namedtuple('Op', 'kind key arg stamp kills units shown')

class Oracle:
    def __init__(self): self.ops = {}
    def clone(self): o = Oracle(); o.ops = dict(self.ops); return o
    def known(self, facts, u): return {d for d, w in facts if w == u}
    def past(self, facts, u):      # what a write at this place supersedes: what is known here, and what that superseded
        return self.dead(facts, u) | self.known(facts, u)
    def dead(self, facts, u):      # what the known superseded or removed; a clear, known of the key or of this element
        out = self.known(facts, ('gone', u)).union(*[self.ops[d].kills.get(u, NOTHING) for d in self.known(facts, u)])
        if u[0] not in 'ef': return out
        h, own = ('h', u[1]), out
        out = out.union(self.known(facts, ('gone', h)), *[self.ops[d].kills.get(h, NOTHING) for d in self.known(facts, u) | self.known(facts, h)])
        # Of a field's adds a header says nothing: a total may hold some that it has not seen.
        return {d for d in out if self.of(d) == u[2] and (self.ops[d].kind[0] == 'h') == (u[0] == 'f') and (d in own or self.ops[d].kind != 'hadd')}
    def of(self, d):               # the element or field that an update is about
        o = self.ops[d]
        return o.arg[0] if o.kind in ('hset', 'hadd') else o.arg
    def string(self, facts, k): return self.register(facts, ('s', k))
    def register(self, facts, u):  # of a string or a field: (bases, adds) that stand; a known add makes known its actor's earlier ones
        ks, dead = self.known(facts, u), self.dead(facts, u)
        sets, add = (('set', 'set_ctx'), 'add') if u[0] == 's' else (('hset',), 'hadd')
        adds = {d for d in ks if self.ops[d].kind == add}
        adds |= {e for e, o in self.ops.items() if o.kind == add and u in o.units and any(e[0] == d[0] and e[1] < d[1] for d in adds)}
        return {d for d in ks if self.ops[d].kind in sets} - dead, adds - dead
    def shown(self, bases, adds):  # (dots, value) of a string or a field
        say = lambda d: self.ops[d].arg[1] if self.ops[d].kind in ('hset', 'hadd') else self.ops[d].arg
        win = max(bases, key=lambda d: (self.ops[d].stamp, d)) if bases else None
        shown = {d for d in bases if d == win or self.ops[d].kind == 'hset' and say(d) == say(win)}
        if win and not isinstance(say(win), int):
            return shown, say(win)
        return shown | adds, (say(win) if win else 0) + sum(say(d) for d in adds)
    def fields(self, facts, k):
        all = {u[2]: self.register(facts, u) for u in {u for _, u in facts if u[:2] == ('f', k)}}
        return {x: (b, a) for x, (b, a) in all.items() if b or a}
    def set(self, facts, k):
        out = {}
        for u in {u for _, u in facts if u[:2] == ('e', k)}:
            live = {d for d in self.known(facts, u) if self.ops[d].kind == 'sadd'} - self.dead(facts, u)
            if live: out[u[2]] = live
        return out
    def read(self, facts, k):
        bases, adds = self.string(facts, k)
        if not bases and not adds:
            els, fields = self.set(facts, k), {x: self.shown(*f) for x, f in self.fields(facts, k).items()}
            if fields and not els: return 'map', {d for s, _ in fields.values() for d in s}, frozenset((x, v) for x, (_, v) in fields.items())
            return 'set', {d for s in els.values() for d in s}, frozenset(els)
        return 'string', *self.shown(bases, adds)
    def journal(self, facts):
        out = {}
        for d, u in facts:
            if u[0] == 'j' and self.ops[d].kind != 'expire' and d not in self.dead(facts, u): out.setdefault(u[2], set()).add(d)
        return out
    def issue(self, facts, dot, kind, k, arg, stamp, ctx_shown):
        """Record an update; answer the facts that it makes."""
        if dot in self.ops: raise Failure('dot issued twice: %s%d' % dot)
        bases, adds = self.string(facts, k)
        els = {d: x for x, s in self.set(facts, k).items() for d in s}
        s = ('s', k)
        shown, kills, losers = self.read(facts, k)[1], {}, set()
        last = lambda adds: {max(a for a in adds if a[0] == d[0]) for d in adds}         # an actor's adds are one total
        fields = self.fields(facts, k)
        if kind in ('set', 'delete'):
            kills[s] = self.past(facts, s) | adds
            shown = shown | {d for d in bases for win in shown & bases if self.ops[d].arg == self.ops[win].arg}
            losers = (bases | last(adds)) - shown
        elif kind == 'set_ctx':            # an actor's adds are shown as one total, up to the last
            ctx_shown = ctx_shown | {d for d in adds if any(e in self.ops and e[0] == d[0] and d[1] < e[1] and self.ops[e].kind == 'add' for e in ctx_shown)}
            kills[s] = (self.past(facts, s) - bases - adds) | (ctx_shown & (bases | adds))
        elif kind == 'keep':
            kills[s] = losers = set(sorted(bases, key=lambda d: (self.ops[d].stamp, d))[:-1])
        elif kind == 'add':
            own = {d for d, o in self.ops.items() if o.kind == 'add' and o.key == k and d[0] == dot[0]}
            kills[s] = own - adds
        elif kind in ('hset', 'hdel'):
            u = ('f', k, arg[0] if kind == 'hset' else arg)
            b, a = fields.get(u[2], (set(), set()))
            kills[u] = self.past(facts, u) | a
            losers = (b | last(a)) - shown
        elif kind == 'hadd':
            u = ('f', k, arg[0])
            kills[u] = {d for d, o in self.ops.items() if o.kind == 'hadd' and u in o.units and d[0] == dot[0]} - fields.get(arg[0], (0, set()))[1]
        elif kind == 'expire': kills[arg] = self.past(facts, arg)
        elif kind in ('sadd', 'srem'): kills[('e', k, arg)] = self.past(facts, ('e', k, arg))
        if kind in ('clear', 'set', 'delete'):
            here = {u for _, u in facts if u[:2] in (('e', k), ('f', k))}
            kills[('h', k)] = frozenset(self.dead(facts, ('h', k)).union(*[self.past(facts, u) for u in here]))
            for u in here:                 # what a header cannot say, the field is told itself
                if u[0] == 'f': kills[u] = self.past(facts, u) | fields.get(u[2], (0, set()))[1]
            losers |= (set(els) | {d for b, a in fields.values() for d in b | last(a)}) - shown
        units = set(kills) | {('j', k, d) for d in losers}
        self.ops[dot] = Op(kind, k, arg, stamp, {u: frozenset(v) for u, v in kills.items()}, units, frozenset(shown))
        return frozenset((dot, u) for u in units)
    def audit(self, facts):
        """G4: every set that is known is a sibling, was shown to one that superseded it, or was journalled."""
        for d in {d for d, _ in facts}:
            o = self.ops[d]
            u = ('f', o.key, o.arg[0]) if o.kind == 'hset' else ('s', o.key)
            if o.kind in ('set', 'set_ctx', 'hset') and d not in self.register(facts, u)[0]:
                over = {e for e, _ in facts if d in self.ops[e].kills.get(u, ()) or d in self.ops[e].kills.get(('h', o.key), ())}
                if not any(d in self.ops[e].shown or ('j', o.key, d) in self.ops[e].units or self.ops[e].kind == 'set_ctx' for e in over):
                    raise Failure('silently lost: %s%d' % d)

class Failure(Exception): pass

# ---------------------------------------------------------------------------------------------------- 3. the world
class World:
    """Replicas, the oracle's view of each, and every delta ever sent (so any may be lost, late or doubled)."""
    def __init__(self, nodes, keys='k', collect=False):
        self.reps = [Replica(n, len(nodes) - i) for i, n in enumerate(nodes)]
        self.facts = [NOTHING] * len(nodes)
        self.oracle, self.deltas, self.keys, self.collecting = Oracle(), [], keys, collect
        self.got = [NOTHING] * len(nodes)
        self.ctxs, self.saved, self.log = [], {}, ()
    def clone(self):
        w = World.__new__(World); w.__dict__.update(self.__dict__)
        w.reps = [r.clone() for r in self.reps]; w.facts, w.got = list(self.facts), list(self.got)
        w.oracle, w.deltas, w.ctxs = self.oracle.clone(), list(self.deltas), list(self.ctxs)
        w.saved = dict(self.saved)
        return w
    def frozen(self):
        return (tuple(r.frozen() for r in self.reps), tuple(self.facts), tuple(self.got), len(self.ctxs), tuple(self.saved),
                frozenset((d, o.kind, str(o.arg), frozenset(o.kills.items())) for d, o in self.oracle.ops.items()))

    def step(self, a):
        """One action; then the replica it changed is checked against the oracle."""
        self.log += (a,)
        kind, i = a[0], a[1]
        r = self.reps[i]
        if kind == 'write':
            _, _, op, k, arg = a
            ctx, shown = ({}, set()) if op != 'set_ctx' else self.ctxs[arg[1]]
            val = arg[0] if op == 'set_ctx' else arg
            stamp = r.skew * 1000 + r.n
            delta = r.write(op, k, val, ctx)
            if delta is None: self.log = self.log[:-1]; return False
            dot = (r.actor, r.n)
            facts = self.oracle.issue(self.facts[i], dot, op, k, val, stamp, shown)
            self.facts[i] |= facts; self.got[i] |= {len(self.deltas)}
            self.deltas.append((delta, facts))
        elif kind == 'deliver':            # one delta, or several of one key coalesced
            ds = [self.deltas[n] for n in a[2]]
            delta = ds[0][0]
            for d, _ in ds[1:]: delta = coalesce(delta, d)
            if not r.ready(delta): self.log = self.log[:-1]; return False
            r.apply(delta)
            self.facts[i] = self.facts[i].union(*[f for _, f in ds]); self.got[i] |= set(a[2])
        elif kind == 'context':            # a client reads siblings at i
            k = a[2]
            b, ad = self.oracle.string(self.facts[i], k)
            self.ctxs.append((r.context(k), b | ad))
        elif kind == 'repair': self.move(i, a[2], a[3])
        elif kind == 'exchange':           # begin; 'pull' moves one unit or ends it
            s = self.reps[a[2]]
            if r.pull or s.scan is not None: self.log = self.log[:-1]; return False
            s.scan = s.clock; r.pull = [a[2], s.clock, None]
            if bug('clock joined before the rows'): r.join_clock(s.clock)
        elif kind == 'pull':
            if not r.pull: self.log = self.log[:-1]; return False
            s, clock, last = r.pull
            us = sorted(u for u in {unit(x) for x in list(self.reps[s].rows) + list(r.rows)} if last is None or u > last)
            to = us[0] if us else ('z',)
            for d in clock:                # ranges that are empty on both sides: what was there is gone
                for u in self.oracle.ops[d].units:
                    if u[0] != 'h' and (last is None or unit(u) > last) and unit(u) < to: self.facts[i] |= {(d, u), (d, ('gone', u))}
            if us: self.move(i, s, to)
            r.pull = [s, clock, to]
            if not us:
                self.facts[i] |= {(d, u) for d in clock for u in self.oracle.ops[d].units if u[0] == 'h'}
                if bug('clock from after the scan'): clock = self.reps[s].clock
                self.reps[s].scan = r.pull = None
                r.join_clock(clock); self.reps[s].join_clock(NOTHING)
        elif kind == 'save': self.saved[i] = (r.clone(), self.facts[i], self.got[i])
        elif kind in ('rollback', 'damage'):
            for j, q in enumerate(self.reps):                  # running exchanges break off
                if q.pull and (j == i or q.pull[0] == i): self.reps[q.pull[0]].scan = None; q.pull = None
            if kind == 'rollback':
                start = r.start
                s, self.facts[i], self.got[i] = self.saved.get(i, (Replica(r.node, r.skew), NOTHING, NOTHING))
                self.reps[i] = r = s.clone()
                if not bug('actor survives a rollback'): r.start = start
                r.restart()
            else:                                              # a damaged row counts as lost memory of the partition
                keep = {x: y for x, y in r.rows.items() if unit(x) != a[2]} if bug('clock reset to live dots') else {}
                r.rows, r.clock = keep, NOTHING.union(*[y.live for y in keep.values()])
                r.restart(); self.got[i] = NOTHING
                bare = lambda u: u[1] if u[0] == 'gone' else u
                self.facts[i] = frozenset((d, u) for d, u in self.facts[i] if keep and unit(bare(u)) != a[2])
        elif kind in ('gather', 'ask', 'collect'):
            if not getattr(r, kind)(*[self.reps[j] for j in a[2:]]): self.log = self.log[:-1]; return False
        self.check(i)
        return True
    def move(self, i, s, u):
        if u[0] in 'ef': self.move(i, s, ('a', u[1]))
        if not self.reps[i].receive(u, self.reps[s]): return          # nothing there, nothing learnt
        bare = lambda w: w[1] if w[0] == 'gone' else w
        self.facts[i] |= {(d, w) for d, w in self.facts[s] if (unit(bare(w)) == u or u == ('t', *bare(w)[1:2], d[0])) and bare(w)[0] != 'h'}
        if u[0] == 'a':                    # a header keeps what its clock does not cover; of the rest the elements speak
            h = ('h', u[1])
            self.facts[i] |= {(d, ('gone', h)) for d in self.oracle.dead(self.facts[s], h) & self.reps[s].row(h).ctx}
        if u[0] in 'ef': self.facts[i] |= {(d, ('gone', u)) for d in self.oracle.dead(self.facts[s], u)}
    # -- checks
    def view(self, r):
        return ({k: (r.read(k)[0], r.read(k)[2], frozenset(r.row(('s', k)).live), frozenset(r.totals(k)),
                     frozenset((x, frozenset(l)) for x, l in r.elements(k).items()),
                     frozenset((x, frozenset(f.live), r.field(f)[1]) for x, f in r.fields(k).items())) for k in self.keys},
                {rid[2]: set(x.live) for rid, x in r.rows.items() if rid[0] == 'j' and x.live})
    def expected(self, facts):
        o, out = self.oracle, {}
        for k in self.keys:
            b, a = o.string(facts, k)
            t, _, v = o.read(facts, k)
            out[k] = (t, v, frozenset(b), frozenset(max(d for d in a if d[0] == e[0]) for e in a),
                      frozenset((x, frozenset(s)) for x, s in o.set(facts, k).items()),
                      frozenset((x, frozenset(b | {max(d for d in a if d[0] == e[0]) for e in a}), o.shown(b, a)[1]) for x, (b, a) in o.fields(facts, k).items()))
        return out, o.journal(facts)
    def canonical(self, r):        # the digest: live rows; no contexts, no baseline that bears on no live total
        def bears(x):
            if not isinstance(x.base, frozenset): return one(x)
            return frozenset(b for b in x.base if any(d[0] == b[0] and v[0] == 't' and v[1] <= b[1][0] for d, v in x.live.items())) or None
        one = lambda x: x.base if x.base and (not self.collecting or any(v[1] <= x.base[0] for v in x.live.values())) else None
        rows = {(i, frozenset(x.live.items()), bears(x)) for i, x in r.rows.items()}
        return {x for x in rows if x[1] or x[2]}
    def check(self, i):
        r = self.reps[i]
        got, want = self.view(r), self.expected(self.facts[i])
        if got != want: raise Failure('replica %s shows %s, expected %s' % (r.node, got, want))
        for j, q in enumerate(self.reps):
            if j != i and r.clock == q.clock and self.facts[i] == self.facts[j] and r.scan is None and q.scan is None \
                    and not r.pull and not q.pull and self.canonical(r) != self.canonical(q):
                raise Failure('equal clocks, different rows: %s %s' % (self.canonical(r), self.canonical(q)))
    def heal(self, audit):
        """Everybody exchanges with everybody: all must be equal, to the byte, with no context left over."""
        n = len(self.reps)
        for _ in range(2):
            for i in range(n):
                if self.reps[i].pull:
                    while self.reps[i].pull: self.step(('pull', i))
            for i in range(n):
                for s in range(n):
                    if i != s:
                        self.step(('exchange', i, s))
                        while self.reps[i].pull: self.step(('pull', i))
        for r in self.reps[1:]:
            if r.clock != self.reps[0].clock or self.canonical(r) != self.canonical(self.reps[0]): raise Failure('not equal after healing')
        if audit and any(x.ctx for r in self.reps for x in r.rows.values()): raise Failure('context left over')
        if audit: self.oracle.audit(self.facts[0])

STRING = [('set', 1), ('set', 'x'), ('delete', None), ('add', 1), ('add', -2)]
SET = [('sadd', 'a'), ('sadd', 'b'), ('srem', 'a'), ('clear', None)]
MAP = [('hset', ('a', 1)), ('hset', ('a', 'x')), ('hset', ('b', 2)), ('hdel', 'a'), ('hadd', ('a', 1)), ('hadd', ('a', -2)), ('clear', None), ('delete', None)]

COUNTER = [('add', 1), ('add', -2), ('delete', None), ('delete', None), ('set', 1)]
FIELD = [('hadd', ('a', 1)), ('hadd', ('a', -2)), ('hdel', 'a'), ('delete', None), ('clear', None)]

def explore(nodes, alphabet, writes, repairs=0, exchanges=0, contexts=0, coalesced=False, limit=None):
    """Every interleaving of the writes with every delivery (any order, any loss: undelivered is lost); memoised."""
    first = World(nodes)
    seen, stack = {hash(first.frozen())}, [(first, writes, repairs, exchanges, contexts)]
    while stack and (limit is None or len(seen) < limit):
        w, nw, nr, nx, nc = stack.pop()
        R = range(len(nodes))
        acts = [(('deliver', i, (n,)), nw, nr, nx, nc) for i in R for n in range(len(w.deltas)) if n not in w.got[i]]
        if coalesced:
            acts += [(('deliver', i, (n, m)), nw, nr, nx, nc) for i in R for n in range(len(w.deltas)) for m in range(n + 1, len(w.deltas))
                     if not {n, m} <= w.got[i] and w.deltas[n][0].key == w.deltas[m][0].key]
        if nw: acts += [(('write', i, op, 'k', arg), nw - 1, nr, nx, nc) for i in R for op, arg in alphabet]
        if nw: acts += [(('write', i, 'set_ctx', 'k', (2, c)), nw - 1, nr, nx, nc) for i in R for c in range(len(w.ctxs))]
        if nw and nc: acts += [(('context', i, 'k'), nw, nr, nx, nc - 1) for i in R if w.deltas]
        us = {unit(x) for r in w.reps for x in r.rows}
        if nr: acts += [(('repair', i, s, u), nw, nr - 1, nx, nc) for i in R for s in R if i != s for u in us]
        if nx: acts += [(('exchange', i, s), nw, nr, nx - 1, nc) for i in R for s in R if i != s and w.deltas]
        acts += [(('pull', i), nw, nr, nx, nc) for i in R if w.reps[i].pull]
        for act, *left in acts:
            v = w.clone()
            if not run_step(v, act): continue
            key = hash((v.frozen(), tuple(left)))
            if key not in seen: seen.add(key); stack.append((v, *left))
    return len(seen)

def run_step(w, act):
    try: return w.step(act)
    except Failure as e: raise Failure('%s\n    after %s' % (e, w.log)) from None
    except Exception as e: raise Failure('%s: %s\n    after %s' % (type(e).__name__, e, w.log)) from None

def random_run(seed, steps=None):
    """A run of random actions, then everybody heals.  Some runs roll back or damage replicas, some collect baselines."""
    if seed % 5 == 4: return collecting_run(seed)
    rng = random.Random(seed)
    nodes = 'ABC'[:rng.choice((2, 3, 3))]
    theme = rng.choice(('string', 'set', 'map', 'all', 'all'))
    ops = {'string': STRING, 'set': SET, 'map': MAP, 'all': STRING + SET + MAP}[theme]
    harm, journal = rng.random() < .3, rng.random() < .3
    w = World(nodes, rng.choice(('k', 'k', 'kl')))
    R = range(len(nodes))
    for _ in range(steps or rng.randrange(6, 26)):
        i, x = rng.choice(R), rng.random()
        s = rng.choice([j for j in R if j != i])
        k = rng.choice(w.keys)
        if x < .34:
            op, arg = rng.choice(ops)
            act = ('write', i, op, k, arg)
        elif x < .42 and theme not in ('set', 'map'):
            cs = [c for c in range(len(w.ctxs))]
            act = ('write', i, 'set_ctx', 'k', (rng.choice((2, 'y')), rng.choice(cs))) if cs and rng.random() < .5 else ('context', i, 'k')
        elif x < .45 and journal:
            js = [r for r in w.reps[i].rows if r[0] == 'j' and w.reps[i].rows[r].live]
            if not js: continue
            r = rng.choice(sorted(js)); act = ('write', i, 'expire', r[1], r)
        elif x < .72 and w.deltas:
            n = rng.randrange(len(w.deltas))
            ns = [m for m in range(len(w.deltas)) if w.deltas[m][0].key == w.deltas[n][0].key]
            act = ('deliver', i, tuple(sorted(set([n] + rng.sample(ns, min(len(ns), rng.choice((0, 0, 1, 2))))))))
        elif x < .78:
            us = sorted({unit(y) for y in list(w.reps[i].rows) + list(w.reps[s].rows)})
            if not us: continue
            act = ('repair', i, s, rng.choice(us))
        elif x < .81: act = ('exchange', i, s)
        elif x < .92: act = ('pull', i)
        elif x < .95 and harm: act = ('save', i)
        elif x < .97 and harm: act = ('rollback', i)
        elif x < .98 and harm:
            us = sorted({unit(y) for y in w.reps[i].rows})
            if not us: continue
            act = ('damage', i, rng.choice(us))
        else: continue
        run_step(w, act)
    try: w.heal(audit=not harm)
    except Failure as e: raise Failure('%s\n    after %s' % (e, w.log)) from None
    return w

def collecting_run(seed):
    """Counters and a field that are deleted again and again, while replicas collect their baselines."""
    rng = random.Random(seed)
    w = World('ABC'[:rng.choice((2, 3, 3))], collect=True)
    ops = rng.choice((COUNTER, COUNTER, FIELD))
    for _ in range(rng.randrange(10, 60)):
        i, x = rng.randrange(len(w.reps)), rng.random()
        s = rng.choice([j for j in range(len(w.reps)) if j != i])
        late = [n for n in range(len(w.deltas)) if n not in w.got[i]]
        if x < .3:
            op, arg = rng.choice(ops)
            act = ('write', i, op, 'k', arg)
        elif x < .6:
            if not late: continue
            act = ('deliver', i, tuple(sorted(rng.sample(late, min(len(late), rng.choice((1, 1, 1, 2)))))))
        elif x < .63:
            us = sorted({unit(y) for r in (w.reps[i], w.reps[s]) for y in r.rows})
            if not us: continue
            act = ('repair', i, s, rng.choice(us))
        elif x < .65: act = ('exchange', i, s)
        elif x < .7: act = ('pull', i)
        elif x < .76:
            if w.reps[i].old and rng.random() < .7: continue
            act = ('gather', i)
        elif not (olds := [j for j, r in enumerate(w.reps) if r.old]): continue
        else:
            i = rng.choice(olds)
            s = rng.choice([j for j in range(len(w.reps)) if j != i])
            act = rng.choice((('ask', i, s), ('ask', i, s), ('collect', i, *[j for j in range(len(w.reps)) if j != i])))
        run_step(w, act)
    try: w.heal(audit=True)
    except Failure as e: raise Failure('%s\n    after %s' % (e, w.log)) from None
    return w

# ------------------------------------------------------------------------------------------------- 4. main
SCOPES = [  # name, nodes, alphabet, writes, and how many repairs, exchanges, client contexts; coalescing
    ('strings, 2 replicas, 4 writes', 'AB', STRING[:1] + STRING[1:4], 4, {}),
    ('strings, 3 replicas, 3 writes', 'ABC', STRING[:1] + STRING[2:4], 3, {}),
    ('sets, 3 replicas, 3 writes', 'ABC', SET, 3, {}),
    ('sets, 2 replicas, 5 writes', 'AB', SET[:1] + SET[2:], 5, {}),
    ('maps, 3 replicas, 3 writes', 'ABC', [MAP[1], MAP[3], MAP[4], MAP[6]], 3, {}),
    ('maps, 2 replicas, 4 writes', 'AB', [MAP[0], MAP[4], MAP[7]], 4, {'coalesced': True}),
    ('one stepwise exchange of maps, 2 replicas, 4 writes', 'AB', [MAP[0], MAP[4], MAP[6]], 4, {'exchanges': 1}),
    ('all types at one key, 2 replicas, 3 writes', 'AB', STRING[:4] + SET + MAP[1:5], 3, {'coalesced': True}),
    ('coalesced strings, 2 replicas, 4 writes', 'AB', [STRING[0], STRING[3]], 4, {'coalesced': True}),
    ('set with context, 3 replicas, 3 writes', 'ABC', [STRING[0], STRING[3]], 3, {'contexts': 1}),
    ('keeping the winner, 3 replicas, 4 writes', 'ABC', [STRING[1], STRING[2], ('keep', None)], 4, {}),
    ('keeping the winner, coalesced, 2 replicas, 4 writes', 'AB', [STRING[1], ('keep', None)], 4, {'coalesced': True}),
    ('one repair, 3 replicas, 3 writes', 'ABC', [STRING[0], STRING[2]], 3, {'repairs': 1}),
    ('one stepwise exchange, 3 replicas, 3 writes', 'ABC', [STRING[0], STRING[2]], 3, {'exchanges': 1}),
    ('one stepwise exchange of sets, 2 replicas, 4 writes', 'AB', SET[:1] + SET[2:], 4, {'exchanges': 1}),
]
DEEP = [
    ('strings, 2 replicas, 5 writes', 'AB', STRING[:4], 5, {}),
    ('strings, 3 replicas, 4 writes', 'ABC', [STRING[0], STRING[2], STRING[3]], 4, {}),
    ('sets, 3 replicas, 4 writes', 'ABC', [SET[0], SET[2], SET[3]], 4, {}),
    ('exchange and repair, 3 replicas, 3 writes', 'ABC', [STRING[0], STRING[2]], 3, {'exchanges': 1, 'repairs': 1}),
]
MUTATIONS = [
    'loser dropped at merge', 'superseded dots joined', 'no context in rows', 'context is the clock alone',
    'covered dots come back', 'late dots ignored', 'journal at merge', 'delta carries no journal row',
    'set with context hides what it left', 'add speaks of the base', 'coalesced under one context',
    'clear names live dots only', "clear spreads its rows' contexts", 'clear forgets the totals of fields', "a field's context voids its totals", 'baseline by value', 'total below its baseline counts', 'held baselines not passed on', 'total without its start',
    'baseline collected early', 'a cut does not wait for the delete',
    'collected before what was issued is here', 'context without sums', 'repair joins the clock',
    'clock joined before the rows', 'clock from after the scan', 'context-only rows not sent', 'strip during a scan',
    'received ranges not covered', 'actor survives a rollback', 'a clear overtakes the one before',
    'an equal string is journalled', 'an equal field is journalled',
]

W = lambda i, op, arg=None, k='k': ('write', i, op, k, arg)
DIRECTED = [    # rare interleavings, written down: (nodes, keys, actions)
    # a void dot arrives at the sender between the start of the exchange and the scan of its row
    ('ABC', 'k', [W(2, 'set', 1), W(2, 'delete'), ('deliver', 0, (1,)), ('exchange', 1, 0), ('deliver', 0, (0,)),
                  ('pull', 1), ('pull', 1), ('deliver', 1, (0,))]),
    # a removed dot arrives at the receiver behind the cursor
    ('AB', 'kl', [W(0, 'set', 1), W(0, 'delete'), W(0, 'set', 1, 'l'), ('exchange', 1, 0), ('pull', 1),
                  ('deliver', 1, (0,)), ('pull', 1)]),
    # the second of two clears arrives first
    ('AB', 'k', [W(0, 'hadd', ('a', 1)), ('deliver', 1, (0,)), W(0, 'delete'), W(0, 'hadd', ('b', 1)), W(0, 'delete'),
                 ('deliver', 1, (3,))]),
]
# SET 2 journals B's hidden value; SET 3 overtakes it, and A burns down before it sends SET 2.
OVERTAKEN = [W(1, 'set', 1), W(0, 'set', 'x'), ('deliver', 0, (0,)), W(0, 'set', 2), W(0, 'set', 3), ('deliver', 1, (3,))]

def script(nodes, keys, acts, heal=True):
    w = World(nodes, keys)
    for a in acts: run_step(w, a)
    if heal: w.heal(audit=True)
    return w

def directed():
    for d in DIRECTED: script(*d)
    w = script('AB', 'k', OVERTAKEN, heal=False)
    w.oracle.audit(w.facts[1])
    BUGS.add('what was written down is overtaken')
    w = script('AB', 'k', OVERTAKEN, heal=False)
    try: w.oracle.audit(w.facts[1]); sys.exit('nobody minds that what was written down is overtaken')
    except Failure as e: print('  %d directed runs, no violation; without rule 14: %s' % (len(DIRECTED) + 1, e), flush=True)
    BUGS.clear()

def scopes(table, limit=None):
    total = 0
    for name, nodes, alphabet, writes, extra in table:
        t = time.time()
        n = explore(nodes, alphabet, writes, limit=limit, **extra)
        total += n
        print('  %-52s %8d states%s %6.1f s' % (name, n, ' (cut off)' if limit and n >= limit else '', time.time() - t), flush=True)
    return total

def runs(seeds):
    t, steps, n = time.time(), 0, 0
    for seed in seeds:
        steps += len(random_run(seed).log); n += 1
    print('  %d random runs, %d steps, no violation, %.1f s' % (n, steps, time.time() - t), flush=True)

def shortest(seed):
    """Minimise: leave out actions while the run still fails."""
    def fails(acts, nodes, keys, collect):
        w = World(nodes, keys, collect)
        try:
            for a in acts: w.step(a)
            w.heal(audit=not any(a[0] in ('rollback', 'damage') for a in acts))
        except (Failure, IndexError, KeyError, AttributeError) as e: return e if isinstance(e, Failure) else None
    try: random_run(seed); return None
    except Failure as e: text = str(e)
    acts = list(eval(text.split('after ')[-1]))
    best = None
    for nodes, keys, collect in ((n, k, c) for n in ('AB', 'ABC') for k in ('k', 'kl') for c in (False, True)):
        if not fails(acts, nodes, keys, collect): continue
        cut = list(acts); again = True
        while again:
            again = False
            for n in range(len(cut) - 1, -1, -1):
                less = cut[:n] + cut[n + 1:]
                if fails(less, nodes, keys, collect): cut = less; again = True
        if best is None or len(cut) < len(best[0]): best = (cut, str(fails(cut, nodes, keys, collect)))
    return best

def mutations(most, show=False):
    print('mutation                               caught in run  shortest')
    caught = 0
    for name in MUTATIONS:
        BUGS.add(name)
        hit = short = None
        for n, d in enumerate(DIRECTED):
            try: script(*d)
            except Failure: hit = 'directed %d' % n; break
        for seed in range(most if hit is None else 0):
            try: random_run(seed)
            except Failure: hit = seed; break
        if hit is not None: caught += 1
        if isinstance(hit, int): short = shortest(hit)
        print('  %-36s %-14s %s' % (name, 'NOT CAUGHT' if hit is None else hit, '%d actions' % len(short[0]) if short else ''), flush=True)
        if show and short: print('      ', short[1][:400], '\n      ', *short[0])
        BUGS.discard(name)
    print('  %d of %d caught' % (caught, len(MUTATIONS)))
    return caught

if __name__ == '__main__':
    arg = sys.argv[1:]
    try:
        if arg[:1] == ['--runs']: runs(range(int(arg[2]) if len(arg) > 2 else 0, int(arg[1]) + (int(arg[2]) if len(arg) > 2 else 0)))
        elif arg[:1] == ['--deep']: print('  %d states' % scopes(DEEP))
        elif arg[:1] == ['--mutations']: mutations(20000, show=True)
        else:
            print('every interleaving of writes and deliveries, depth first; exhausted where not cut off')
            print('  %d states in all, no violation' % scopes(SCOPES, 40000))
            print('directed and random:'); directed(); runs(range(5000))
            if mutations(12000) < len(MUTATIONS): sys.exit('a mutation went unnoticed')
    except Failure as e: sys.exit('VIOLATION: %s' % e)
