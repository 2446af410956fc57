"""The return of a region (rule 109): some region with a quorum becomes ready, and none returns with old data.

Each of two regions is `down`, `returning` or `serving`, and knows the last state that it has heard from the other.
A serving region may accept a write, which the other region then lacks. A returning region waits only for the writes
from before its return, and only while it hears a serving region. If it opens without those writes, it is
`provisional`, and steps back when it hears a confirmed region. Heartbeats may be late, and links may be cut.

A second model has three regions, and follows one return. The third region may be dead or cut off, so the serving
region passes on its writes in rounds. A round offers the writes that the serving region had when the round began. A
short pause begins the return again, and the serving region does not notice that."""

import sys
from itertools import permutations
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

REGIONS = range(2)
SILENT, DOWN, RETURNING, PROVISIONAL, SERVING = "silent", "down", "returning", "provisional", "serving"
READY = (PROVISIONAL, SERVING)
# Each scenario gives the numbers of outages, cuts and writes.
SCENARIOS = {"outages": (3, 0, 2), "a cut": (2, 1, 2)}
THREE_REGIONS = "three regions"
MUTATIONS = {
    "a region returns at once": "outages",
    "a returning region is waited for": "outages",
    "a silent region is waited for": "a cut",
    "lag takes a region out": "a cut",
    "a provisional region never steps back": "a cut",
    "provisional regions step back for each other": "a cut",
    "a region waits only for the writes of the regions that it hears": THREE_REGIONS,
    "a report counts although it ignores the request": THREE_REGIONS,
    "a round from before the return counts": THREE_REGIONS,
    "the first round is the last": THREE_REGIONS,
}


class Region(NamedTuple):
    state: str = SERVING
    heard: Tuple[str, ...] = (SERVING,) * len(REGIONS)
    lacks: FrozenSet[int] = frozenset()  # These regions have writes that this region lacks.
    missed: FrozenSet[int] = frozenset()  # This region lacks their writes from before its return.


class State(NamedTuple):
    regions: Tuple[Region, ...] = (Region(),) * len(REGIONS)
    is_cut: bool = False
    cuts: int = 0
    outages: int = 0
    writes: int = 0

    def put(self, index: int, region: Region) -> "State":
        return self._replace(regions=self.regions[:index] + (region,) + self.regions[index + 1:])


class Model:
    def __init__(self, scenario: str, mutation: str) -> None:
        self.outages_max, self.cuts_max, self.writes_max = SCENARIOS[scenario]
        self.mutation = mutation

    def must_wait(self, region: Region, index: int) -> bool:
        awaited = {"a returning region is waited for": (*READY, RETURNING),
                   "a silent region is waited for": (*READY, SILENT),
                   "a region returns at once": ()}.get(self.mutation, READY)
        return any(other != index and region.heard[other] in awaited for other in region.missed)

    def transfers(self, state: State) -> Iterator[Tuple[str, State]]:
        for source, target in permutations(REGIONS, 2):
            sender, receiver = state.regions[source], state.regions[target]
            said = SILENT if state.is_cut else sender.state
            heard = receiver.heard[:source] + (said,) + receiver.heard[source + 1:]
            yield f"hear {source} at {target}", state.put(target, receiver._replace(heard=heard))
            if not state.is_cut and sender.state in READY and receiver.state != DOWN:
                after = receiver._replace(lacks=receiver.lacks - {source}, missed=receiver.missed - {source})
                yield f"replicate {source} to {target}", state.put(target, after)

    def revise(self, state: State, index: int) -> Iterator[Tuple[str, State]]:
        region = state.regions[index]
        trusted = {"a provisional region never steps back": (),
                   "provisional regions step back for each other": READY}.get(self.mutation, (SERVING,))
        ahead = region.missed & region.lacks
        steps_back = any(region.heard[other] in trusted for other in ahead)
        require(steps_back or all(region.heard[other] != SERVING for other in ahead),
                "a region stays ready with old data although it hears a confirmed region")
        require(not steps_back or any(region.heard[other] == SERVING for other in ahead),
                "a region steps back for a region that may step back too")
        if steps_back:
            yield f"step back {index}", state.put(index, region._replace(state=RETURNING))
        if not region.missed:
            yield f"confirm {index}", state.put(index, region._replace(state=SERVING))

    def moves(self, state: State) -> Iterator[Tuple[str, State]]:
        yield from self.transfers(state)
        if state.is_cut:
            yield "heal", state._replace(is_cut=False)
        elif state.cuts < self.cuts_max:
            yield "cut", state._replace(is_cut=True, cuts=state.cuts + 1)
        for index, region in enumerate(state.regions):
            if region.state == DOWN:
                # A missing report counts as unknown, so the region waits for a report of each other region.
                others = frozenset(REGIONS) - {index}
                yield f"recover {index}", state.put(index, region._replace(state=RETURNING, missed=others))
            elif state.outages < self.outages_max:
                yield f"fail {index}", state.put(index, region._replace(state=DOWN))._replace(outages=state.outages + 1)
            if region.state == RETURNING and not self.must_wait(region, index):
                require(all(region.heard[other] not in READY for other in region.missed & region.lacks),
                        "a region returns with old data although it hears a serving region")
                yield f"open {index}", state.put(index, region._replace(state=PROVISIONAL))
            if region.state == PROVISIONAL:
                yield from self.revise(state, index)
            if region.state == SERVING and region.lacks and self.mutation == "lag takes a region out":
                yield f"step back {index}", state.put(index, region._replace(state=RETURNING, missed=region.lacks))
            if region.state in READY and state.writes < self.writes_max:
                regions = tuple(one if at == index else one._replace(lacks=one.lacks | {index})
                                for at, one in enumerate(state.regions))
                yield f"write at {index}", state._replace(regions=regions, writes=state.writes + 1)
        require(state.outages > 0 or all(one.state == SERVING for one in state.regions),
                "a region is out of service without an outage (G2)")


def is_settled(state: State) -> bool:
    return all(region.state != RETURNING for region in state.regions)


class Relay(NamedTuple):
    """The numbers count the writes of the third region."""
    written: int = 0
    at_survivor: int = 0
    at_home: int = 0
    home: str = DOWN
    returns: int = 0  # This counter stands for the clock, by which reports are compared with the return.
    missed: int = 0  # The survivor had this many writes when the return began.
    hears_third: bool = True
    offered: Optional[int] = None  # The survivor had this many writes when its current round began.
    round_began: int = 0
    passed: int = 0  # The survivor's latest completed round began at this time.
    has_third_reported: bool = False
    reported: Optional[int] = None  # The survivor's latest report gave this value of `passed`.


def relay_rounds(state: Relay, mutation: str) -> Iterator[Tuple[str, Relay]]:
    has_ended = state.passed == state.round_began and mutation != "the first round is the last"
    if state.offered is None or has_ended:
        yield "begin a round", state._replace(offered=state.at_survivor, round_began=state.returns)
    if state.offered is not None:
        yield "replicate by a sync", state._replace(at_home=max(state.at_home, state.offered))
        if state.at_home >= state.offered:
            yield "hear the confirmation", state._replace(passed=state.round_began)


def relay_moves(state: Relay, mutation: str) -> Iterator[Tuple[str, Relay]]:
    if state.written < 3:
        yield "write", state._replace(written=state.written + 1)
    yield "replicate to the survivor", state._replace(at_survivor=state.written)
    yield "lose the third region", state._replace(hears_third=False)
    if state.home != PROVISIONAL and state.returns < 2:
        yield "recover", state._replace(home=RETURNING, returns=state.returns + 1, missed=state.at_survivor,
                                        has_third_reported=False)
    if state.home != RETURNING:
        return
    if state.hears_third:
        yield "replicate home", state._replace(at_home=state.written, has_third_reported=True)
    else:
        yield from relay_rounds(state, mutation)
    ignores = state.offered is None and "ignores the request" in mutation
    yield "hear a report", state._replace(reported=state.returns if ignores else state.passed)
    needed = {"a round from before the return counts": 1,
              "a region waits only for the writes of the regions that it hears": 0}.get(mutation, state.returns)
    if state.reported is not None and (state.has_third_reported or not state.hears_third and state.reported >= needed):
        require(state.at_home >= state.missed, "a region returns without writes that the serving region had")
        yield "open", state._replace(home=PROVISIONAL)


def check(scenario: str, mutation: str) -> None:
    fair = ("hear", "replicate", "begin", "open")
    if scenario == THREE_REGIONS:
        graph = Graph(Relay(), lambda state: relay_moves(state, mutation))
        graph.require_progress(lambda state: state.home != RETURNING, fair)
    else:
        Graph(State(), Model(scenario, mutation).moves).require_progress(is_settled, fair)


if __name__ == "__main__":
    sys.exit(report(check, [*SCENARIOS, THREE_REGIONS], MUTATIONS))
