"""The donation twin: the second installation has a donation in each order, and people who only donate.

Both events offer the donation, and ask questions. The lines that name a donation or a donor are removed from
all outputs, so that the other lines stay aligned. Fees and VAT must be equal. Other amounts count modulo
half a donation, which is the smallest part that refund terms keep, so the tickets' money counts to the cent.
"""

from __future__ import annotations

import email.policy
import json
import re
from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from itertools import chain
from typing import Any

import httpx
import lxml.html

from tests.support.money_stories import (
    admission_steps,
    gala_steps,
    money_steps,
    provider_steps,
    ticket_steps,
    venue_steps,
)
from tests.support.money_stories.player import REFUND_PERCENT, Actor, Player, Setup
from tests.support.money_stories.snapshot import Json, Registration
from tests.support.money_stories.steps import Action, Chooser
from tests.support.money_stories.transport import Response, Transport
from tests.support.money_stories.world import Person
from tests.support.released.stored import ExpectedChange
from tests.support.twins.comparison import MISSING
from tests.support.twins.installation import Installation
from tests.support.twins.outputs import MAIL, Output, Outputs, subject_of
from veltrix.formats.texts import texts
from veltrix.ports.notification.channel import Mail

_STEPS = (
    *(ticket_steps.order, ticket_steps.add_meal, ticket_steps.add_ticket, ticket_steps.rebook),
    *(ticket_steps.change_address, ticket_steps.correct_address, gala_steps.pay_in_full, gala_steps.check_in),
    *(money_steps.pay_online, money_steps.wait, admission_steps.answer_application),
    *(admission_steps.await_draw, admission_steps.add_capacity, admission_steps.release_overdue),
    *(venue_steps.change_seat, venue_steps.change_entry_time, venue_steps.book_tour),
    *(venue_steps.order_with_limited_code, ticket_steps.change_ticket, money_steps.decide),
    *(money_steps.refund_percent, money_steps.end_month, ticket_steps.cancel_event),
    *(provider_steps.dispute, provider_steps.end_dispute),
)
"""The other steps choose by amounts, or can turn a guest's order into a donor's."""
_HALF_DONATION_MINOR = 1201  # a prime, unlike any ticket's price
_PRICE = {"amount_minor": 2 * _HALF_DONATION_MINOR}
_QUESTIONS = [
    {"key": "diet", "label": "Diet", "kind": "choice", "choices": {"vegan": "Vegan"}, "scope": "seat"},
    {"key": "phone", "label": "Emergency phone", "kind": "text"},
]
_INVITED = "invited@example.org"
_SALE_IS_OVER = ("event_cancelled", "event_ended", "window_over", "not_open")
_SUBJECT = "The door code"
_DONATION = re.compile(r"\bgift\b|donation|donor|/r/\w+/cancel\b", re.IGNORECASE)
"""The link to the dialog for returns may be there only for a donation. `_return_dialog` reads the dialog."""
_LINES = "//li | //tr | //option | //label | //p | //a | //input | //button"
_AMOUNT = re.compile(r"[€−-]+[\d,.]*\d\.\d\d|[−-]?(€|EUR)[\d,.]*\d|\b\d+\.\d\d\b")
_IN_A_LIST = re.compile(r"\b(1\s×\s)?gift[,;· ]+(?=\d+\s×|std|kid|vip|family)")
_FRAME = re.compile(r"AMOUNT\(0\)|<(td|path) .*")
"""What remains of a removed line in a mail, and the drawings of ticket codes."""
_SUMMARY_ENTRY = re.compile(r"\d (more tickets?|tickets? fewer)")
_ENTRY_WITHOUT_TICKETS = re.compile(r"(?m)^(?:.*\n|<p .*>)0 more tickets · (−?€[\d,]+\.\d\d).*\n")
"""An event in a daily summary, as text or as HTML, whose sales have changed although its tickets have not."""
_SALES_OF_ENTRY = re.compile(r" · (−?€[\d,]+\.\d\d)(?= · )")
"""An entry names the change in sales unless that is zero, as for a used ticket of a cancelled event."""
_COUNT_OF_ROWS = re.compile(r"Everybody · \d+ found")
_TICKET_NUMBER = re.compile(
    r"(seat[=-]|add=|(?:seat|add|s\d+\.key) value=|ticket[s/-]+|(?:with|spot|came)\."
    r"|/cancel|UID:\w+-)\d+"
    r"|(T1)\w{3}(?: \w{5}){4}|(name=(?:key|present|seen\w*) value=).*|\b\d+(?=\.(?:name|email|answer))"
)
_AMOUNT_FIELD = re.compile(
    r"(?!fee_|tax_).*_minor|total|paid|due|Price in total|Paid|Still owed|Sales|Due|To refund"
    r"|Received.*|Reserved|Paid for reservations|In dispute"
)
_TICKET_NUMBER_FIELDS = ("number", "seat", "addon_to", "part_of", "group")
"""A donation has a ticket number, so the numbers of later tickets are ids that differ."""


async def cancel(player: Player, choose: Chooser):
    """End an item while a ticket stays, or let the buyer cancel the order with its donation."""
    actors = (*player.holder_actors(), *player.organizer_actors())
    actor = choose(actor for actor in actors if actor.registration.tickets)
    order = actor.registration
    tickets = [ticket for ticket in order.tickets if "part_of" not in ticket]
    items = tickets[1:] + [item for item in order.active_items if "addon_to" in item]
    options = {item["category"]: {"seat": item["number"]} for item in items}
    name = choose([*options, "order"] if actor.person else options)
    player.narrate(f"{actor} cancels the {name}.")
    await player.attempt(actor.person, f"{actor.path}/cancel", options.get(name, {}))


async def transfer(player: Player, choose: Chooser):
    """Pass on one of several tickets, or an order that changes its contact in spite of a donation."""
    actors = (*player.holder_actors(), *player.organizer_actors())
    actor = choose(actor for actor in actors if actor.registration.tickets[1:])
    order = actor.registration
    has_guests = any(ticket["attendee"] for ticket in order.tickets)
    changes_contact = has_guests or order.data["status"] == "waitlisted"
    kind = choose(["one seat", "an offer", *["all tickets"] * changes_contact])
    # Lists show people in the order of their first item, which may be the donation.
    ticket = None if kind == "all tickets" else choose(order.tickets[1:], lambda ticket: ticket["category"])
    return await ticket_steps.pass_on(player, choose, actor, kind, ticket)


async def decide(player: Player, choose: Chooser):
    """Keep no money if the terms refund the tickets in full, which would leave only the donation."""
    return await money_steps.decide(player, choose, may_keep=REFUND_PERCENT[player.setup.terms] < 100)


def _only_for(is_eligible: Callable[[Registration], bool], action: Action) -> Action:
    """Return the step, restricted to eligible orders."""

    @wraps(action)
    async def restricted(player: Player, choose: Chooser):
        def choose_eligible(options, *label):
            return choose(
                (o for o in options if not isinstance(o, Actor) or is_eligible(o.registration)), *label
            )

        choose_eligible.one_in = choose.one_in
        return await action(player, choose_eligible)

    return restricted


def _has_only(source: str) -> Callable[[Registration], bool]:
    return lambda order: all(
        line["source"] == source for line in order.data.get("payment", {}).get("money", ())
    )


_RESTRICTED_STEPS = {
    money_steps.decide: decide,
    # A donation stays at a cancelled date, and turns that order into a donor's.
    ticket_steps.rebook: _only_for(lambda order: not order.event.cancelled, ticket_steps.rebook),
    # A donation enlarges one payment, and so changes how a refund is divided between payment methods.
    gala_steps.pay_in_full: _only_for(_has_only("at_door"), gala_steps.pay_in_full),
    money_steps.pay_online: _only_for(_has_only("provider"), money_steps.pay_online),
}


class _Guests(Player):
    """Orders the story's tickets, without its donations."""

    donations: tuple[Json, ...] = ()

    def __init__(self, transport: Transport, setup: Setup, seed: int) -> None:
        kind = "series" if setup.kind == "pass" else setup.kind  # the sale of passes takes no donations
        super().__init__(transport, replace(setup, kind=kind, is_gala=True), seed)

    async def request(self, person: Person | None, method: str, path: str, body: Any = None) -> Response:
        if method == "POST" and path == "/v1/events":
            kinds = [
                kind | {"price": _PRICE} if kind["key"] == "gift" else kind for kind in body["categories"]
            ]
            body = body | {"form": {"questions": _QUESTIONS}, "categories": kinds}
        elif method == "POST" and path == "/v1/bookings":
            body = body | {"dates": [self._order(date) for date in body["dates"]]}
        elif method == "POST" and path.endswith("/registrations"):
            body = self._order(body)
        return await super().request(person, method, path, body)

    def _order(self, order: Json) -> Json:
        tickets = [ticket for ticket in order["seats"] if ticket["category"] != "gift"]
        first, *others = tickets or [{"category": "std"} | self.entry_time(min)]
        return order | {"seats": [*self.donations, first | {"answers": {"diet": "vegan"}}, *others]}


class _DonatingGuests(_Guests):
    donations = ({"category": "gift"},)


class _FilteredOutput(Output):
    def content(self, mask: Callable[[str], str] = str) -> dict[str, Any]:
        content = super().content(mask)
        if "sales-report-workbook" in self.label:
            # Some columns appear only if they are not zero, which a donation alone can cause.
            for row in chain.from_iterable(content["body"].values()):
                for name, cell in list(row.items()):
                    if _DONATION.search(name) or _masked(cell, name) in (name, "AMOUNT(0)"):
                        del row[name]
        if self.label.startswith("end: GET /v1/people?") and "items" in content["body"]:
            # An event's people follow their orders' last changes, and a donation may need one more.
            content["body"]["items"].sort(key=lambda person: person["name"])
        return _masked(_without_lines(content, _DONATION))


class _FilteredOutputs(Outputs):
    hidden = _DONATION
    """Matches what names a donation, a donor or a donor's order."""

    def append(self, output: Output) -> None:
        is_for_donor = output.media_type == MAIL and b"Donor" in output.body
        if not (is_for_donor or self.hidden.search(output.label)) or _SUBJECT in output.label:
            super().append(_FilteredOutput(_masked(output.label), *output[1:]))

    def hide(self, pattern: str) -> None:
        self.hidden = re.compile(f"{self.hidden.pattern}|{pattern}", re.IGNORECASE)

    def add_mail(self, mail: Mail) -> None:
        """Leave out a daily summary's events in which only donations changed, and a summary of only those."""
        if subject_of(mail).startswith("Daily summary"):
            summary = email.message_from_bytes(mail.content, policy=email.policy.default)
            text, page = summary.get_body(("plain",)), summary.get_body(("html",))
            complete_text = text.get_content()
            for part in (text, page):
                content = _ENTRY_WITHOUT_TICKETS.sub(_unless_donations, part.get_content())
                content = _SALES_OF_ENTRY.sub(_unless_donations, content)
                part.set_content(content, subtype=part.get_content_subtype())
            if _SUMMARY_ENTRY.search(complete_text) and not _SUMMARY_ENTRY.search(text.get_content()):
                self.hide(mail.notice)
                return
            mail = replace(mail, content=summary.as_bytes())
        super().add_mail(mail)

    async def add_response(self, response: httpx.Response) -> None:
        """At the end, also hide the lines from the crawler, so that it follows the same links."""
        body, media_type = await response.aread(), response.headers.get("content-type", "")
        response.extensions["unfiltered"] = body
        if body and media_type.startswith("text/html"):
            # The console labels a ticket with its number, and the buyer's pages with its position.
            page = re.sub(rb"Ticket \d+", b"Ticket N", body) if "/console/" in response.url.path else body
            response._content = _without_elements(page, self.hidden)
        elif body and media_type.startswith("application/json"):
            response._content = json.dumps(_without_lines(json.loads(body), self.hidden)).encode()
        await super().add_response(response)
        if self.stage != "end":
            response._content = body


def _unless_donations(entry: re.Match[str]) -> str:
    return "" if _remainder(entry[1]) == "AMOUNT(0)" else entry[0]


def _without_elements(page: bytes, hidden: re.Pattern[str]) -> bytes:
    document = lxml.html.document_fromstring(_IN_A_LIST.sub("", page.decode()))
    for line in document.xpath(_LINES):
        if hidden.search(lxml.html.tostring(line, encoding="unicode", with_tail=False)):
            line.drop_tree()
    return lxml.html.tostring(document, encoding="utf-8")


def _without_lines(value: Any, hidden: re.Pattern[str]) -> Any:
    """Remove the innermost list items that match."""
    if isinstance(value, dict):
        return {name: _without_lines(inner, hidden) for name, inner in value.items() if name != "gift"}
    if isinstance(value, list):
        items = (_without_lines(item, hidden) for item in value)
        return [item for item in items if not hidden.search(repr(item))]
    return _IN_A_LIST.sub("", value) if isinstance(value, str) else value


def _return_dialog(page: bytes) -> Json:
    """Return the dialog's title, and each distinct refund and consequence that it offers for tickets.

    With a donation, an order's only ticket can be returned in two ways, which must agree.
    """
    document = lxml.html.document_fromstring(page or b"<html/>")
    options, other_dates_stay = set[str](), texts("en", "pages")["several_stay"]
    for option in document.find_class("option"):
        if not _DONATION.search(option.xpath("string(.//button)")):
            refund = _AMOUNT.search(option.xpath("string(.//p[@class='big'])"))
            consequence = " ".join(option.xpath("string(.//form/p)").replace(other_dates_stay, "").split())
            options.add(f"{_remainder(refund[0] if refund else '0')} {consequence}")
    return {"title": document.xpath("string(//h1)"), "options": sorted(options)} if options else {}


def _remainder(amount: str, unit_minor: int = 100) -> str:
    amount_minor = round(float(re.sub(r"[^\d.]", "", amount)) * unit_minor)
    sign = -1 if re.search("[−-]", amount) else 1
    return f"AMOUNT({sign * amount_minor % _HALF_DONATION_MINOR})"


def _masked(value: Any, field: str = "") -> Any:
    if field in _TICKET_NUMBER_FIELDS:
        return None
    if _AMOUNT_FIELD.fullmatch(field) and re.fullmatch(r"-?[\d.]+", str(value)):
        return _remainder(str(value), 1 if field.endswith("_minor") else 100)
    match value:
        case dict():
            return {_masked(name): _masked(inner, name) for name, inner in value.items()}
        case list():
            return [item for item in map(_masked, value) if not _FRAME.fullmatch(str(item))]
        case str():
            # Mails label a fee differently if a donation makes the total larger than the fee.
            text = value.replace("Including a fee of", "Retained")
            return _TICKET_NUMBER.sub(r"\1\2\3N", _AMOUNT.sub(lambda match: _remainder(match[0]), text))
    return value


class WithoutDonations(Installation):
    player_type = _Guests

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.outputs = _FilteredOutputs()
        self._client = self._connect()
        # Mollie would delay the second of two equal refunds, and a donation makes them unequal.
        self.provider.duplicate_window_s = 0

    def step_for(self, action: Action) -> Action | None:
        if action in (ticket_steps.cancel, gala_steps.cancel_order):
            return cancel
        if action is ticket_steps.transfer:
            return transfer
        return _RESTRICTED_STEPS.get(action, action) if action in _STEPS else None

    async def after_story(self, player: Player) -> None:
        for actor in player.holder_actors():
            dialog = await self._client.get(f"/r/{actor.ref}/cancel?lang=en")
            body = json.dumps(_return_dialog(dialog.extensions["unfiltered"])).encode()
            self.outputs.append(Output("end: the dialog for returns", {}, "application/json", body))
        await self._add_donors(player)

    async def _add_donors(self, player: Player) -> None:
        """Invite somebody, let the donors come, and write to everybody who attends."""
        # Without a guest who has paid, the donors would replace the pages' empty states.
        sold = [
            order.event
            for order in player.snapshot.registrations
            if order.tickets and order.amount("paid") % _HALF_DONATION_MINOR
        ]
        event = (sold or player.events)[0].id
        path = f"/v1/events/{event}"
        invited = await player.request(None, "POST", f"{path}/invitations", {"addresses": _INVITED})
        await player.settle()
        if not invited.ok and invited.problem != "only_together":  # a course takes no invitations
            assert invited.problem in _SALE_IS_OVER, invited.problem
            return
        invitations = (await player.read(f"{path}/invitations"))["items"]
        if sold:
            await self._donate(event, invitations[0]["url"].rpartition("/")[2] if invited.ok else "")
        await player.settle()
        message = {"en": {"subject": _SUBJECT, "text": "It is 1234."}}
        await player.request_ok("POST", f"{path}/messages", {"texts": message, "send": {"when": "now"}})
        await player.settle()

    async def _donate(self, event: str, invitation: str) -> None:
        """Nobody donates here."""


class WithDonations(WithoutDonations):
    player_type = _DonatingGuests

    async def _donate(self, event: str, invitation: str) -> None:
        recorded, orders = len(self.outputs), list[str]()
        gift, path = {"seats": [{"category": "gift"}]}, f"/v1/events/{event}/registrations"
        donors = {"donor@example.org": gift, _INVITED: gift | {"invitation": invitation}}
        if not invitation:
            path, donors = "/v1/bookings", {"donor@example.org": {"dates": [gift | {"event": event}]}}
        for address, options in donors.items():
            body = {"contact": {"name": "Donor", "email": address}, "payment": "at_door"} | options
            key = f"donor-{len(orders):032}"
            response = await self._client.post(path, json=body, headers={"idempotency-key": key})
            assert response.is_success, response.text
            order, payment = re.search(r"reg_\w+", response.text)[0], _PRICE | {"source": "at_door"}
            await self.remote.api(self.organizer, "POST", f"/v1/registrations/{order}/payments", payment)
            orders.append(order.removeprefix("reg_"))
        del self.outputs[recorded:]
        self.outputs.hide("|".join(orders))


MAY_DIFFER = (
    ExpectedChange(
        "The books and the lists of payments have the donations' money.",
        r".* /(v1/((orders/\S+/)?journal|invoice-books|jobs/\S+/file"
        r"|events/\w+/(payments|payment-books|door-summary))"
        r"|console/(finances|invoices/books|\S+/(payments|money)))\b.*",
    ),
    ExpectedChange(
        "Donations are paid, without VAT.",
        field=r".*\.(taxes\w*\[\]|payments\.(received|registrations|payers|returnable_minor)).*",
    ),
    ExpectedChange(
        "Donors' orders are orders.",
        r".*/summary\b.*",
        r"body\.(registrations\.confirmed|hours\[\](\.registrations)?)",
    ),
    ExpectedChange(
        "Donations are extras.", field=r".*\b(figures(\.EUR)?|total|postponed)\.(reserved_)?extras"
    ),
    ExpectedChange(
        "Donations are sales, which the charts and shares of Reports show.", r".* /console/reports\b.*"
    ),
    ExpectedChange(
        "Donors are among the organization's people.",
        r".* /(v1|console)/people(\?\S*)? .*",
        r"body\.(total|People\[\])",
    ),
    ExpectedChange("A provider's fee grows with the payment.", r".*[/-]payments\b.*", r".*\.fee_minor"),
    ExpectedChange(
        "A disputed payment is listed with its provider's fee, which grows with the payment.",
        r".* /v1/events/\w+/online-payment-problems\b.*",
        r"body\.items\[\]\.fee_minor",
    ),
    ExpectedChange("Donors' orders have facts.", field=r"body\.(resume_cursor|after|Recent deliveries\[\])"),
    ExpectedChange(
        "A day with only donations has sales.",
        r".*/report.*",
        r"body\.([Dd]ays|Sales by day)\[\]",
        before=MISSING,
    ),
    ExpectedChange(
        "The report has columns for sales and cancellations even if only donations have any.",
        r".* /console/events/\w+/reports\b.*",
        r"body\.Sales by ticket\[\]",
        before=MISSING,
        today=lambda line: line in ("<th scope=col>", "Sales", "Cancelled"),
    ),
    ExpectedChange(
        "The unfiltered list of an event's people counts its rows, among which are the donors'.",
        r".* /console/events/\w+/people #\d+",
        r"body\..*\[\]",
        before=_COUNT_OF_ROWS.fullmatch,
        today=_COUNT_OF_ROWS.fullmatch,
    ),
    ExpectedChange(
        "A larger invoice needs an address.", r".*/invoices?[? ].*", r"body\.(needs_address|Invoice\[\])"
    ),
    ExpectedChange(
        "An invoice's page names the donation.",
        r".*(mail to|/invoices/).*",
        r".*(pages|ApplicableTradeTax)\[\]",
    ),
    ExpectedChange(
        "A mail omits a sum that only repeats another amount.",
        r".*: mail to .*",
        before=MISSING,
        today=lambda line: bool(re.fullmatch(r"(Total|Paid)?(: )?(AMOUNT\(\d+\))?", str(line))),
    ),
    ExpectedChange("Donors hear of a new date.", r".*/postpone-impact\b.*", "body.people"),
    ExpectedChange("Bulk actions include donors' orders.", r".*/actions\b.*", r"body\.Bulk action\[\]"),
    ExpectedChange("A cancellation asks whether to refund the donations.", r".*what=cancel\b.*"),
    ExpectedChange(
        "These lists have an entry for each item, so an empty one for a donation.",
        r".*/(export|data|people)\b.*",
        r".*\.(seat_answers\[\]|seats|slot|spot|addon_to)",
    ),
)
