"""Shows owners the mails that were saved as files, while they try Veltrix on their own machine."""

from __future__ import annotations

import re
from typing import Final

from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import ConsolePages, PageGroup, Visitor, console_page
from veltrix.pages.console.organization.mail_templates import mail_response
from veltrix.ports.access import Scope
from veltrix.ports.notification.notices import EMAIL, Delivery, NoticeFilter
from veltrix.ports.notification.previews import MailPreview
from veltrix.ports.registration import NotificationPorts

_SAVED_MAILS_SHOWN: Final = 25  # the page size, small because each mail must be read and parsed

_SIGN_IN_LINK: Final = re.compile(r"/console/sign-in/|/a/[^/\s]+/tickets")
"""Matches the links that sign in a member or the owner of a mailbox. Mails with such a link are hidden,
because the link may give access to other organizations."""


class SavedMailPages(PageGroup):
    def __init__(self, console: ConsolePages, notification: NotificationPorts) -> None:
        super().__init__(console)
        self._notification = notification

    @console_page("GET", "/saved-mails", "savedMails", Scope.ADMIN)
    async def page(self, visitor: Visitor) -> HttpResponse:
        deliveries = await self._search(visitor)
        mails = [(delivery.notice, mail) for delivery in deliveries if (mail := await self._read(delivery))]
        has_more = len(deliveries) == _SAVED_MAILS_SHOWN
        return visitor.page(
            "saved_mails.html", mails=mails, before=deliveries[-1].place if has_more else None
        )

    @console_page("GET", "/saved-mails/{notice}", "savedMail", Scope.ADMIN)
    async def mail(self, visitor: Visitor) -> HttpResponse:
        for delivery in await self._search(visitor, visitor.request.params["notice"]):
            if mail := await self._read(delivery):
                return mail_response(mail.html)
        raise Problem("not_found")

    async def _search(self, visitor: Visitor, *ids: str) -> list[Delivery]:
        if not visitor.has_saved_mails or visitor.member.events:
            raise Problem("not_found")
        wanted = NoticeFilter(visitor.member.organizer, ids, channel=EMAIL)
        before = whole_number(visitor.query.get("before", ""))
        return await self._notification.deliveries.search(wanted, before, _SAVED_MAILS_SHOWN)

    async def _read(self, delivery: Delivery) -> MailPreview | None:
        """Return the saved mail; None if there is none, or if it contains a sign-in link."""
        read = self.console.settings.current.read_saved_mail
        content = await read(delivery.notice.id) if read else None
        mail = self._notification.previews.parse(content) if content else None
        return mail if mail and not _SIGN_IN_LINK.search(mail.text) else None
