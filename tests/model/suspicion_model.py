#!/usr/bin/env python3
"""The failure detector of one link (rule 31 of docs/internals/replication.md), in milliseconds.

Each story is a list of events at one observer: its own ticks, and the arrivals of a peer's frames. The detector must
suspect a peer that has stopped within a second, and must suspect no peer that lives. Each rule is switched off once,
and some story must then go wrong."""

import math
import random
import sys
from typing import Callable, Optional

HEARTBEAT, SLACK, TIMEOUT_MIN, TIMEOUT_MAX = 100, 50, 800, 1500
SAMPLES_MIN, SAMPLES_AVERAGED, DEVIATIONS_AT_PHI_8 = 20, 64, 5.612
RULES = ("learn the rhythm", "sample the longest gap", "skip outages", "keep a floor", "discount own pauses")


class Detector:
    def __init__(self, off: str) -> None:
        self.off = off
        self.ran = self.paused = self.heard = self.sampled = self.longest = self.samples = 0
        self.mean = self.variance = 0.0

    def listening_time(self, now: int) -> int:
        if now - self.ran > HEARTBEAT + SLACK and self.off != "discount own pauses":
            self.paused += now - self.ran - HEARTBEAT
        self.ran = now
        return now - self.paused

    def hear(self, now: int) -> None:
        now = self.listening_time(now)
        self.longest, self.heard = max(self.longest, now - self.heard), now
        if now - self.sampled < HEARTBEAT and self.off != "sample the longest gap":
            return
        sample, self.longest, self.sampled = self.longest, 0, now
        if sample > TIMEOUT_MAX and self.off != "skip outages":
            return
        self.samples = min(self.samples + 1, SAMPLES_AVERAGED)
        surprise = sample - self.mean
        self.mean += surprise / self.samples
        self.variance += (surprise * (sample - self.mean) - self.variance) / self.samples

    def suspects(self, now: int) -> bool:
        learned = self.mean + DEVIATIONS_AT_PHI_8 * math.sqrt(self.variance)
        timeout = min(max(0 if self.off == "learn the rhythm" else learned,
                          0 if self.off == "keep a floor" else TIMEOUT_MIN), TIMEOUT_MAX)
        return self.listening_time(now) - self.heard > (timeout if self.samples >= SAMPLES_MIN else TIMEOUT_MAX)


def suspected_at(off: str, frames: list[int], ticks: list[int]) -> list[int]:
    detector, out = Detector(off), []
    for now, is_frame in sorted([(at, True) for at in frames] + [(at, False) for at in ticks]):
        if is_frame:
            detector.hear(now)
        elif detector.suspects(now):
            out.append(now)
    return out


def every(step: int, first: int, end: int) -> list[int]:
    return list(range(first, end, step))


def frozen_after_an_outage(off: str) -> bool:
    frames = every(HEARTBEAT, 0, 10_000) + every(HEARTBEAT, 30_000, 32_000)
    return any(32_000 < at < 33_000 for at in suspected_at(off, frames, every(20, 0, 33_000)))


def jitter_for_an_hour(off: str) -> bool:
    dice = random.Random(1)
    frames = [at + dice.randrange(300) for at in every(HEARTBEAT, 0, 3_600_000)]
    return not suspected_at(off, frames, every(HEARTBEAT, 0, 3_600_000))


def one_short_stall(off: str) -> bool:
    return not suspected_at(off, every(HEARTBEAT, 0, 10_000) + every(HEARTBEAT, 10_550, 12_000), every(20, 0, 12_000))


def regular_stalls_of_a_busy_peer(off: str) -> bool:
    frames = [at for at in every(1, 0, 60_000) if at % 1_700 < 700]
    return all(at < 15_000 for at in suspected_at(off, frames, every(20, 0, 60_000)))


def observer_is_paused(off: str) -> bool:
    awake = every(HEARTBEAT, 0, 10_000) + every(HEARTBEAT, 30_000, 32_000)
    return not suspected_at(off, [at + 1 for at in awake], awake)


STORIES: tuple[Callable[[str], bool], ...] = (frozen_after_an_outage, one_short_stall, regular_stalls_of_a_busy_peer,
                                              observer_is_paused, jitter_for_an_hour)


def first_failure(off: str) -> Optional[str]:
    return next((story.__name__ for story in STORIES if not story(off)), None)


def main() -> int:
    wrong = first_failure("")
    print("%-24s %s" % ("all rules", wrong or "ends well"))
    missed = 0
    for rule in RULES:
        failure = first_failure(rule)
        print("%-24s %s" % (rule, failure or "MISSED"))
        missed += failure is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())
