"""The adapter for the payment provider Mollie, with its hosted checkout page.

The private structs mirror Mollie's JSON, and are converted to the port's types. In the port's terms, a payout
is Mollie's settlement, a movement is a change of the balance, a notice is a webhook, and a refund's `order`
is our refund request. `account.secret` is the API key; `account.books_secret` is the organization's access
token, which settlements and balances require. Amounts named `*_minor` are in the currency's smallest unit.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from ipaddress import ip_address
from typing import Any, Final
from urllib.parse import parse_qs, urlsplit

import msgspec

from veltrix.adapters.outbound.route import DIRECT, Route
from veltrix.adapters.payment_providers.http import (
    Conflict,
    HttpProvider,
    InvalidRequest,
    ProviderHttp,
    ProviderMetrics,
    minor_digits,
    opening_key,
    refund_key,
)
from veltrix.adapters.payment_providers.methods import open_with_methods
from veltrix.adapters.payment_providers.mollie_rates import MollieRates
from veltrix.domain.languages import best_tag
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_books import KnownPayment, Page, Payout, PayoutState
from veltrix.ports.payment_provider import (
    CheckoutRequest,
    Detour,
    DisputeStatus,
    Movement,
    MovementKind,
    NoticeEndpoint,
    ProviderAccount,
    ProviderPayment,
    ProviderPaymentState,
    ProviderRefund,
    RateLimit,
    RefundOrder,
    RefundPostponed,
    RefundState,
    VerifiedAccount,
)
from veltrix.ports.payment_setup import Permission, ProviderTraits

_URL: Final = "https://api.mollie.com"
_PAYMENT_STATES: Final = {
    "paid": ProviderPaymentState.PAID,
    "canceled": ProviderPaymentState.CLOSED,
    "expired": ProviderPaymentState.CLOSED,
    "failed": ProviderPaymentState.CLOSED,
}
_REFUND_STATES: Final = {
    "refunded": RefundState.DONE,
    "failed": RefundState.FAILED,
    "canceled": RefundState.FAILED,
}
_CURRENCIES: Final = (
    "AED AUD BRL CAD CHF CZK DKK EUR GBP HKD HUF ILS ISK JPY MXN MYR NOK NZD PHP PLN RON RUB SEK SGD THB TWD "
    "USD ZAR"
)
_LOCALES: Final = (
    "ca_ES cs_CZ da_DK de_DE de_AT de_CH el_GR en_GB en_US es_ES fi_FI fr_FR fr_BE hu_HU is_IS it_IT lt_LT "
    "lv_LV nb_NO nl_NL nl_BE pl_PL pt_PT sk_SK sl_SI sv_SE tr_TR"
)
"""The locales of Mollie's checkout page. The first of each language is its default."""
_PRIVATE_DOMAINS: Final = (".localhost", ".local", ".internal", ".lan", ".home.arpa", ".test")
_SAME_AMOUNT_REFUND_DELAY_MS: Final = 61 * 60_000
"""Mollie refuses a second refund of the same amount for an hour. Its clock may differ from ours."""
_ID_MAX_CHARS: Final = 64
_PAGE_SIZE: Final = 250
_TRANSACTIONS_PAGE_SIZE: Final = 20
"""The page size for balance transactions, which is small because each needs a further request.

The first page has only one transaction, so that little time passes between reading that page and the balance.
"""
_PAYOUT_STATES: Final = {"paidout": PayoutState.DONE, "failed": PayoutState.FAILED}
_SETTLEMENT_PARTS: Final = {
    "payments": MovementKind.PAYMENT,
    "refunds": MovementKind.REFUND,
    "chargebacks": MovementKind.DISPUTE,
}
"""The parts of a settlement, in the order in which they are read."""
_BALANCE_PATH: Final = "/v2/balances/primary"
_OTHER_DEDUCTIONS: Final = {"reservations": Detour.RESERVE, "repayments": None}
"""The deductions from a transaction besides fees: money held in reserve, and loan repayments."""
_TRANSACTION_KINDS: Final = {
    "payment": MovementKind.PAYMENT,
    "capture": MovementKind.PAYMENT,
    "refund": MovementKind.REFUND,
    "returned-refund": MovementKind.REFUND,
    "chargeback": MovementKind.DISPUTE,
    "chargeback-reversal": MovementKind.DISPUTE,
    "payment-fee": MovementKind.FEE,
    "failed-payment-fee": MovementKind.FEE,
    "fee-prepayment": MovementKind.FEE,
    "invoice-compensation": MovementKind.FEE,
    "outgoing-transfer": MovementKind.PAYOUT,
    "outgoing-custom-amount-transfer": MovementKind.PAYOUT,
    "canceled-transfer": MovementKind.PAYOUT,
    "returned-transfer": MovementKind.PAYOUT,
}


class _Amount(msgspec.Struct):
    currency: str
    value: str


class _Link(msgspec.Struct):
    href: str


class _Links(msgspec.Struct):
    checkout: _Link | None = None
    dashboard: _Link | None = None
    change_state: _Link | None = msgspec.field(name="changePaymentState", default=None)


class _PageLinks(msgspec.Struct):
    next: _Link | None = None

    @property
    def next_cursor(self) -> str:
        """The id that the next page begins with; empty on the last one."""
        return "" if self.next is None else parse_qs(urlsplit(self.next.href).query).get("from", [""])[0]


class _Payment(msgspec.Struct):
    id: str
    status: str
    amount: _Amount
    links: _Links = msgspec.field(name="_links", default_factory=_Links)
    metadata: Any = None
    is_cancelable: bool = msgspec.field(name="isCancelable", default=False)
    charged_back: _Amount | None = msgspec.field(name="amountChargedBack", default=None)
    refunded: _Amount | None = msgspec.field(name="amountRefunded", default=None)
    created: datetime = msgspec.field(name="createdAt", default=datetime.fromtimestamp(0, UTC))
    description: str | None = None
    return_url: str | None = msgspec.field(name="redirectUrl", default=None)
    details: Any = None
    mode: str = ""
    method: Any = None
    address: Any = msgspec.field(name="billingAddress", default=None)


class _PaymentList(msgspec.Struct):
    payments: list[_Payment] = []


class _Payments(msgspec.Struct):
    embedded: _PaymentList = msgspec.field(name="_embedded", default_factory=_PaymentList)
    links: _PageLinks = msgspec.field(name="_links", default_factory=_PageLinks)


class _Cost(msgspec.Struct):
    gross: _Amount = msgspec.field(name="amountGross")


class _Month(msgspec.Struct):
    costs: list[_Cost] = []


class _Settlement(msgspec.Struct):
    id: str
    status: str
    amount: _Amount
    created: datetime = msgspec.field(name="createdAt")
    settled: datetime | None = msgspec.field(name="settledAt", default=None)
    periods: dict[str, dict[str, _Month]] = {}


class _SettlementList(msgspec.Struct):
    settlements: list[_Settlement] = []


class _Settlements(msgspec.Struct):
    embedded: _SettlementList = msgspec.field(name="_embedded", default_factory=_SettlementList)
    links: _PageLinks = msgspec.field(name="_links", default_factory=_PageLinks)


class _SettlementItem(msgspec.Struct):
    """A payment, refund or chargeback in a settlement.

    `settled` is in the settlement's currency. It is negative for outgoing money, and missing if the money did
    not pass through Mollie, as with PayPal.
    """

    id: str
    created: datetime = msgspec.field(name="createdAt")
    settled: _Amount | None = msgspec.field(name="settlementAmount", default=None)
    payment: str = msgspec.field(name="paymentId", default="")
    metadata: Any = None


class _SettledPage(msgspec.Struct):
    embedded: dict[str, list[_SettlementItem]] = msgspec.field(name="_embedded", default_factory=dict)
    links: _PageLinks = msgspec.field(name="_links", default_factory=_PageLinks)


class _Balance(msgspec.Struct, rename="camel"):
    available_amount: _Amount
    pending_amount: _Amount


class _Transaction(msgspec.Struct, rename="camel"):
    id: str
    type: str
    initial_amount: _Amount
    result_amount: _Amount
    created_at: datetime
    context: dict[str, Any] | None = None
    deduction_details: dict[str, _Amount | None] | None = None


class _Transactions(msgspec.Struct):
    embedded: dict[str, list[_Transaction]] = msgspec.field(name="_embedded", default_factory=dict)
    links: _PageLinks = msgspec.field(name="_links", default_factory=_PageLinks)


class _Refund(msgspec.Struct):
    id: str
    amount: _Amount
    status: str
    metadata: Any = None
    created: datetime = msgspec.field(name="createdAt", default=datetime.fromtimestamp(0, UTC))


class _RefundList(msgspec.Struct):
    refunds: list[_Refund] = []


class _Refunds(msgspec.Struct):
    embedded: _RefundList = msgspec.field(name="_embedded", default_factory=_RefundList)
    links: _PageLinks = msgspec.field(name="_links", default_factory=_PageLinks)


class _Empty(msgspec.Struct):
    pass


class _Profile(msgspec.Struct):
    links: _Links = msgspec.field(name="_links", default_factory=_Links)
    name: str = ""


class Mollie(HttpProvider):
    """A client for version 2 of Mollie's API. Tests override `url`."""

    traits = ProviderTraits(
        methods=("creditcard", "paypal", "ideal", "bancontact", "eps", "twint", "applepay"),
        currencies=frozenset(_CURRENCIES.split()),
        test_key_prefixes=("test_",),
        needs_payouts_token=True,
        test_payment_advice="pay_at_mollie",
    )

    def __init__(
        self, url: str = _URL, metrics: ProviderMetrics | None = None, route: Route = DIRECT
    ) -> None:
        self._http = ProviderHttp("Mollie", url, {}, metrics, route)
        self._rates = MollieRates()

    def reported_rate_limit(self, account: ProviderAccount) -> RateLimit | None:
        return self._rates.limit(account.secret)

    async def open(self, account: ProviderAccount, opening: CheckoutRequest) -> ProviderPayment:
        """Create a payment.

        Mollie rejects unreachable webhook URLs, so a private one is omitted and polling finds the result. As
        a last resort, for an account without cards, no methods are named. Mollie then offers all active ones,
        including bank transfers, which take longer than any hold.
        """
        body: dict[str, Any] = {
            "amount": _format_amount(opening.amount_minor, opening.currency),
            "description": opening.title,
            "redirectUrl": opening.success_url,
            "cancelUrl": opening.cancel_url,
            "metadata": {"payment": opening.id},
        }
        if locale := best_tag((opening.language,), _LOCALES.split()):
            body["locale"] = locale
        if _is_public(opening.notice_url):
            body["webhookUrl"] = f"{opening.notice_url}?payment={opening.id}"

        async def create(methods: Sequence[str], key: str) -> _Payment:
            fields = body | {"method": list(methods)} if methods else body
            note_rate = partial(self._rates.note, account.secret, "POST")
            return await self._http.request(
                "POST", "/v2/payments", account.secret, _Payment, key=key, json=fields, on_headers=note_rate
            )

        try:
            return _to_payment(
                await open_with_methods(create, opening, account.methods, self.traits.card_method)
            )
        except InvalidRequest:
            if opening.only_method:
                raise
            return _to_payment(await create((), f"{opening_key(opening)}-any"))

    async def look(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Fetch the payment's current state."""
        path, note_rate = f"/v2/payments/{payment}", partial(self._rates.note, account.secret, "GET")
        return _to_payment(
            await self._http.request("GET", path, account.secret, _Payment, on_headers=note_rate)
        )

    async def close(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Cancel the payment if its method allows that. Most do not, and stay open until they expire."""
        path = f"/v2/payments/{payment}"
        current = await self._http.request("GET", path, account.secret, _Payment)
        if not current.is_cancelable:
            return _to_payment(current)
        try:
            return _to_payment(await self._http.request("DELETE", path, account.secret, _Payment))
        except Rejected:
            return await self.look(account, payment)

    async def refund(self, account: ProviderAccount, order: RefundOrder) -> ProviderRefund:
        """Create a refund unless it already exists. Mollie forgets idempotency keys after an hour."""
        path = f"/v2/payments/{order.reference}/refunds"
        existing_refunds = await self.refunds(account, order.reference, order.currency)
        for refund in existing_refunds:
            # `order` is our refund request, and `refund.order` is the id of the request behind a refund.
            if refund.order == order.id:
                return refund
        body = {
            "amount": _format_amount(order.amount_minor, order.currency),
            "metadata": {"payment": order.payment, "refund": order.id},
        }
        key = refund_key(order)
        try:
            return _to_refund(
                await self._http.request("POST", path, account.secret, _Refund, key=key, json=body)
            )
        except Conflict as error:
            same_amount_times_ms = [
                refund.at_ms for refund in existing_refunds if refund.amount_minor == order.amount_minor
            ]
            if same_amount_times_ms:
                retry_ms = max(same_amount_times_ms) + _SAME_AMOUNT_REFUND_DELAY_MS
                raise RefundPostponed(str(error), retry_ms) from error
            raise

    async def refunds(self, account: ProviderAccount, reference: str, currency: str) -> list[ProviderRefund]:
        path = f"/v2/payments/{reference}/refunds"
        refunds = list[ProviderRefund]()
        start = ""
        while True:
            page = await self._http.request("GET", path, account.secret, _Refunds, query=_page_query(start))
            refunds += map(_to_refund, page.embedded.refunds)
            if not (start := page.links.next_cursor):
                return refunds

    async def cancel_refund(self, account: ProviderAccount, reference: str, refund: str) -> None:
        await self._http.request(
            "DELETE", f"/v2/payments/{reference}/refunds/{refund}", account.secret, _Empty
        )

    async def check(self, account: ProviderAccount) -> VerifiedAccount:
        """Validate the API key and identify the account.

        Only an API key can read its own profile, and API keys have every permission. The profiles of an
        organization share its balance, so they count as one account.
        """
        profile = await self._http.request("GET", "/v2/profiles/me", account.secret, _Profile)
        organization = profile.links.dashboard and re.search(r"org_\w+", profile.links.dashboard.href)
        return VerifiedAccount(profile.name, _is_test(account), id=organization[0] if organization else "")

    async def probe(self, account: ProviderAccount, permission: Permission) -> None:
        """Test a permission, which only the access token can lack. Payouts also need payments and refunds."""
        if permission is Permission.KEY:
            await self.check(account)
        elif permission is Permission.BALANCE:
            await self.balances(account)
        elif permission is Permission.PAYOUTS:
            await self._http.request(
                "GET", "/v2/settlements", _access_token(account), _Empty, query={"limit": 1}
            )
            for path in ("/v2/payments", "/v2/refunds"):
                with suppress(InvalidRequest):  # only a missing permission matters
                    await self._http.request("GET", path, account.books_secret, _Empty, query={"limit": 1})

    async def register_webhook(self, account: ProviderAccount, url: str) -> str:
        """Register nothing, because each payment carries its own webhook URL."""
        return ""

    async def noticed(
        self, account: ProviderAccount, headers: Mapping[bytes, bytes], body: bytes, now_ms: int
    ) -> str | None:
        """Return our payment id for a webhook. Webhooks are unsigned, so the id is fetched from Mollie."""
        payment = parse_qs(body.decode("ascii", "replace")).get("id", [""])[0]
        if not payment.replace("_", "").isalnum() or len(payment) > _ID_MAX_CHARS:
            raise Rejected("it names no payment")
        fetched = await self._http.request("GET", f"/v2/payments/{payment}", account.secret, _Payment)
        return _first_string(fetched.metadata, "payment") or None

    async def payouts(self, account: ProviderAccount, after: str = "") -> Page[Payout]:
        """List settlements, which Mollie shows only to an organization's access token."""
        query = _page_query(after)
        secret = _access_token(account)
        if _is_test(account):  # the token would list live settlements
            return Page([])
        page = await self._http.request("GET", "/v2/settlements", secret, _Settlements, query=query)
        return Page(
            [_to_payout(settlement) for settlement in page.embedded.settlements], page.links.next_cursor
        )

    async def payout(self, account: ProviderAccount, payout: str) -> Payout:
        """Fetch one settlement."""
        path = f"/v2/settlements/{payout}"
        return _to_payout(await self._http.request("GET", path, _access_token(account), _Settlement))

    async def movements(self, account: ProviderAccount, payout: str, after: str = "") -> Page[Movement]:
        """List a settlement's fees, payments, refunds and chargebacks. Fees are not linked to payments.

        The cursor `after` is "<part>/<first id of the page>", such as "refunds/re_123".
        """
        path = f"/v2/settlements/{payout}"
        secret = _access_token(account)
        movements = list[Movement]()
        if not after:
            settlement = await self._http.request("GET", path, secret, _Settlement)
            movements = list(_settlement_fees(settlement))
        part, _, start = (after or "payments/").partition("/")
        page = await self._http.request(
            "GET", f"{path}/{part}", secret, _SettledPage, query=_page_query(start)
        )
        for item in page.embedded.get(part, ()):
            if item.settled is not None:
                amount_minor = _to_minor(item.settled)
                currency = item.settled.currency
                payment_id = _first_string(item.metadata, "payment") or await self._our_payment_id(
                    account, item.payment
                )
                movements.append(
                    Movement(
                        item.id,
                        _SETTLEMENT_PARTS[part],
                        amount_minor,
                        fee_minor=0,
                        currency=currency,
                        at_ms=_to_ms(item.created),
                        payment=payment_id,
                    )
                )
        if page.links.next_cursor:
            return Page(movements, f"{part}/{page.links.next_cursor}")
        parts = list(_SETTLEMENT_PARTS)
        remaining_parts = parts[parts.index(part) + 1 :]
        return Page(movements, f"{remaining_parts[0]}/" if remaining_parts else "")

    async def balances(self, account: ProviderAccount) -> dict[str, int]:
        """Return the primary balance, including pending money."""
        balance = await self._http.request(
            "GET", _BALANCE_PATH, _access_token(account), _Balance, query=_test_mode_query(account)
        )
        return {
            balance.available_amount.currency: _to_minor(balance.available_amount)
            + _to_minor(balance.pending_amount)
        }

    async def transactions(self, account: ProviderAccount, since_ms: int, after: str = "") -> Page[Movement]:
        """List balance transactions. Each deduction other than a fee becomes a separate movement."""
        path = f"{_BALANCE_PATH}/transactions"
        movements = list[Movement]()
        query = (
            _page_query(after)
            | {"limit": _TRANSACTIONS_PAGE_SIZE if after else 1}
            | _test_mode_query(account)
        )
        page = await self._http.request("GET", path, _access_token(account), _Transactions, query=query)
        for item in page.embedded.get("balance_transactions", ()):
            if _to_ms(item.created_at) < since_ms:
                return Page(movements)
            context = item.context or {}
            # Mollie documents the context both with and without a level that is named after the type.
            payment_id = await self._our_payment_id(
                account, _first_string(context.get(item.type, context), "paymentId")
            )
            movements += _to_movements(item, payment_id)
        return Page(movements, page.links.next_cursor)

    async def _our_payment_id(self, account: ProviderAccount, mollie_id: str) -> str:
        """Return our id for a Mollie payment, or "" if Veltrix did not create it."""
        if not mollie_id:
            return ""
        try:
            payment = await self._http.request("GET", f"/v2/payments/{mollie_id}", account.secret, _Payment)
        except Rejected:  # it belongs to another profile of the organization
            return ""
        return _first_string(payment.metadata, "payment")

    async def payments(
        self, account: ProviderAccount, since_ms: int, until_ms: int, after: str = ""
    ) -> Page[KnownPayment]:
        """List paid payments, newest first. Mollie has no date filter, so paging stops before `since_ms`."""
        query = _page_query(after)
        page = await self._http.request("GET", "/v2/payments", account.secret, _Payments, query=query)
        listed = page.embedded.payments
        known = [
            _known_payment(payment)
            for payment in listed
            if payment.status == "paid" and since_ms <= _to_ms(payment.created) <= until_ms
        ]
        is_last_page = not listed or _to_ms(listed[-1].created) < since_ms
        return Page(known, "" if is_last_page else page.links.next_cursor)

    async def endpoint(self, account: ProviderAccount, url: str) -> NoticeEndpoint | None:
        """Report the webhook as enabled if the URL is public. Mollie needs no other setup."""
        return NoticeEndpoint(enabled=True) if _is_public(url) else None


def _is_test(account: ProviderAccount) -> bool:
    return account.secret.startswith(Mollie.traits.test_key_prefixes)


def _test_mode_query(account: ProviderAccount) -> dict[str, str]:
    """Return the query that selects test mode. Unlike an API key, an access token serves both modes."""
    return {"testmode": "true"} if _is_test(account) else {}


def _to_movements(item: _Transaction, payment: str) -> list[Movement]:
    """Convert a balance transaction to its own movement, and one for each deduction that is not a fee.

    The fee is the difference between the initial and the resulting amount that remains unexplained.
    """
    kind = _TRANSACTION_KINDS.get(item.type, MovementKind.OTHER)
    currency = item.result_amount.currency
    at_ms = _to_ms(item.created_at)
    deductions = [
        Movement(
            f"{item.id}-{name}", MovementKind.OTHER, _to_minor(amount), 0, currency, at_ms, detour=detour
        )
        for name, detour in _OTHER_DEDUCTIONS.items()
        if (amount := (item.deduction_details or {}).get(name)) and _to_minor(amount)
    ]
    amount_minor = 0 if kind is MovementKind.FEE else _to_minor(item.initial_amount)
    fee_minor = amount_minor + sum(part.amount_minor for part in deductions) - _to_minor(item.result_amount)
    detour = Detour.RESERVE if "reserve" in item.type or "collateral" in item.type else None
    return [Movement(item.id, kind, amount_minor, fee_minor, currency, at_ms, payment, detour), *deductions]


def _is_public(url: str) -> bool:
    """Whether Mollie can probably reach this URL, judging only by its host."""
    host = urlsplit(url).hostname or ""
    try:
        return ip_address(host).is_global
    except ValueError:
        return "." in host and not host.endswith(_PRIVATE_DOMAINS)


def _format_amount(amount_minor: int, currency: str) -> dict[str, str]:
    digits = MINOR_DIGITS[currency]
    return {"currency": currency, "value": f"{Decimal(amount_minor).scaleb(-digits):.{digits}f}"}


def _to_minor(amount: _Amount) -> int:
    return int(Decimal(amount.value).scaleb(minor_digits(amount.currency)))


def _to_payment(payment: _Payment) -> ProviderPayment:
    """Convert a Mollie payment. A dispute appears only as a chargeback, which is final unless reversed.

    A PayPal payment gets a movement without an amount, which marks that its money bypasses Mollie's balance.
    """
    withdrawn_minor = 0 if payment.charged_back is None else _to_minor(payment.charged_back)
    state = _PAYMENT_STATES.get(payment.status, ProviderPaymentState.OPEN)
    paypal_marker = Movement(
        payment.id,
        MovementKind.PAYMENT,
        amount_minor=0,
        fee_minor=0,
        currency=payment.amount.currency,
        at_ms=0,
        detour=Detour.BYPASS,
    )
    return ProviderPayment(
        payment.id,
        state,
        payment.links.checkout.href if payment.links.checkout is not None else "",
        payment.id,  # the reference for refunds, which Mollie attaches to the payment itself
        _to_minor(payment.amount) if state is ProviderPaymentState.PAID else 0,
        disputed=withdrawn_minor > 0,
        withdrawn_minor=withdrawn_minor,
        dispute_status=DisputeStatus.LOST if withdrawn_minor else None,
        refunded_minor=_to_minor(payment.refunded) if payment.refunded is not None else 0,
        movements=(paypal_marker,) if payment.method == "paypal" else (),
        is_test=payment.mode == "test" if payment.mode else None,
        test_url=payment.links.change_state.href if payment.links.change_state else "",
    )


def _first_string(fields: object, *names: str) -> str:
    """Return the first non-empty string among these fields. Other shops' metadata need not be an object."""
    values = [fields.get(name) for name in names] if isinstance(fields, dict) else []
    return next((value for value in values if isinstance(value, str) and value), "")


def _access_token(account: ProviderAccount) -> str:
    if not account.books_secret:
        raise Rejected("Mollie shows payouts only to an access token of the organization")
    return account.books_secret


def _page_query(start: str) -> dict[str, Any]:
    return {"limit": _PAGE_SIZE} | ({"from": start} if start else {})


def _to_ms(at: datetime) -> int:
    return round(at.timestamp() * 1000)


def _to_payout(settlement: _Settlement) -> Payout:
    state = _PAYOUT_STATES.get(settlement.status, PayoutState.ON_ITS_WAY)
    at_ms = _to_ms(settlement.settled or settlement.created)
    return Payout(settlement.id, state, _to_minor(settlement.amount), settlement.amount.currency, at_ms)


def _settlement_fees(settlement: _Settlement) -> Iterator[Movement]:
    """Yield the fees of a settlement."""
    costs = [
        cost for months in settlement.periods.values() for month in months.values() for cost in month.costs
    ]
    for number, cost in enumerate(costs):
        name = f"{settlement.id}-{number}"
        currency = cost.gross.currency
        yield Movement(name, MovementKind.FEE, 0, _to_minor(cost.gross), currency, _to_ms(settlement.created))


def _known_payment(payment: _Payment) -> KnownPayment:
    converted = _to_payment(payment)
    return KnownPayment(
        payment.id,
        _first_string(payment.metadata, "payment"),
        converted.paid_minor,
        converted.refunded_minor,
        payment.amount.currency,
        _to_ms(payment.created),
        disputed=converted.disputed,
        reference=converted.reference,
        return_url=payment.return_url or "",
        title=payment.description or "",
        payer_name=_first_string(payment.details, "consumerName", "cardHolder"),
        payer_email=_first_string(payment.address, "email"),
    )


def _to_refund(refund: _Refund) -> ProviderRefund:
    state = _REFUND_STATES.get(refund.status, RefundState.ON_ITS_WAY)
    our_refund_id = _first_string(refund.metadata, "refund")
    amount_minor = _to_minor(refund.amount)
    is_queued = refund.status == "queued"
    return ProviderRefund(
        refund.id, state, "", amount_minor, our_refund_id, _to_ms(refund.created), is_queued
    )
