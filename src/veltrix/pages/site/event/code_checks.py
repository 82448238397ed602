"""Checks the access code that a visitor has entered in the checkout."""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain.codes import times_used
from veltrix.domain.money.pricing import (
    AppliedCode,
)
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal
from veltrix.foundation.commands.code_lookup import AccessCodeLookup
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.pages import (
    RERENDER_FIELD,
)
from veltrix.pages.site.event.reservations import (
    code_uses_of,
)
from veltrix.ports.queries import EventView
from veltrix.ports.system import Clock

CODE_MAX_CHARS: Final = 200


class AccessCodeCheck(NamedTuple):
    """The result of checking an access code, which unlocks or discounts tickets."""

    applied: AppliedCode | None = None
    """The code and its remaining uses, if it is usable."""
    fault: str = ""
    """The error code, if the access code is not usable."""
    blocks_form: bool = False
    """Whether the error blocks submitting the form."""
    is_new: bool = False
    """Whether the code was entered in this request."""


NO_CODE: Final = AccessCodeCheck()


class CodeChecks:
    def __init__(self, clock: Clock, event_cache: EventCache, code_lookup: AccessCodeLookup) -> None:
        self._clock = clock
        self._event_cache = event_cache
        self._code_lookup = code_lookup

    async def check(
        self,
        request: HttpRequest,
        view: EventView,
        values: dict[str, str],
        reservation: Registration | None = None,
    ) -> AccessCodeCheck:
        """Check the form's access code, first replacing `code` in `values` with any `new_code`.

        Wrong codes count towards the client's rate limit.
        """
        entered = values.pop("new_code", "").strip()
        if entered:
            values["code"] = entered
        text = values.get("code", "").strip()[:CODE_MAX_CHARS]
        check = await self._look_up(request, view, text, reservation)
        # `RERENDER_FIELD` is "code" if the visitor pressed the button beside the code field.
        return check._replace(is_new=bool(entered) or values.get(RERENDER_FIELD) == "code")

    async def _look_up(
        self, request: HttpRequest, view: EventView, text: str, reservation: Registration | None
    ) -> AccessCodeCheck:
        spec = view.event.spec
        if not text or not (spec.access_codes or spec.code_batches):
            return AccessCodeCheck()
        cached_event = await self._event_cache.find(view.event.id)
        try:
            code = self._code_lookup.find(request, cached_event, text)
        except Problem as problem:
            return AccessCodeCheck(fault=problem.code, blocks_form=True)
        # `code.valid` is the period in which the code can be used. An unknown code blocks the form, but a
        # known code outside its period does not.
        if code is None or (code.valid is not None and not code.valid.contains(self._clock.now_ms())):
            return AccessCodeCheck(fault=Refusal.ACCESS_CODE_INVALID.value, blocks_form=code is None)
        # Do not count the uses by the visitor's own reservation.
        used = times_used(view.code_uses, code.hash) - code_uses_of(reservation, code.hash)
        uses_left = None if code.uses is None else code.uses - max(0, used)
        if uses_left is not None and uses_left <= 0:
            # Do not block the form: it may be a resubmission of the one that used the code up.
            return AccessCodeCheck(fault=Refusal.ACCESS_CODE_USED_UP.value)
        return AccessCodeCheck(AppliedCode(code, uses_left))
