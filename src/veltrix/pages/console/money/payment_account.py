"""Pages that connect and configure the organizer's account at a payment provider (Stripe or Mollie).

The organizer enters the provider's API key, chooses payment methods, and can run a check of the connection.
There are two ways to try payments without real money:

- Test mode uses the built-in provider "practice". Its orders are deleted when the mode ends.
- A real provider's test key issues valid tickets, so switching to one during a sale needs confirmation.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from veltrix.features.payments.online.accounts import AccountOut
from veltrix.features.payments.online.check.operations import AccountCheckOut
from veltrix.formats.formatting.codes import parse_secret
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse, attachment
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import is_paid, text_of
from veltrix.pages.console.common.member_events import current_events
from veltrix.pages.console.common.origins import origin_of, with_origin
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.provider_limits import refused_price_text
from veltrix.pages.kit.parts import Link, Notice
from veltrix.ports.access import Scope
from veltrix.ports.payment_setup import ProviderTraits

_PAGE: Final = "/console/payment-account"
_ACCOUNT: Final = "/v1/payment-account"
_CHECK: Final = f"{_ACCOUNT}/check"


class PaymentAccountPages(PageGroup):
    @console_page("GET", "/payment-account", "paymentAccount", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        """Show the account page, or the dialog selected by the `provider` and `part` parameters."""
        account = await _account(visitor)
        query = visitor.query
        provider = query.get("provider", "")
        traits = _providers(visitor).get(provider)
        if traits is None or not visitor.api.may(Scope.ADMIN):
            return await _page(visitor, account)
        methods = account.methods if account and account.provider == provider else []
        checked_methods = {f"{provider}.{method}": "1" for method in methods or [traits.card_method]}
        return _dialog(
            visitor, account, {"provider": provider, "part": query.get("part", ""), **checked_methods}
        )

    @console_form("/payment-account", "savePaymentAccount", Scope.ADMIN)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Check and store the account, or remove it."""
        account = await _account(visitor)
        provider = fields.get("provider", "")
        traits = _providers(visitor).get(provider, ProviderTraits())
        try:
            if fields.get("action") == "remove":
                if account is not None and not has_confirmed(fields):
                    return await _ask_before_removing(visitor, account)
                await visitor.api.delete(_ACCOUNT)
                was_test_mode = account is not None and account.provider == "practice"
                return visitor.redirect(_PAGE, "practice_ended" if was_test_mode else "deleted")
            # A test key takes no real money. While events are on sale, switching to such a key must be
            # confirmed with the dialog's checkbox "test".
            is_test_key = parse_secret(fields.get("secret", "")).startswith(traits.test_key_prefixes)
            if is_test_key and "test" not in fields and not (account and account.test):
                open_event_titles = _titles(visitor, await _events_with_online_payment(visitor, "open"))
                if open_event_titles:  # ask in the dialog: a confirmation page would embed the secret key
                    return _dialog(visitor, account, fields, invalid_body(), open_event_titles)
            # The API key, the webhook signing secret, and the token for reading payouts.
            secrets = {name: fields.get(name, "") for name in ("secret", "notice_secret", "books_secret")}
            methods = [method for method in traits.methods if fields.get(f"{provider}.{method}")]
            await visitor.api.put(_ACCOUNT, {"provider": provider, "methods": methods, **secrets})
        except Problem as problem:
            if provider in _providers(visitor):
                return _dialog(visitor, account, fields, problem)
            return await _page(visitor, account, problem)
        return_path = origin_of(visitor)  # the event page from which the visitor came, if any
        account = await _account(visitor)
        # Ask for a missing webhook secret before the visitor leaves the account's pages.
        if return_path and account and traits.signs_webhooks and not account.notice_secret_set:
            return _dialog(visitor, account, fields | {"part": "webhook"})
        return visitor.redirect(return_path or _PAGE, "saved")

    @console_page("GET", "/payment-account/check", "accountCheck", Scope.ADMIN)
    async def show_check(self, visitor: Visitor) -> HttpResponse:
        account = await _account(visitor)
        if account is None or account.provider not in _providers(visitor):
            return visitor.redirect(_PAGE)
        return visitor.page("account_check.html", account=account, check=await _last_check(visitor, account))

    @console_form("/payment-account/check", "checkPaymentAccount", Scope.ADMIN)
    async def check(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Start a check of the account against the provider, or continue the current check."""
        await visitor.api.post(f"{_CHECK}/continue" if fields.get("action") == "continue" else _CHECK)
        return visitor.redirect(f"{_PAGE}/check")

    @console_page("GET", "/payment-account/check/file", "accountCheckFile", Scope.ADMIN)
    async def report(self, visitor: Visitor) -> HttpResponse:
        """Download the last check's result as JSON."""
        report = msgspec.json.format(msgspec.json.encode(await visitor.api.read(AccountCheckOut, _CHECK)))
        return HttpResponse(200, report, [attachment("account-check.json")])


def _providers(visitor: Visitor) -> dict[str, ProviderTraits]:
    """Return the providers that an organizer can connect, by name."""
    return {name: traits for name, traits in visitor.console.provider_traits.items() if name != "practice"}


async def _last_check(visitor: Visitor, account: AccountOut | None) -> AccountCheckOut | None:
    if account is None or account.provider not in _providers(visitor) or not visitor.api.may(Scope.ADMIN):
        return None
    return await visitor.api.find(AccountCheckOut, _CHECK, "not_found")


async def _account(visitor: Visitor) -> AccountOut | None:
    return await visitor.api.find(AccountOut, _ACCOUNT, "no_payment_account")


async def _page(visitor: Visitor, account: AccountOut | None, problem: Problem | None = None) -> HttpResponse:
    """Render the account page, or just the provider choice when coming from an event's checklist."""
    can_choose = visitor.api.may(Scope.ADMIN) and (account is None or account.provider == "practice")
    origin = origin_of(visitor) if can_choose else ""
    return visitor.page(
        "choose_provider.html" if origin else "payment_account.html",
        problem,
        origin=origin,
        action=with_origin(_PAGE, origin),
        account=account,
        providers=_providers(visitor),
        check=await _last_check(visitor, account),
        refused_prices=await _refused_prices(visitor, account.provider) if account else [],
        may_save=visitor.api.may(Scope.ADMIN),
    )


def _dialog(
    visitor: Visitor,
    account: AccountOut | None,
    fields: Fields,
    problem: Problem | None = None,
    open_event_titles: str = "",
) -> HttpResponse:
    """Render a settings dialog without secrets.

    `open_event_titles` names the events whose tickets a test key would make free.
    """
    provider = fields["provider"]
    traits = _providers(visitor)[provider]
    has_part = {"methods": True, "webhook": traits.signs_webhooks, "payouts": traits.needs_payouts_token}
    is_connected = account is not None and account.provider == provider
    return visitor.page(
        "payment_account_part.html",
        problem,
        back=origin_of(visitor) or _PAGE,
        action=with_origin(_PAGE, origin_of(visitor)),
        changed=is_connected and visitor.request.method == "POST",
        account=account,
        provider=provider,
        part=fields["part"] if is_connected and has_part.get(fields.get("part", "")) else "key",
        methods=traits.methods,
        selling=open_event_titles,
        fields=fields,
    )


async def _ask_before_removing(visitor: Visitor, account: AccountOut) -> HttpResponse:
    """Ask to confirm removing the account, naming the open events that have no other payment method."""
    online_only_events = [
        event
        for event in await _events_with_online_payment(visitor, "open")
        if event.payment and not event.payment.transfer and not event.payment.at_door
    ]
    confirmation_name = "end_practice" if account.provider == "practice" else "remove_account"
    if online_only_events:
        confirmation_name += "_selling"  # the variant that warns about these events
    words = visitor.text["payment_account"]
    # `test_mode_orders` is the number of orders made in test mode.
    test_orders_note = words["practised" if account.test_mode_orders else "practised_zero"].format(
        count=account.test_mode_orders
    )
    return ask_confirmation(
        visitor,
        None,
        {"action": "remove"},
        confirmation_name,
        people=0,
        who=test_orders_note,
        # This confirmation shows event titles in place of an amount.
        money=_titles(visitor, online_only_events),
    )


async def _refused_prices(visitor: Visitor, provider: str) -> list[Notice]:
    """Return a notice for each event or series with a price that the provider does not accept."""
    notices = {}
    for event in await _events_with_online_payment(visitor, "open", "draft"):
        if text := refused_price_text(visitor, event, provider):
            link = Link(
                visitor.text["payment_account"]["change_price"], f"/console/events/{event.id}/tickets"
            )
            # The occurrences of a series share a key, so that the same warning appears only once.
            notices[event.series or event.id, text] = Notice(text_of(event.title, visitor), text, "bad", link)
    return list(notices.values())


async def _events_with_online_payment(visitor: Visitor, *statuses: str) -> list[EventOut]:
    """Return the events with these statuses that take online payments."""
    return [
        event
        for event in await current_events(visitor, *statuses)
        if event.payment and event.payment.online and is_paid(event)
    ]


def _titles(visitor: Visitor, events: Sequence[EventOut]) -> str:
    """Join the events' titles without duplicates, as the occurrences of a series share a title."""
    return ", ".join(dict.fromkeys(text_of(event.title, visitor) for event in events))
