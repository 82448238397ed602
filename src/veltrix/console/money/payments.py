"""The page of an event's money: sums, payments that wait for the organizer's decision, and all others."""

from __future__ import annotations

from functools import partial
from typing import Any
from urllib.parse import quote, urlencode

from veltrix.console.common.confirmation import ask, confirmed
from veltrix.console.common.events import event_of, names_of, practises
from veltrix.console.common.original_payers import owed_to_giver
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.formatting.formats import amount
from veltrix.formatting.number_parsing import parse_amount
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query

_FOUND_SHOWN = 10
_LISTED = 50
_AMOUNT = "amount."


class PaymentPages:
    """Handlers of the page and its forms."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/payments", "payments", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """All about money. With `payment`, one payment in question, and people to choose for it."""
        return await self._page(visitor, {})

    @console_page("POST", "/events/{event}/payments", "settlePayment", Scope.WRITE)
    @signed_in
    async def settle(self, visitor: Visitor) -> HttpResponse:
        """Record a payment as suggested or for the chosen people, or dismiss it."""
        fields = await visitor.form()
        page = f"/console/events/{visitor.call.params['event']}/payments"
        base = (
            f"/v1/events/{visitor.call.params['event']}/payment-questions/{quote(fields.get('payment', ''))}"
        )
        action = fields.get("action", "")
        if action == "returned" and not confirmed(fields):
            return await self._ask_returned(visitor, fields) or visitor.go(page)
        try:
            if action in ("dealt_with", "returned"):
                event = visitor.call.params["event"]
                problem_path = (
                    f"/v1/events/{event}/online-payment-problems/{quote(fields.get('payment', ''))}"
                )
                await visitor.api.post(f"{problem_path}/dismiss", {"returned": action == "returned"})
            elif action == "dismiss":
                await visitor.api.post(f"{base}/dismiss", {})
            else:
                body: dict[str, Any] = {"accept_less": action == "accept"}
                if action == "divide":
                    body["parts"] = _parts(fields, visitor.language)
                await visitor.api.post(f"{base}/record", body)
        except Problem as problem:
            return await self._page(visitor, fields, problem)
        return visitor.go(page, "saved")

    async def _ask_returned(self, visitor: Visitor, fields: Fields) -> HttpResponse | None:
        """The question before failed refunds are recorded as sent. None if somebody else was faster."""
        event = await event_of(visitor)
        for each in await self._problems(visitor, event["id"]):
            if each["id"] == fields.get("payment") and each["owed"]:
                told = {refund["registration"] for refund in each["owed"]}
                givers = [refund["owed_to"] for refund in each["owed"] if refund["owed_to"]]
                people = len(told) + any(giver["email"] for giver in givers)
                minor = sum(refund["amount_minor"] for refund in each["owed"])
                money = amount(minor, each["currency"], visitor.language)
                return ask(visitor, event, fields, "returned_otherwise", people, money=money)
        return None

    async def _page(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        event, given = await event_of(visitor), lenient_query(visitor.call.scope)
        questions = (await visitor.api.get(f"/v1/events/{event['id']}/payment-questions"))["items"]
        wanted = given.get("payment", "") or (fields.get("payment", "") if problem else "")
        chosen = next((each for each in questions if each["id"] == wanted), None)
        sought, people = given.get("find", "").strip(), []
        if chosen is not None:
            typed = [name.removeprefix(_AMOUNT) for name in fields if name.startswith(_AMOUNT)]
            people = await self._people(visitor, event["id"], chosen, sought, typed)
        path, cursor = f"/v1/events/{event['id']}", given.get("cursor", "")
        owed = await visitor.api.get(f"{path}/transfer-refunds", limit=_LISTED)
        return visitor.page(
            "payments.html",
            problem,
            sums=(await visitor.api.get(f"{path}/summary"))["payments"],
            listed=await visitor.api.get(f"{path}/payments", cursor=cursor, limit=_LISTED),
            by_transfer=bool(owed["items"] or owed.get("next_cursor")),
            event=event,
            practising=await practises(visitor, event),
            questions=questions,
            problems=await self._problems(visitor, event["id"]),
            owed_to=partial(owed_to_giver, visitor),
            chosen=chosen,
            sought=sought,
            people=people,
            fields=fields,
            faults=[] if problem is None else list(visitor.faults(problem).values()),
            other=lambda each: urlencode({"payment": each["id"]}),
        )

    @staticmethod
    async def _problems(visitor: Visitor, event: str) -> list[dict[str, Any]]:
        """The online payments that need somebody, each with the person whose money it is about."""
        path = f"/v1/events/{event}"
        found = (await visitor.api.get(f"{path}/online-payment-problems"))["items"][:_LISTED]
        for each in found:
            failed = each["owed"] = [refund for refund in each["refunds"] if refund["owed"]]
            each["person"] = failed[-1]["registration"] if failed else each["registration"]
        names = await names_of(visitor, event, [each["person"] for each in found])
        return [each | {"name": names.get(each["person"])} for each in found]

    @staticmethod
    async def _people(
        visitor: Visitor, event: str, chosen: dict[str, Any], sought: str, typed: list[str]
    ) -> list[dict[str, Any]]:
        """The suggested people, those that were searched, and those for whom an amount was typed, each with
        the amount to begin with."""
        suggested = {each["registration"]: each["amount_minor"] for each in chosen["suggestion"]}
        found = [(await visitor.api.get(f"/v1/registrations/{each}"))["registration"] for each in suggested]
        names = {each["registration"]: each["name"] for each in chosen["suggestion"]}
        path = f"/v1/events/{event}/registrations"
        for query in ({"q": sought}, {"registrations": ",".join(typed)}):
            if not any(query.values()):
                continue
            items = (await visitor.api.get(path, **query, limit=_FOUND_SHOWN))["items"]
            names |= {each["id"]: (each.get("contact") or {}).get("name") for each in items}
            known = {each["id"] for each in found}
            found += [each for each in items if each["id"] not in known]
        return [
            {
                "id": each["id"],
                "name": names[each["id"]],
                "status": each["status"],
                "due_minor": await _due_minor(visitor, each),
                "amount_minor": suggested.get(each["id"], 0),
            }
            for each in found
        ]


async def _due_minor(visitor: Visitor, registration: dict[str, Any]) -> int:
    """What somebody owes, with the dates that they booked together: a transfer is for all of them."""
    together = await visitor.api.get(f"/v1/registrations/{registration['id']}/dates")
    return int(together["due_minor"] or (registration.get("payment") or {}).get("due_minor", 0))


def _parts(fields: Fields, language: str) -> list[dict[str, Any]]:
    """The amounts that were typed for people."""
    currency = fields.get("currency", "EUR")
    return [
        {
            "registration": name.removeprefix(_AMOUNT),
            "amount_minor": parse_amount(text, currency, language),
        }
        for name, text in fields.items()
        if name.startswith(_AMOUNT) and text.strip()
    ]
