"""Looks up the access codes that registrants enter, and throttles wrong guesses.

An access code unlocks ticket types or gives a discount. It is either chosen by the organizer or generated for
a single use.
"""

from __future__ import annotations

from veltrix.domain.codes import find_code
from veltrix.domain.events.event import AccessCode
from veltrix.formats.formatting.codes import bare_codes, loose_spellings
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.single_use_codes import find_code as find_single_use
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest


def resolve_code_name(cached_event: CachedEvent, text: str) -> str:
    """Return the name by which commands refer to a code: its hash, or `BATCH/NUMBER` for a single-use code.

    Several spellings of the text are tried. If none matches, return the hash of the likeliest spelling; a
    command with that hash will be refused.
    """
    spec = cached_event.event.spec
    hashes = cached_event.hashes.access_codes(text)
    for code_hash in hashes:
        if spec.access_code(code_hash) is not None:
            return code_hash
    if spec.code_batches:
        for code in bare_codes(text):
            if single_use_name := find_single_use(cached_event.hashes, spec.code_batches, code):
                return single_use_name
    if spec.access_codes:
        event_code_hashes = {code.hash for code in spec.access_codes}
        for spelling in dict.fromkeys(loose_spellings(text)):
            code_hash = cached_event.hashes.access_code(spelling)
            if code_hash in event_code_hashes:
                return code_hash
    return hashes[0]


class AccessCodeLookup:
    """Looks up entered codes, and counts wrong guesses for each event and client address.

    After too many, even correct organizer-chosen codes are throttled; otherwise guessing could continue.
    Single-use codes are too long to guess, so the mistakes of others at the same address never block them.
    """

    def __init__(self, guesses: RateLimiter) -> None:
        self._guesses = guesses

    def find(self, request: HttpRequest, cached_event: CachedEvent, text: str) -> AccessCode | None:
        """Return the event's access code for this text, or None. Raises `Problem` too_many_codes."""
        name = resolve_code_name(cached_event, text)
        code = find_code(cached_event.event.spec, name)
        # A valid code that is not among the organizer-chosen codes is a single-use code.
        if code is not None and cached_event.event.spec.access_code(name) is None:
            return code
        event = cached_event.event.id
        address = self._guesses.address(request.scope, request.headers)
        if code is not None:
            wait_s = self._guesses.wait_s(address, event)
        else:
            # Count the wrong guess. Repeating the same wrong code counts only once.
            wait_s = self._guesses.take(address, event, dedup_key=name)
        if wait_s:
            raise Problem("too_many_codes").retry_after(wait_s)
        return code
