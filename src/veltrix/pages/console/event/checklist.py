"""Builds the checklist of what a draft event needs before its sale opens, for `checklist.html`.

Each step summarizes one setting and links to the page that changes it. For example, a paid event without a
payment method gets a `to_do` step, whereas broken mail delivery is usually only a `warning`.

`visitor.member` is the signed-in team member. If `member.events` is not empty, the member is restricted to
those events, and gets no links to organizer-wide settings.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Literal

import msgspec
from markupsafe import Markup

from veltrix.domain.events.event import EventStatus
from veltrix.features.events.beacon_status import BeaconStatus
from veltrix.features.organizers.presentations import PresentationOut
from veltrix.formats.formatting.markdown import markdown_to_html
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.seat_counts import Seats
from veltrix.pages.console.common.event_sentences import EventSentences
from veltrix.pages.console.common.events import payment_account, text_of
from veltrix.pages.console.common.invoice_details import invoice_details, lacks_exemption_reason
from veltrix.pages.console.common.origins import with_origin
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.common.presentations import presentation_path
from veltrix.pages.console.common.provider_limits import refused_price_text
from veltrix.pages.console.common.sale_status import places_of, sale_of
from veltrix.pages.console.common.ticket_types import online_guests_cannot_pay
from veltrix.pages.kit.parts import Link
from veltrix.ports.access import Scope
from veltrix.ports.notification.accounts import MailState

SELLER_FIELDS: Final = ("name", "address", "imprint", "privacy", "terms")
"""The branding fields that identify the seller to buyers."""
_PAYMENT_ACCOUNT: Final = "/console/payment-account"

State = Literal["done", "to_do", "warning", "optional"]
"""The state of a step. Only `to_do` prevents opening the sale."""


@dataclass(frozen=True, slots=True)
class Step:
    title: str
    detail: str
    state: State
    link: Link | None


@dataclass(frozen=True, slots=True)
class Checklist:
    """The steps to complete before a sale opens."""

    event: EventOut
    steps: Sequence[Step]
    opens: str
    """The formatted start of the sale, if it is in the future."""
    is_test: bool
    """Whether the provider's test key is in use, so that tickets would be valid without real payment."""
    key: str
    """The Idempotency-Key of the form that opens the sale."""
    description: Markup
    """Shown in full, because a copy inherits dates and names that may be outdated."""

    @property
    def to_do(self) -> int:
        return sum(step.state == "to_do" for step in self.steps)

    @property
    def issues(self) -> list[Step]:
        return [step for step in self.steps if step.state != "done"]


async def checklist_of(visitor: Visitor, event: EventOut, *, for_series: bool = False) -> Checklist:
    """Return the event's checklist. With `for_series`, its links edit all occurrences of the series."""
    capacity = places_of(await visitor.api.read(Seats, f"/v1/events/{event.id}/seats")).capacity
    if for_series and event.series:
        event = msgspec.structs.replace(event, id=event.series)
    # Find out when the sale would start if the draft were opened now.
    sale = sale_of(msgspec.structs.replace(event, status=EventStatus.OPEN), visitor.fmt.now_ms)
    builder = _StepBuilder(visitor, event, sale.opens_ms or visitor.fmt.now_ms)
    opens = visitor.fmt.when(sale.opens_ms, event.time_zone) if sale.opens_ms else ""
    steps = [step async for step in builder.all(capacity)]
    description = markdown_to_html(text_of(event.description, visitor) if event.description else "")
    return Checklist(event, steps, opens, builder.is_test, visitor.new_key(), description)


async def _missing_seller_details(visitor: Visitor, event_id: str) -> list[str]:
    """Return the seller fields that neither the event's nor the organizer's branding fills in."""
    brandings = visitor.console.brandings
    organizer = visitor.member.organizer
    organizer_branding = await brandings.stored(organizer)
    event_branding = await brandings.stored(organizer, event_id)
    return [
        name
        for name in SELLER_FIELDS
        if not (getattr(event_branding, name) or getattr(organizer_branding, name))
    ]


class _StepBuilder:
    """Builds the steps of one event. `is_test` is known only after `all()` has been consumed."""

    def __init__(self, visitor: Visitor, event: EventOut, opens_ms: int) -> None:
        self._visitor = visitor
        self._opens_ms = opens_ms
        self._event = event
        self._sentences = EventSentences(visitor, event)
        self._words = visitor.text["checklist"]
        self._event_path = f"/console/events/{event.id}"
        self.is_test = False

    async def all(self, capacity: int) -> AsyncIterator[Step]:
        sentences = self._sentences
        seats = self._visitor.text["new_event"]["seat_count"].format(count=capacity)
        tickets = f"{sentences.tickets()} · {seats}"
        yield self._step("tickets", tickets, f"{self._event_path}/tickets", dialog=False)
        if draw := await self._draw():
            yield draw
        questions = [text_of(question.label, self._visitor) for question in self._event.form.questions]
        if questions:
            yield self._step(
                "questions", ", ".join(questions), f"{self._event_path}/settings/questions", dialog=False
            )
        for step in await self._presentation():
            yield step
        if sentences.is_paid:
            yield self._methods()
            if account := await self._account():
                yield account
            yield await self._vat()
            yield self._step(
                "refunds", sentences.refunds(), f"{self._event_path}/settings/refunds?from=overview"
            )
            yield await self._seller()
            if self._visitor.api.may(Scope.ADMIN) and not self._visitor.member.events:
                yield await self._invoices()
        if self._event.draw or not self._visitor.has_saved_mails:
            yield self._mail()

    def _step(
        self,
        name: str,
        detail: str,
        href: str,
        state: State = "done",
        action: str = "change",
        *,
        dialog: bool = True,
    ) -> Step:
        """Build a step. `name` and `action` are the text keys of its title and its link."""
        may_follow = href and self._visitor.api.may(Scope.WRITE)
        link = Link(self._words["actions"][action], href, dialog=dialog) if may_follow else None
        return Step(self._words["steps"][name], detail, state, link)

    async def _presentation(self) -> list[Step]:
        """Return a step for the link to join, the cards and the instructions, each only if it is set.

        The organizer should review them, because a copied event has the speakers and secrets of its original.
        """
        visitor, path = self._visitor, f"{self._event_path}/settings"
        presentation = await visitor.api.read(PresentationOut, presentation_path(self._event.id))
        names = ", ".join(card.name for section in presentation.sections for card in section.cards)
        texts = (presentation.instructions, *presentation.ticket_type_instructions.values())
        instructions = " · ".join(text_of(text, visitor) for text in texts if text)
        steps = (
            self._step("join_url", self._event.join_url or "", f"{path}/venue?from=overview"),
            self._step("cards", names, f"{path}/cards", dialog=False),
            self._step("instructions", instructions, f"{path}/texts/instructions"),
        )
        return [step for step in steps if step.detail]

    def _methods(self) -> Step:
        href = f"{self._event_path}/settings/methods?from=overview"
        if not (methods := self._sentences.payment_methods()):
            return self._step("methods", self._sentences.say("not_set"), href, "to_do", "choose")
        if online_guests_cannot_pay(self._event):
            return self._step("methods", self._words["no_door_online"], href, "warning")
        return self._step("methods", methods, href)

    async def _draw(self) -> Step | None:
        """Return the step for the event's draw, if it has one.

        A draw that closes before the sale opens blocks the sale, as nobody could enter.
        """
        draw, href = self._event.draw, f"{self._event_path}/settings/draw?from=overview"
        if draw is None:
            return None
        if datetime.fromisoformat(draw.closes_at).timestamp() * 1000 <= self._opens_ms:
            return self._step("draw", self._words["draw_too_early"], href, "to_do")
        # The beacon is a public source of randomness, which the server reads through relay URLs.
        if draw.beacon and not self._visitor.console.settings.current.has_beacon_relays:
            return self._step("draw", self._visitor.text["draw"]["no_relays"], href, "warning")
        beacon = await self._visitor.api.read(BeaconStatus, f"/v1/events/{self._event.id}/draw/beacon")
        if beacon.reachable is False:
            return self._step("draw", self._visitor.text["draw"]["no_answer"], href, "warning")
        detail = self._sentences.allocation()
        if self._sentences.is_paid:
            detail += " · " + self._words["winners_pay"].format(count=draw.payment_days)
        return self._step("draw", detail, href)

    async def _account(self) -> Step | None:
        """Return a step for a problem with online payments, if the member may see the account."""
        visitor = self._visitor
        payment = self._event.payment
        words = self._words
        if visitor.member.events or payment is None or payment.online is None:
            return None
        account = await payment_account(visitor, self._event)
        href = with_origin(_PAYMENT_ACCOUNT, self._event_path)
        if account is None:
            return self._step("account", words["no_account"], href, "to_do", "connect")
        is_simulated = account.provider == "practice"
        # The provider "practice" is the built-in simulation, whose orders are deleted afterwards. A real
        # provider's test key is riskier: it issues valid tickets without real payment.
        self.is_test = account.test and not is_simulated
        if price_warning := refused_price_text(visitor, self._event, account.provider):
            return self._step(
                "account", price_warning, f"{self._event_path}/tickets", "warning", dialog=False
            )
        if not account.test:
            return None
        detail = words["practice" if is_simulated else "test"]
        return self._step("account", detail, href, "warning", "go_live", dialog=is_simulated)

    async def _vat(self) -> Step:
        """Return the VAT step.

        Invoices without VAT must state a reason (`exempt`), but receipts need none.
        """
        href = f"{self._event_path}/vat"
        sentences = self._sentences
        invoice_settings = None if sentences.tax_rates_bp else await invoice_details(self._visitor)
        may_omit_vat = invoice_settings and (invoice_settings.exempt or invoice_settings.receipts)
        if sentences.tax_rates_bp or may_omit_vat:
            return self._step("vat", sentences.vat(), href)
        if lacks_exemption_reason(self._visitor, invoice_settings):
            return self._step("vat", self._words["no_reason"], href, "to_do", "add")
        return self._step("vat", sentences.vat(), href, "optional")

    async def _seller(self) -> Step:
        visitor = self._visitor
        href = (
            f"{self._event_path}/branding"
            if visitor.member.events
            else with_origin("/console/legal", self._event_path)
        )
        if missing := await _missing_seller_details(visitor, self._event.id):
            parts = ", ".join(self._words["seller"][name] for name in missing)
            return self._step("seller", self._words["missing"].format(parts=parts), href, "to_do", "add")
        branding = await visitor.console.brandings.find(visitor.member.organizer, self._event.id)
        return self._step("seller", branding.name, href)

    async def _invoices(self) -> Step:
        if await invoice_details(self._visitor):
            return self._step("invoices", "", "/console/invoices", dialog=False)
        return self._step(
            "invoices", "", with_origin("/console/invoices", self._event_path), "optional", "set_up"
        )

    def _mail(self) -> Step:
        visitor = self._visitor
        state = self._visitor.request.page.mail_state
        href = "" if visitor.member.events else "/console/mail-account"
        if state is MailState.WORKING:
            return self._step("mail", "", href, action="test", dialog=False)
        if self._event.draw:
            return self._step(
                "no_mail", self._words["draw_needs_mail"], href, "to_do", "set_up", dialog=False
            )
        detail = visitor.text["mail"]["consequence"][state.value]
        return self._step("no_mail", detail, href, "warning", "set_up", dialog=False)
