"""Fair, renewed, exclusive locks with fencing tokens, for the Paxlock lock server."""

from ._client import Paxlock
from ._errors import LockLost, NotAcquired, Unavailable
from ._lock import Lock

__all__ = ["Lock", "LockLost", "NotAcquired", "Paxlock", "Unavailable"]
