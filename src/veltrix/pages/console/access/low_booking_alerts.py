"""Mails an organizer's owners and managers when too few people have booked a date (one occurrence) of an
event series.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from veltrix.domain.events.event import Text
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import CONSOLE_LANGUAGES
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.pages.console.access.sign_in_mails import SignInMails
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.members import Role
from veltrix.ports.queries import EventView
from veltrix.ports.system import Clock


@dataclass(frozen=True)
class LowBookingsMail(DirectMail):
    """A warning about occurrences with too few bookings; `days` holds their start times."""

    kind = NoticeKind.LOW_BOOKINGS
    title: str
    days: Sequence[str]
    url: str


class SeriesWarnings:
    """Sends low-booking warnings, each at most once per member."""

    def __init__(self, clock: Clock, settings: LiveSettings, sign_ins: SignIns, mails: SignInMails) -> None:
        self._clock = clock
        self._settings = settings
        self._sign_ins = sign_ins
        self._mails = mails

    async def warn(self, organizer: str, series: str, title: Text, dates: Sequence[EventView]) -> None:
        """Warn everybody who can decide whether these dates take place."""
        language = language_of(title.default, among=CONSOLE_LANGUAGES)
        url = f"{self._settings.current.base_url}/console/series/{series}"
        fmt = Formatter(language, self._clock.now_ms(), read_later=True)
        days = [fmt.when(view.event.spec.starts_ms(), view.event.spec.time_zone) for view in dates]
        mail = LowBookingsMail(language, title.best(language), days, url)
        deduplication_key = f"few {series} {' '.join(view.event.id for view in dates)}"
        for member in await self._sign_ins.members.members(organizer):
            # An empty `member.events` means access to all events and series.
            if member.role in (Role.OWNER, Role.MANAGER) and (not member.events or series in member.events):
                await self._mails.send(member, mail, deduplication_key)
