"""Builds the rows of an event's Settings tab and its Advanced page.

A row, such as "Waitlist: up to 20 people", describes a setting and links to the dialog or page that edits it.
This module decides which rows an event has. `EventSentences` words their values, and its `say` looks up a
translated text by key.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from textwrap import shorten
from typing import Final

from veltrix.domain import limits
from veltrix.domain.identifiers import SERIES
from veltrix.features.organizers.presentations import PresentationOut
from veltrix.formats.formatting.formats import postponed_text
from veltrix.formats.texts import language_names
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.event_days import schedule_of
from veltrix.pages.console.common.event_sentences import EventSentences
from veltrix.pages.console.common.events import languages_of
from veltrix.pages.console.common.invoice_details import invoice_details
from veltrix.pages.console.common.origins import with_origin
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.common.presentations import presentation_path
from veltrix.pages.kit.parts import Link
from veltrix.ports.presentation import TEXT_FIELDS

_EXCERPT_CHARS: Final = 60


@dataclass(frozen=True, slots=True)
class SummaryRow:
    """A summary row. `name` is the text key of its label."""

    name: str
    value: str
    href: str
    dialog: bool = True
    """Whether `href` opens as a dialog rather than as a page."""


class SettingsSummary:
    def __init__(self, visitor: Visitor, event: EventOut) -> None:
        self._visitor = visitor
        self._event = event
        self._sentences = EventSentences(visitor, event)
        self._event_path = f"/console/events/{event.id}"
        # The tab can also edit all occurrences of a recurring event at once, under the series' id. In
        # contrast, `event.series` is set on each single occurrence.
        self._is_whole_series = event.id.startswith(SERIES)

    async def sections(self) -> dict[str, list[SummaryRow]]:
        """Return the rows of the main page, by section."""
        sentences = self._sentences
        member = self._visitor.member
        branding = await self._visitor.console.brandings.find(member.organizer, self._event.id)
        sections = {
            "event": [
                *self._event_rows(has_picture=bool(branding.picture)),
                *await self._presentation_rows(),
            ],
            "sale": [
                self._dialog_row("period", sentences.sale_period()),
                SummaryRow(
                    "questions", sentences.questions(), f"{self._event_path}/settings/questions", dialog=False
                ),
                self._dialog_row("waitlist", sentences.waitlist()),
            ],
        }
        # Offer translations if any language other than the event's default is in use.
        languages = {*(self._event.languages or branding.languages), *self._event.title.values}
        if languages != {self._event.title.default}:
            sections["event"].append(self._translations_row())
        # Approval and invitations are offered neither with a draw nor for recurring events.
        if self._event.draw:
            sections["sale"].append(self._dialog_row("draw", sentences.allocation()))
        elif not (self._is_whole_series or self._event.series):
            sections["sale"].append(self._dialog_row("approval", sentences.approval()))
            audience = self._visitor.text["invitations"]["only" if self._event.invited_only else "everybody"]
            sections["sale"].append(self._dialog_row("invited", audience))
        if sentences.is_paid or sentences.payment_methods():
            sections["payment"] = await self._payment_rows()
        if not sentences.is_paid:
            sections["sale"].append(
                SummaryRow("cancelling", sentences.refunds(), f"{self._event_path}/settings/refunds")
            )
        return sections | {"mail": [await self._contact_row(branding.contact), *self._attendance_rows()]}

    def advanced(self) -> Iterator[SummaryRow]:
        event = self._event
        say = self._sentences.say
        names = language_names()
        yield self._dialog_row(
            "languages",
            ", ".join(names.get(tag, tag) for tag in event.languages or self._visitor.offered_languages),
        )
        yield SummaryRow("look", say("look"), f"{self._event_path}/branding")
        # A draw is switched on here. After that, its row is on the main page.
        if not (event.draw or self._is_whole_series or event.series):
            yield self._dialog_row("draw", self._sentences.allocation())
        yield self._dialog_row("passing", say("passing_on" if event.passing_on else "no_passing_on"))
        if payment := event.payment:
            if payment.online:
                yield self._dialog_row(
                    "holds", say("holds", time=self._sentences.duration(payment.online.minutes))
                )
            if payment.transfer:
                # `transfers_in_time` stops offering bank transfers when the money could no longer arrive in
                # time.
                min_days = limits.TRANSFER_TAKES_MS // limits.DAY_MS if event.transfers_in_time else 0
                days = max(payment.transfer.ends_days, min_days)
                until = self._sentences.until(days * 24) if days else say("until_end")
                yield self._dialog_row("transfer", say("transfers", until=until))
            yield self._dialog_row("cash", say("cash" if payment.cash_at_door else "no_cash"))
            yield self._dialog_row("unpaid", self._describe_unpaid_limit())
            yield self._dialog_row(
                "additions", say("separate_invoices" if event.separate_invoices else "one_invoice")
            )
        yield self._dialog_row("retention", self._describe_retention())

    def stop_links(self) -> list[Link]:
        """Return the links from the event's header menu that stop the sale or the event."""
        header = None if self._is_whole_series else self._visitor.navigation.header(self._event)
        return [link for link in header.menu if link.danger or link.action == "close"] if header else []

    def _translations_row(self) -> SummaryRow:
        # The first language is the original.
        names = (language_names().get(tag, tag) for tag in languages_of(self._visitor, self._event)[1:])
        return SummaryRow(
            "translations", ", ".join(names), f"{self._event_path}/settings/translations", dialog=False
        )

    def _dialog_row(self, name: str, value: str) -> SummaryRow:
        return SummaryRow(name, value, f"{self._event_path}/settings/{name}")

    def _event_rows(self, *, has_picture: bool) -> Iterator[SummaryRow]:
        event = self._event
        sentences = self._sentences
        fmt = self._visitor.fmt
        title = sentences.translated(event.title)
        yield self._dialog_row(
            "details", title if event.description else sentences.say("no_description", title=title)
        )
        days = fmt.days(event.start, event.end, event.time_zone)
        hours = fmt.hours(event.start_time, event.end_time, event.time_zone)
        if event.postponed_at:
            yield self._dialog_row("time", postponed_text(fmt.language))
        # An event with several days has a page for them instead of the time dialog.
        elif schedule := schedule_of(event, fmt):
            yield SummaryRow("time", schedule.summary, f"{self._event_path}/days", dialog=False)
        else:
            yield self._dialog_row("time", hours if self._is_whole_series else f"{days}, {hours}")
        places = [sentences.translated(event.venue) if event.venue else "", event.join_url or ""]
        yield self._dialog_row("venue", " · ".join(filter(None, places)) or sentences.say("not_set"))
        yield SummaryRow(
            "picture",
            sentences.say("own_picture" if has_picture else "pattern"),
            f"{self._event_path}/picture",
        )
        # Items with bookable time slots have their own page.
        count = sum(not item.slots for item in event.programme)
        items = sentences.say("programme" if count else "programme_zero", count=count)
        yield SummaryRow("programme", items, f"{self._event_path}/programme", dialog=False)

    async def _presentation_rows(self) -> list[SummaryRow]:
        sentences, path = self._sentences, f"{self._event_path}/settings"
        presentation = await self._visitor.api.read(PresentationOut, presentation_path(self._event.id))
        titles = ", ".join(sentences.translated(section.title) for section in presentation.sections)
        rows = [SummaryRow("cards", titles or sentences.say("not_set"), f"{path}/cards", dialog=False)]
        texts = {name: getattr(presentation, name) for name in TEXT_FIELDS}
        texts["instructions"] = texts["instructions"] or next(
            iter(presentation.ticket_type_instructions.values()), None
        )
        for name, text in texts.items():
            excerpt = shorten(sentences.translated(text), _EXCERPT_CHARS, placeholder=" …") if text else ""
            rows.append(SummaryRow(name, excerpt or sentences.say("not_set"), f"{path}/texts/{name}"))
        return rows

    async def _payment_rows(self) -> list[SummaryRow]:
        sentences = self._sentences
        rows = [self._dialog_row("methods", sentences.payment_methods() or sentences.say("not_set"))]
        if not sentences.is_paid:
            return rows
        rows.append(self._dialog_row("refunds", sentences.refunds()))
        if self._event.days:
            rows.append(
                self._dialog_row(
                    "prorated", sentences.say("prorated" if self._event.prorated else "not_prorated")
                )
            )
        rows.append(SummaryRow("vat", sentences.vat(), f"{self._event_path}/vat?from=settings"))
        # Members who are restricted to certain events cannot read the invoice settings.
        if not self._visitor.member.events:
            details = await invoice_details(self._visitor)
            issuer_name = details.name if details else ""
            issuer_text = (
                sentences.say("invoices", name=issuer_name) if issuer_name else sentences.say("not_set")
            )
            href = (
                "/console/invoices"
                if issuer_name
                else with_origin("/console/invoices", f"{self._event_path}/settings")
            )
            rows.append(SummaryRow("invoices", issuer_text, href, dialog=not issuer_name))
        return rows

    async def _contact_row(self, email: str) -> SummaryRow:
        """Return the contact row, which links to the organizer's contact unless the event overrides it."""
        member = self._visitor.member
        say = self._sentences.say
        event_branding = await self._visitor.console.brandings.stored(member.organizer, self._event.id)
        organizer_href = with_origin("/console/legal/contact", f"{self._event_path}/settings")
        href = f"{self._event_path}/branding" if event_branding.contact or member.events else organizer_href
        return SummaryRow("contact", say("contact", email=email) if email else say("not_set"), href)

    def _attendance_rows(self) -> Iterator[SummaryRow]:
        yield self._dialog_row("reminders", self._sentences.reminders())
        if not self._is_whole_series:
            yield SummaryRow("check_in", self._sentences.check_in(), f"{self._event_path}/door", dialog=False)

    def _describe_unpaid_limit(self) -> str:
        limit = self._event.unpaid_limit
        say = self._sentences.say
        if not limit:
            return say("no_unpaid_limit")
        # The limit of unpaid tickets per e-mail address always allows one full order.
        tickets_per_address = max(limit.mailbox_tickets, self._event.tickets_per_registration)
        return say("unpaid_limit", seats=tickets_per_address, percent=limit.network_percent)

    def _describe_retention(self) -> str:
        event = self._event
        if event.answers_kept_days is None or event.postponed_at:
            return self._sentences.say("answers_kept")
        # An undated event that is not postponed is cancelled, and the cancellation was its last change.
        end = event.changed_at if event.undated else event.end_time
        day = (datetime.fromisoformat(end) + timedelta(days=event.answers_kept_days)).date()
        return self._sentences.say("answers_deleted", day=self._visitor.fmt.day(day, event.time_zone))
