"""The page of the organizer's account at a payment provider."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

from veltrix.console.common.confirmation import ask, confirmed
from veltrix.console.common.events import best, is_paid
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.common.provider_limits import said
from veltrix.formatting.codes import parse_secret
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.requests import HttpResponse

_ACCOUNT: Final = "/v1/payment-account"
_TEST_KEY: Final = re.compile(r"(?:[sr]k_)?test_")
_EVENTS: Final = 200
METHODS: Final = {
    "stripe": ("card", "paypal", "link", "ideal", "bancontact", "eps", "twint", "klarna"),
    "mollie": ("creditcard", "paypal", "ideal", "bancontact", "eps", "twint", "applepay"),
}
"""The ways to pay that settle at once, by provider. The names are the providers'."""


class PaymentAccountPages:
    """Handlers of the page."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/payment-account", "paymentAccount", Scope.READ)
    @signed_in
    async def show(self, visitor: Visitor) -> HttpResponse:
        """The account, and the form to enter one."""
        account = await self._account(visitor)
        if account is None:
            return self._page(visitor, None, {})
        sold = await _sold_online(visitor, drafts=True)
        wrong = [(each, said(visitor, each, account["provider"])) for each in sold]
        refused = {(event["series"] or event["id"], text): (event, text) for event, text in wrong if text}
        return self._page(visitor, account, _fields(account), refused=list(refused.values()))

    @console_page("POST", "/payment-account", "savePaymentAccount", Scope.ADMIN)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Check and store the account, or remove it."""
        fields = await visitor.form()
        try:
            if fields.get("action") == "remove":
                account = await self._account(visitor)
                if account is not None and not confirmed(fields):
                    practises, lost = account["provider"] == "practice", str(account.get("practised", 0))
                    name = "end_practice" if practises else "remove_account"
                    stops = [each for each in await _sold_online(visitor) if _is_only_online(each)]
                    name += "_selling" if stops else ""
                    return ask(visitor, None, {"action": "remove"}, name, 0, lost, _titles(visitor, stops))
                await visitor.api.ask("DELETE", _ACCOUNT)
                return visitor.go("/console/payment-account", "deleted")
            if _TEST_KEY.match(parse_secret(fields.get("secret", ""))) and "test" not in fields:
                account = await self._account(visitor)
                selling = [] if account is not None and account["test"] else await _sold_online(visitor)
                if selling:  # the page of a question would have the key
                    return self._page(visitor, account, fields, invalid_body(), selling=selling)
            provider = fields.get("provider", "")
            body = {
                "provider": provider,
                "secret": fields.get("secret", ""),
                "notice_secret": fields.get("notice_secret", ""),
                "books_secret": fields.get("books_secret", ""),
                "methods": [each for each in METHODS.get(provider, ()) if fields.get(f"{provider}.{each}")],
            }
            await visitor.api.ask("PUT", _ACCOUNT, body)
        except Problem as problem:
            return self._page(visitor, await self._account(visitor), fields, problem)
        return visitor.go("/console/payment-account", "saved")

    async def _account(self, visitor: Visitor) -> dict[str, Any] | None:
        try:
            found: dict[str, Any] = await visitor.api.get(_ACCOUNT)
        except Problem as problem:
            if problem.code != "no_payment_account":
                raise
            return None
        return found

    def _page(
        self,
        visitor: Visitor,
        account: dict[str, Any] | None,
        fields: Fields,
        problem: Problem | None = None,
        refused: Sequence[tuple[dict[str, Any], str]] = (),
        selling: Sequence[dict[str, Any]] = (),
    ) -> HttpResponse:
        faults = {} if problem is None else visitor.faults(problem)
        return visitor.page(
            "payment_account.html",
            problem,
            refused=refused,
            selling=_titles(visitor, selling),
            account=account,
            fields=fields,
            faults={name.strip("/"): text for name, text in faults.items()},
            methods=METHODS,
            may_save=visitor.api.may(Scope.ADMIN),
        )


async def _sold_online(visitor: Visitor, *, drafts: bool = False) -> list[dict[str, Any]]:
    """The events whose tickets are paid online, of the newest; also those that are not open yet if wanted."""
    events = (await visitor.api.get("/v1/events", limit=_EVENTS))["items"]
    wanted = ("open", "draft") if drafts else ("open",)
    online = [each for each in events if each["payment"] and each["payment"]["online"] and is_paid(each)]
    return [each for each in online if each["status"] in wanted]


def _titles(visitor: Visitor, events: Sequence[dict[str, Any]]) -> str:
    """The names of events, each once: the dates of a series have the same."""
    return ", ".join(dict.fromkeys(best(each["title"], visitor) for each in events))


def _is_only_online(event: dict[str, Any]) -> bool:
    """Whether nobody can buy its tickets without online payment."""
    return not event["payment"]["transfer"] and not event["payment"]["at_door"]


def _fields(account: dict[str, Any]) -> Fields:
    """The form as it was saved. Secrets are never shown again."""
    provider = account["provider"]
    if provider == "practice":
        return {}
    return {"provider": provider} | {f"{provider}.{each}": "1" for each in account["methods"]}
