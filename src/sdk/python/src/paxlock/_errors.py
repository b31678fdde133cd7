"""The errors that the client raises or retries."""

from __future__ import annotations

import re

import redis
from redis import exceptions

_NODE_FAILURE = re.compile(r"(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF) ")
_REPEATABLE = re.compile(r"STALE |QUOTA .* come back in")
BAD_CERTIFICATE = re.compile(r"\[SSL: \w*(CERTIFICATE|UNKNOWN_CA)")


class NotAcquired(Exception):
    """The lock did not become free in time."""


class Cancelled(Exception):
    """`Lock.cancel` has ended the wait."""


class Deadlock(Exception):
    """The owner would wait for ever. Release its locks, and try again."""


class LockLost(Exception):
    """Another process may hold the lock."""


class Unavailable(Exception):
    """No node could serve the request in time."""


class Closed(Exception):
    """The client is closed."""

    def __str__(self) -> str:
        return "the client is closed"


def is_node_failure(error: BaseException | None) -> bool:
    if isinstance(error, (redis.ConnectionError, redis.TimeoutError)):
        return not isinstance(error, redis.AuthenticationError)
    # redis-py removes the code from the message of the errors that it knows.
    known = isinstance(error, (exceptions.TryAgainError, exceptions.ClusterDownError))
    return known or _NODE_FAILURE.match(str(error)) is not None


def is_temporary(error: BaseException | None) -> bool:
    return error is not None and (is_node_failure(error) or _REPEATABLE.match(str(error)) is not None)
