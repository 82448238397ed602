"""Finds the codes that people type, and limits how many wrong ones they may try."""

from __future__ import annotations

from veltrix.commands.event_cache import CachedEvent
from veltrix.commands.single_use_codes import find_code as find_single_use
from veltrix.domain.codes import find_code
from veltrix.domain.event import AccessCode
from veltrix.web.problems import Problem
from veltrix.web.rate_limits import RateLimits
from veltrix.web.requests import Call


def named_code(entry: CachedEvent, text: str) -> str:
    """The name of the event's code that somebody typed: its hash, or batch and number. For an unknown one it
    is the likeliest hash, which the decider refuses."""
    spec, hashes = entry.event.spec, entry.hashes.access_codes(text)
    for each in hashes:
        if spec.access_code(each) is not None:
            return each
    found = find_single_use(entry.hashes, spec.code_batches, text) if spec.code_batches else None
    return found or hashes[0]


class TypedCodes:
    """Finds typed codes. Wrong ones are counted for each event and client address.

    After too many, the codes that organizers chose have to wait too: otherwise guessing would go on.
    Single-use codes are too long to guess, so they never wait for the mistakes of others behind the address.
    """

    def __init__(self, guesses: RateLimits) -> None:
        self._guesses = guesses

    def find(self, call: Call, entry: CachedEvent, text: str) -> AccessCode | None:
        """The event's code that somebody typed, if it has it. Raises `Problem` too_many_codes."""
        name = named_code(entry, text)
        code = find_code(entry.event.spec, name)
        if code is not None and entry.event.spec.access_code(name) is None:
            return code
        event, address = entry.event.id, self._guesses.address(call.scope, call.headers)
        if code is not None:
            wait_s = self._guesses.wait_s(address, event)
        else:
            wait_s = self._guesses.take(address, event, once=name)
        if wait_s:
            raise Problem("too_many_codes").retry_after(wait_s)
        return code
