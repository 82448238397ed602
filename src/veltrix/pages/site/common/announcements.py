"""The announcements at the top of guests' pages: a new time or place, cancelled slots and pinned messages."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.events.event import Change, Event
from veltrix.domain.languages import best_tag
from veltrix.domain.mail.announcements import ScheduleMove, schedule_moves
from veltrix.domain.orders.registration import ACTIVE, RegistrationStatus
from veltrix.domain.rules.events import has_passed
from veltrix.domain.slots.notes import note_for
from veltrix.domain.slots.schedule import closed_slots, party_schedule
from veltrix.features.messaging.message_schemas import message_drafts
from veltrix.features.messaging.pinned_messages import PinnedMessages
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.formatting.event_changes import change_text
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.slot_labels import slots_label
from veltrix.formats.texts import texts
from veltrix.foundation.web.links import Links
from veltrix.observability.logging import get_logger
from veltrix.pages.site.common.event_summary import event_venue
from veltrix.ports.errors import PortError
from veltrix.ports.notification.previews import Previews

_log = get_logger("registration")

_CHANGE_SHOWN_DAYS: Final = 14  # on the event's public page


class Announcement(NamedTuple):
    """An announcement at the top of a page."""

    headline: str
    body: str
    """The organizer's note about a change, or the HTML of a pinned message."""
    instead: str = ""
    """A text that names the previous time or place, or the cancelled slots."""
    map: str = ""
    """The map URL of the new venue, if the venue changed."""

    @property
    def is_folded(self) -> bool:
        """Whether to collapse the body, because a long message would push the tickets off the screen."""
        return len(self.body) > limits.CHANGE_NOTE_MAX_CHARS


def public_announcements(event: Event, fmt: Formatter) -> list[Announcement]:
    """Return recent changes for the public, without previous values or an invitation-only event's note."""
    since_ms = event.spec.schedule_time_ms(fmt.now_ms) - _CHANGE_SHOWN_DAYS * limits.DAY_MS
    recent = [change for change in event.changes if change.had_registrations and change.at_ms > since_ms]
    return [
        announcement._replace(instead="", body="" if event.spec.invited_only else announcement.body)
        for announcement in _announce_changes(recent, event, fmt)
    ]


def _announce_changes(
    changes: Sequence[Change], event: Event, fmt: Formatter, schedule_moves: Sequence[ScheduleMove] = ()
) -> list[Announcement]:
    if not changes or has_passed(event, fmt.now_ms):
        return []
    text = change_text(changes, event.spec, fmt.language, fmt, schedule_moves)
    map_url = event_venue(event.spec, fmt.language).map if text.has_new_place else ""
    return [Announcement(text.headline, text.note, text.instead, map_url)] if text.headline else []


def _announce_cancelled_slots(access: RegistrationAccess, fmt: Formatter) -> list[Announcement]:
    event, order = access.cached_event.event, access.registration
    closed = closed_slots(event.spec, order)
    items = order.with_addons(access.ticket_number) if access.ticket_number else order.places(with_ended=True)
    # An item with a cancellation fee, a transfer or a rebooking had left its slot before it was cancelled.
    affected_items = [
        item
        for item in items
        if item.slot in closed and not (item.kept_minor or item.passed_on or item.rebooked)
    ]
    if not affected_items or order.status is RegistrationStatus.EXPIRED:
        return []
    headline = texts(fmt.language, "mails")["shared"]["slot_cancelled"]
    label = slots_label(event.spec, (item.slot for item in affected_items if item.slot), fmt)
    return [Announcement(headline, note_for(event, affected_items), label)]


class HolderAnnouncements:
    """Loads the announcements for the pages of a registration or a ticket."""

    def __init__(self, links: Links, pins: PinnedMessages, previews: Previews) -> None:
        self._links = links
        self._pins = pins
        self._previews = previews

    async def load(
        self, access: RegistrationAccess, name: str, join_url: str, fmt: Formatter
    ) -> list[Announcement]:
        """The changes since the reader registered, and the messages pinned for the reader."""
        event = access.cached_event.event
        registration = access.registration
        changes = [change for change in event.changes if change.at_ms >= registration.decided_ms]
        announcements = _announce_cancelled_slots(access, fmt) if event.spec.programme else []
        if changes and registration.status in ACTIVE:
            schedule = party_schedule(
                event.spec, registration, [access.ticket_number] if access.ticket_number else ()
            )
            own_days = {entry.day for entry in schedule}
            own_changes = [change for change in changes if change.day is None or change.day in own_days]
            announcements += _announce_changes(
                own_changes, event, fmt, schedule_moves(event, schedule, changes[0].version)
            )
        try:
            messages = await self._pins.find(event, registration, access.ticket_number)
        except PortError as error:  # tickets must still open
            _log.warning("pinned_messages_not_read", event=event.id, error=str(error))
            return announcements
        for message in messages:
            drafts = {draft.locale: draft for draft in message_drafts(message.body.texts)}
            draft = drafts[best_tag((fmt.language, event.spec.title.default), drafts) or next(iter(drafts))]
            link = f"{self._links.base_url}/r/{access.link}"
            if rendered := self._previews.on_page(
                draft, event, registration, access.ticket_number, name, link, join_url
            ):
                headline, html = rendered
                announcements.append(Announcement(headline, Markup(html)))  # noqa: S704 - rendered Markdown
        return announcements
