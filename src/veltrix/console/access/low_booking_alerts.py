"""Mails an organizer's owners and managers when too few people have booked a date of a series."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.commands.core import Core
from veltrix.console.access.sign_in_mails import SignInMails
from veltrix.console.common.sessions import SignIns
from veltrix.domain.event import Text
from veltrix.formatting.formats import day_and_time, language_of
from veltrix.ports.members import Role
from veltrix.ports.queries import EventView


class SeriesWarnings:
    """Writes these mails. `warn` may be repeated: nobody gets the same warning twice."""

    def __init__(self, core: Core, sign_ins: SignIns, mails: SignInMails) -> None:
        self._core = core
        self._sign_ins = sign_ins
        self._mails = mails

    async def warn(self, organizer: str, series: str, title: Text, dates: Sequence[EventView]) -> None:
        """Warn everybody who can decide whether these dates take place."""
        language = language_of(title.default)
        url = f"{self._core.settings.base_url}/console/series/{series}"
        days = ", ".join(day_and_time(each.event.spec.starts_local, language) for each in dates)
        once = f"few {series} {' '.join(each.event.id for each in dates)}"
        for member in await self._sign_ins.members.members(organizer):
            if member.role in (Role.OWNER, Role.MANAGER) and (not member.events or series in member.events):
                values = {"title": title.best(language), "days": days}
                await self._mails.tell(member, "few_booked", url, language, values, once)
