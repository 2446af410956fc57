"""Judges a history of calls to locks and limiters. It reads nothing but what clients sent and were answered."""

import collections
from typing import NamedTuple

from resp_client import Error

LEASE_MS, WINDOW_MS = 4000, 3000  # Both outlast a takeover, so that the next coordinator has to know them.
DRIFT_MS = 40  # A holder gives up this much before its lease ends, as redlock does.
NOT_DONE = ("UNAVAILABLE", "TIMEOUT", "BUSY")
MAYBE_DONE = ("UNKNOWN", "DISCONNECTED")


class Call(NamedTuple):
    region: str
    verb: str  # acquire, extend, release or hit
    key: str
    argument: object  # the holder's token, or the limit
    sent_ms: float
    answered_ms: float
    answer: object  # 0: refused. An allowed hit is answered with the deadline of its window.

    @property
    def error(self):
        """The first word of the error, or None."""
        return self.answer.args[0].split()[0] if isinstance(self.answer, Error) else None

    @property
    def granted(self):
        return not self.error and self.answer != 0


def grouped(calls, by):
    groups = collections.defaultdict(list)
    for call in calls:
        groups[by(call)].append(call)
    return groups


def lease_end(calls):
    """The time up to which a holder may rely on the acquire and the extensions among its calls."""
    return max(call.sent_ms for call in calls if call.granted and call.verb != "release") + LEASE_MS - DRIFT_MS


def tenure(calls):
    """From when to when the client that made these calls, an acquire first, was sure to hold the lock."""
    return calls[0].answered_ms, min([lease_end(calls)] + [call.sent_ms for call in calls if call.verb == "release"])


def holder_faults(calls):
    for number, call in enumerate(calls[1:], 1):
        if calls[0].granted and call.answer == 0 and call.answered_ms < lease_end(calls[:number]):
            yield "a lock was lost within its lease: {}".format(calls)
        if call.granted and not calls[0].granted and calls[0].error not in MAYBE_DONE:
            yield "a lock was taken by a call that had done nothing: {}".format(calls)


def lock_faults(calls):
    """Judges the calls of one region to one lock."""
    holders = list(grouped(calls, lambda call: call.argument).values())
    for holder in holders:
        yield from holder_faults(holder)
    held_until, last = 0, None
    for holder in sorted((holder for holder in holders if holder[0].granted), key=tenure):
        begin, end = tenure(holder)
        if begin < min(end, held_until):
            yield "two holders: {} and {}".format(last, holder)
        if end > held_until:
            held_until, last = end, holder


def limiter_faults(calls):
    """Judges the calls of one region to one limiter. A key that regions share has a single window."""
    key, limit = calls[0].key, calls[0].argument
    windows = grouped((call for call in calls if call.granted), lambda call: key.startswith("shared") or call.answer)
    for hits in windows.values():
        if len(hits) > limit:
            yield "more than the limit: {} hits of {} were allowed, the last by {}".format(len(hits), limit, hits[-1])
    deadlines = sorted(windows)
    for earlier, later in zip(deadlines, deadlines[1:]):
        if later - earlier < WINDOW_MS:
            yield "a window began before the last one ended: {}".format(windows[later][0])


def faults(history):
    """Returns a sentence for each broken promise."""
    found = ["an error that no dead node explains: {}".format(call) for call in history
             if call.error not in (None, *NOT_DONE, *MAYBE_DONE)]
    for calls in grouped(history, lambda call: (call.region, call.key)).values():
        found += limiter_faults(calls) if calls[0].verb == "hit" else lock_faults(calls)
    return found
