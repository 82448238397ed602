"""Lists the current tickets that an e-mail address has with one organizer, and lets its owner lift the mail
limit.

The limit caps the order mails sent to one mailbox. Above it, the mailbox gets one combined mail that links to
this page. The token in that link (`proof`) shows that the visitor owns the mailbox.
"""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from veltrix.domain import limits
from veltrix.domain.money.unpaid import needs_mail_code
from veltrix.features.messaging.combined_mails import CombinedMails, MailboxProof
from veltrix.formats.formatting.email_addresses import mailbox_of, stored_email_forms
from veltrix.formats.formatting.formats import abandoned_text, format_local_datetime
from veltrix.foundation.records.withheld_mails import WithheldMailStore
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import PUBLIC, Operation, html_page
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.tickets.ticket_finder import TicketFinder, TicketMatch
from veltrix.ports.registration import Ports


class MailboxRegistration(msgspec.Struct):
    """A registration, or a guest's ticket in somebody else's."""

    title: str
    starts_at: str
    name: str
    url: str
    needs_mail_code: bool
    undated: bool


class MailboxTickets(msgspec.Struct):
    """The current registrations of a mailbox with one organizer."""

    registrations: list[MailboxRegistration]
    limit_lifted: bool


@dataclass(frozen=True, slots=True)
class MailboxTicketsOperations:
    ports: Ports
    links: Links
    pages: Pages
    mails: CombinedMails
    withheld: WithheldMailStore
    finder: TicketFinder

    @html_page("GET", "/a/{proof}/tickets", "mailboxTicketsPage", Audience.ADDRESSEE, "tickets_link_over")
    async def page(self, request: HttpRequest) -> HttpResponse:
        token = request.params["proof"]
        proof = self.mails.verify(token)
        await self.pages.load_branding(request, proof.organizer)
        language = self.pages.language(request)
        tickets = await self._tickets(proof, language)
        return self.pages.page(
            request,
            "mailbox_tickets.html",
            rows=[(row, _start_text(row, language)) for row in tickets.registrations],
            is_lifted=tickets.limit_lifted,
            days=limits.COMBINED_MAIL_DAYS,
            path=f"/a/{token}/tickets?lang={language}",
        )

    @html_page("POST", "/a/{proof}/tickets", "mailLimitForm", Audience.ADDRESSEE, "tickets_link_over")
    async def lift_from_page(self, request: HttpRequest) -> HttpResponse:
        await self._lift_limit(request.params["proof"])
        return self.pages.redirect(request, f"/a/{request.params['proof']}/tickets", "#limit")

    @Operation(
        "GET",
        "/v1/addresses/{proof}/tickets",
        "getMailboxTickets",
        "Get the tickets of a mailbox",
        PUBLIC,
        "Needs the last part of the link in a combined mail, which a mailbox gets after many orders.",
        open_to=Audience.ADDRESSEE,
        returns="The current registrations with the organizer who sent the mail",
        problems=("tickets_link_over",),
    )
    async def read(self, request: HttpRequest, proof: str) -> MailboxTickets:
        return await self._tickets(self.mails.verify(proof), request.language)

    @Operation(
        "DELETE",
        "/v1/addresses/{proof}/mail-limit",
        "liftMailLimit",
        "Lift the mail limit of a mailbox",
        PUBLIC,
        f"For {limits.COMBINED_MAIL_DAYS} days, each order with this organizer gets its own mails.",
        open_to=Audience.ADDRESSEE,
        problems=("tickets_link_over",),
    )
    async def lift(self, proof: str) -> None:
        await self._lift_limit(proof)

    async def _lift_limit(self, token: str) -> None:
        proof = self.mails.verify(token)
        await self.withheld.lift(proof.organizer, proof.email, self.ports.clock.now_ms())

    async def _tickets(self, proof: MailboxProof, language: str) -> MailboxTickets:
        organizer, email, _ = proof
        # The (event id, address hash) pairs of the orders whose mails were withheld.
        withheld_recipients = await self.withheld.combined(organizer, email)
        matches = await self.finder.find(
            organizer, [mailbox_of(email), *stored_email_forms(email)], withheld_recipients
        )
        matches.sort(key=lambda match: (match.event.spec.planned_start_ms(), match.registration.arrival))
        return MailboxTickets(
            [await self._row(match, language) for match in matches],
            await self.withheld.is_lifted(organizer, email, self.ports.clock.now_ms()),
        )

    async def _row(self, match: TicketMatch, language: str) -> MailboxRegistration:
        """Build a list row.

        Mailbox ownership is proven, so a contact's link includes the withheld confirmation code.
        """
        registration = match.registration
        spec = match.event.spec
        signer = self.links.signer
        url = self.links.page(match.link)
        name = ""
        needs_code = False
        is_contact = match.link == signer.link(registration.id, registration.holder)
        if is_contact:
            (contact,) = await decrypt_payloads(self.ports.vault, registration.event, [registration.payload])
            name = contact.name if contact else ""
            needs_code = needs_mail_code(registration)
        if needs_code:
            url += f"?code={signer.mail_code(registration.id, registration.holder, registration.person)}"
        return MailboxRegistration(
            spec.title.best(language), spec.planned_start, name, url, needs_code, undated=not spec.has_date()
        )


def _start_text(row: MailboxRegistration, language: str) -> str:
    # A postponed (`undated`) event shows its former start, labelled as no longer valid.
    start = format_local_datetime(row.starts_at, language)
    return abandoned_text(start, language) if row.undated else start
