"""Exhaustive search for the models of groups (rules 47 to 49)."""

from typing import Callable, Dict, Generic, Hashable, Iterable, Iterator, List, Optional, Set, Tuple, TypeVar

S = TypeVar("S", bound=Hashable)


class Violation(Exception):
    """A model raises this when it finds that a state breaks a guarantee."""


def require(condition: bool, otherwise: str) -> None:
    if not condition:
        raise Violation(otherwise)


class Graph(Generic[S]):
    """All reachable states, numbered breadth first, so that a violation comes with a shortest run."""

    def __init__(self, start: S, moves: Callable[[S], Iterable[Tuple[str, S]]]) -> None:
        self.states = [start]
        self.edges: List[List[Tuple[str, int]]] = []
        self.sources: List[List[Tuple[str, int]]] = [[]]
        numbers = {start: 0}
        for number, state in enumerate(self.states):
            self.edges.append([])
            try:
                for name, after in moves(state):
                    target = numbers.setdefault(after, len(numbers))
                    if target == len(self.states):
                        self.states.append(after)
                        self.sources.append([])
                    self.edges[number].append((name, target))
                    self.sources[target].append((name, number))
            except Violation as violation:
                raise self.violation(str(violation), number) from None

    def violation(self, what: str, number: int) -> Violation:
        run: List[str] = []
        while number:
            name, number = self.sources[number][0]
            run.insert(0, name)
        return Violation(f"{what} after {', '.join(run)}")

    def take_ancestors(self, found: List[int], left: Set[int], uses: Callable[[str], bool]) -> List[int]:
        """Moves the states that lead to `found` from `left` to `found`."""
        left.difference_update(found)
        for number in found:
            for name, source in self.sources[number]:
                if source in left and uses(name):
                    left.remove(source)
                    found.append(source)
        return found

    def require_progress(self, is_goal: Callable[[S], bool], moves: Tuple[str, ...]) -> None:
        """Every state must lead to a goal by moves whose names begin with one of `moves`."""
        left = set(range(len(self.states)))
        self.take_ancestors([n for n in left if is_goal(self.states[n])], left, lambda name: name.startswith(moves))
        if left:
            raise self.violation("a permanent stall", min(left))

    def components(self, among: Set[int]) -> Iterator[Set[int]]:
        """Yields the strongly connected components, by Kosaraju's algorithm."""
        unseen, finished = set(among), []
        stack = [(number, False) for number in among]
        while stack:
            number, is_finished = stack.pop()
            if is_finished:
                finished.append(number)
            elif number in unseen:
                unseen.remove(number)
                stack.append((number, True))
                stack.extend((target, False) for _, target in self.edges[number])
        left = set(among)
        for number in reversed(finished):
            if number in left:
                yield set(self.take_ancestors([number], left, lambda _: True))


def report(check: Callable[[str, str], object], scenarios: Iterable[str], mutations: Dict[str, str]) -> int:
    """The rule must hold in all scenarios, and each mutation must fail in its scenario. Returns the exit code."""
    def find(scenario: str, mutation: str) -> Optional[str]:
        try:
            check(scenario, mutation)
        except Violation as violation:
            return str(violation)
        return None

    failures = 0
    for scenario in scenarios:
        found = find(scenario, "")
        print(f"the rule, {scenario}: {found or 'holds'}")
        failures += found is not None
    for mutation, scenario in mutations.items():
        found = find(scenario, mutation)
        print(f"{mutation}: {found or 'NOT NOTICED'}")
        failures += found is None
    return 1 if failures else 0
