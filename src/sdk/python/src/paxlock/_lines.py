"""Decides which waiters get a connection. See "Connections" in docs/writing-a-client.md."""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Hashable

from ._loop import Task
from ._nodes import share_of_files


class Place:
    def __init__(self, line: Hashable, task: Task) -> None:
        self.line, self.task, self.is_admitted = line, task, False


class Lines:
    """Only `has_room` is thread-safe."""

    def __init__(self) -> None:
        self._admitted: Counter[Hashable] = Counter()
        self._queues: OrderedDict[Hashable, OrderedDict[Place, None]] = OrderedDict()
        self._total, self._most = 0, 2

    def has_room(self) -> bool:
        return not self._queues and self._total < self._most // 2

    def enter(self, place: Place, has_connection: bool) -> None:
        self._most = share_of_files(4, 128)
        if has_connection:
            return self._admit(place)
        self._queues.setdefault(place.line, OrderedDict())[place] = None
        self._fill()

    def leave(self, place: Place) -> None:
        line = place.line
        if place.is_admitted:
            self._total -= 1
            self._admitted[line] -= 1
            if not self._admitted[line]:
                del self._admitted[line]
        else:
            self._dequeue(place)
        self._fill()
        if line in self._queues and line not in self._admitted:
            self._first(line).task.wake()

    def poll_interval(self, place: Place) -> float | None:
        """Returns how often a waiter without a connection tries without waiting, or None if another goes first."""
        if place.line in self._admitted or self._first(place.line) is not place:
            return None
        return max(0.1, 0.002 * len(self._queues))

    def _fill(self) -> None:
        while self._queues and self._total < self._most:
            line = next((line for line in self._queues if line not in self._admitted), None)
            if line is None and self._total >= self._most // 2:
                return
            place = self._first(min(self._queues, key=self._admitted.__getitem__) if line is None else line)
            self._queues.move_to_end(place.line)
            self._dequeue(place)
            self._admit(place)
            place.task.wake()

    def _first(self, line: Hashable) -> Place:
        return next(iter(self._queues[line]))

    def _admit(self, place: Place) -> None:
        place.is_admitted = True
        self._admitted[place.line] += 1
        self._total += 1

    def _dequeue(self, place: Place) -> None:
        del self._queues[place.line][place]
        if not self._queues[place.line]:
            del self._queues[place.line]
