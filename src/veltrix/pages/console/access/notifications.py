"""Team members' subscriptions to mails about tasks, sales and orders, and the dialog that edits them."""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.tasks.announcer import Subscriber
from veltrix.foundation.records.suspensions import Suspensions
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.access.sign_in_mails import SignInMails
from veltrix.pages.console.common.api import key_of
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.sessions import Notifications, SignIns
from veltrix.ports.access import Scope
from veltrix.ports.members import Member, Role


@dataclass(frozen=True)
class Subscribers:
    """Finds the members who subscribed to any mails, and sends mails to them."""

    sign_ins: SignIns
    mails: SignInMails
    suspensions: Suspensions

    async def subscribers(self, organizer: str) -> list[Subscriber]:
        subscribers = []
        for member in await self.sign_ins.members.members(organizer):
            if await self.suspensions.has(organizer, member.id):
                continue
            preferences = self.sign_ins.notifications(member)
            wanted = preferences.tasks, preferences.summary, bool(preferences.orders)
            if member.address and member.role is not Role.DOOR and any(wanted):
                # The member's permissions as an API key, including the occurrences of their series.
                key = key_of(await self.sign_ins.with_occurrence_access(member))
                subscribers.append(Subscriber(member, key, preferences.language, *wanted))
        return subscribers

    async def send_mail(self, member: Member, mail: DirectMail, dedup_key: str) -> None:
        """Mail a member. `dedup_key` is the deduplication key."""
        await self.mails.send(member, mail, dedup_key)


class NotificationPages(PageGroup):
    @console_page("GET", "/account/notifications", "notifications", Scope.READ)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        return visitor.page("notifications.html", wanted=self.console.sign_ins.notifications(visitor.member))

    @console_form("/account/notifications", "saveNotifications", Scope.READ)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        sign_ins = self.console.sign_ins
        preferences = Notifications(
            bool(fields.get("tasks")),
            bool(fields.get("summary")),
            visitor.language,
            bool(fields.get("orders")),
        )
        # Reload the member: `visitor.member.events` also lists series occurrences, which must not be saved.
        if member := await sign_ins.members.member(visitor.member.id):
            await sign_ins.members.save(sign_ins.with_notifications(member, preferences))
        return visitor.redirect("/console/account", "saved")
