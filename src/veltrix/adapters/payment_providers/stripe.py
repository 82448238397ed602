"""The adapter for the payment provider Stripe, with its hosted Checkout page.

The private structs mirror Stripe's JSON, and are converted to the port's types. In the port's terms, a
payment is a Checkout session, its `reference` is the payment intent's id, a movement is a balance
transaction, a notice is a webhook, and a refund's `order` is our refund request. Amounts named `_minor` are
in ISO 4217 minor units.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final

import msgspec

from veltrix.adapters.outbound.route import DIRECT, Route
from veltrix.adapters.payment_providers.http import (
    HttpProvider,
    InvalidRequest,
    ProviderHttp,
    ProviderMetrics,
    minor_digits,
    refund_key,
)
from veltrix.adapters.payment_providers.methods import open_with_methods
from veltrix.domain.languages import best_tag
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_books import KnownPayment, Page, Payout, PayoutState
from veltrix.ports.payment_provider import (
    CheckoutRequest,
    Detour,
    DisputeStatus,
    Movement,
    MovementKind,
    NoticeEndpoint,
    NotPermitted,
    ProviderAccount,
    ProviderPayment,
    ProviderPaymentState,
    ProviderRefund,
    RefundOrder,
    RefundState,
    VerifiedAccount,
)
from veltrix.ports.payment_setup import Permission, ProviderTraits

VERSION: Final = "2026-08-26.dahlia"
"""The API version that this adapter uses; the tests check requests against Stripe's mock of it. Later
versions take `allowed_payment_method_types` instead of `payment_method_types`. Webhooks may have any version:
only ids are read from them."""

_URL: Final = "https://api.stripe.com"
_STRIPE_DECIMAL_PLACES: Final = {"ISK": 2, "UGX": 2, "MGA": 0}
"""Currencies whose amounts Stripe counts in other units than ISO 4217."""
_LOCALES: Final = (
    "bg cs da de el en es et fi fil fr hr hu id it ja ko lt lv ms mt nb nl pl pt ro ru sk sl sv th tr vi zh "
    "fr-CA pt-BR zh-TW zh-HK"
)
_SIGNATURE_TOLERANCE_S: Final = 300
_TIMESTAMP: Final = re.compile(rb"[0-9]{1,18}")
_EXPAND_BALANCE_TRANSACTION: Final = "payment_intent.latest_charge.balance_transaction"
_REFUND_STATES: Final = {
    "succeeded": RefundState.DONE,
    "failed": RefundState.FAILED,
    "canceled": RefundState.FAILED,
}
_UNANSWERED_DISPUTE_STATUSES: Final = ("needs_response", "warning_needs_response")
_DISPUTE_STATUSES: Final = {
    "warning_needs_response": DisputeStatus.INQUIRY,
    "warning_under_review": DisputeStatus.UNDER_REVIEW,
    "under_review": DisputeStatus.UNDER_REVIEW,
    "warning_closed": DisputeStatus.CLOSED,
    "prevented": DisputeStatus.CLOSED,
    "won": DisputeStatus.WON,
    "lost": DisputeStatus.LOST,
}
_UNSUPPORTED_CURRENCIES: Final = (
    "BOV BTN CHE CHW CLF COU CUP ERN GHS IQD IRR KPW LYD MRU MXV SDG SSP STN SVC SYP TMT USN UYI UYW VED VES "
    "ZWG"
)
_MINIMUM_MINOR: Final = {
    **dict.fromkeys(("AUD", "BRL", "CAD", "CHF", "EUR", "INR", "JPY", "NZD", "SGD", "USD"), 50),
    **dict.fromkeys(("AED", "MYR", "PLN", "RON"), 200),
    **dict.fromkeys(("NOK", "SEK"), 300),
    **dict.fromkeys(("MXN", "THB"), 1_000),
    "CZK": 1_500,
    "DKK": 250,
    "GBP": 30,
    "HKD": 400,
    "HUF": 17_500,
}
_PERMISSION_NAMES: Final = {
    **dict.fromkeys(("checkouts", "method", "test_payment"), "Checkout Sessions (Write)"),
    "payments": "Payment Intents (Read), Charges (Read)",
    **dict.fromkeys(("refunds", "test_refund"), "Refunds (Write)"),
    **dict.fromkeys(("disputes", "test_dispute"), "Disputes (Read)"),
    **dict.fromkeys(("balance", "test_balance"), "Balance (Read), Balance transaction sources (Read)"),
    "payouts": "Payouts (Read), Balance (Read)",
    "webhook": "Webhook Endpoints (Write)",
}
"""The permissions that each step of the account check needs, as Stripe names them."""
_READ_PROBES: Final = {
    Permission.CHECKOUTS: ("checkout/sessions",),
    Permission.PAYMENTS: ("payment_intents", "charges"),
    Permission.REFUNDS: ("refunds",),
    Permission.DISPUTES: ("disputes",),
    Permission.BALANCE: ("balance_transactions",),
    Permission.PAYOUTS: ("payouts",),
}
_WRITE_PROBES: Final[dict[Permission, tuple[str, dict[str, str]]]] = {
    Permission.CHECKOUTS: ("/v1/checkout/sessions/cs_veltrix_key_check/expire", {}),
    Permission.REFUNDS: ("/v1/refunds", {"payment_intent": "pi_veltrix_key_check"}),
}
"""Harmless requests that test write permissions on nonexistent objects: 403 means that the permission is
missing.
"""
_WEBHOOK_DESCRIPTION: Final = "Veltrix"
"""Marks the endpoints that Veltrix has created, and may therefore delete."""
_WEBHOOK_EVENTS: Final = (
    "checkout.session.completed",
    "checkout.session.expired",
    "checkout.session.async_payment_succeeded",
    "refund.created",
    "refund.updated",
    "refund.failed",
    "charge.dispute.created",
    "charge.dispute.updated",
    "charge.dispute.closed",
    "charge.dispute.funds_withdrawn",
    "charge.dispute.funds_reinstated",
)
_RESERVE_TYPE_MARKERS: Final = ("reserve", "payout_minimum_balance")
"""Substrings of the balance transaction types that withhold or release money."""
_PAGE_SIZE: Final = 100
_PAYOUT_STATES: Final = {
    "paid": PayoutState.DONE,
    "failed": PayoutState.FAILED,
    "canceled": PayoutState.FAILED,
}
_MOVEMENT_KINDS: Final = {
    "charge": MovementKind.PAYMENT,
    "refund": MovementKind.REFUND,
    "refund_failure": MovementKind.REFUND,
    "dispute": MovementKind.DISPUTE,
    "dispute_reversal": MovementKind.DISPUTE,
    "fee": MovementKind.FEE,
    "payout": MovementKind.PAYOUT,
    "payout_reversal": MovementKind.PAYOUT,
}


class _Amount(msgspec.Struct):
    amount: int
    currency: str


class _Balances(msgspec.Struct):
    available: list[_Amount] = []
    pending: list[_Amount] = []


class _Charge(msgspec.Struct):
    balance_transaction: _BalanceTransaction | str | None = None
    disputed: bool = False
    amount_refunded: int = 0


class _Intent(msgspec.Struct):
    id: str
    metadata: dict[str, str] = {}
    description: str | None = None
    latest_charge: _Charge | str | None = None


class _Session(msgspec.Struct):
    id: str
    status: str
    payment_status: str
    currency: str
    amount_total: int | None = None
    url: str | None = None
    livemode: bool | None = None
    payment_intent: _Intent | str | None = None


class _Customer(msgspec.Struct):
    name: str | None = None
    email: str | None = None


class _ListedSession(msgspec.Struct):
    """A Checkout session in a list. Sessions that other shops created may have no currency."""

    id: str
    payment_status: str
    currency: str | None = None
    amount_total: int | None = None
    payment_intent: _Intent | str | None = None
    client_reference_id: str | None = None
    created: int = 0
    success_url: str | None = None
    customer_details: _Customer | None = None


class _Sessions(msgspec.Struct):
    data: list[_ListedSession]
    has_more: bool = False


class _Payout(msgspec.Struct):
    id: str
    status: str
    amount: int
    currency: str
    arrival_date: int
    reconciliation_status: str = "completed"


class _Payouts(msgspec.Struct):
    data: list[_Payout]
    has_more: bool = False


class _Source(msgspec.Struct):
    """The object that a balance transaction or a webhook event refers to."""

    object: str = ""
    client_reference_id: str | None = None
    metadata: dict[str, str] | None = None
    payment_intent: str | None = None


class _BalanceTransaction(msgspec.Struct):
    fee: int
    currency: str
    id: str = ""
    type: str = ""
    amount: int = 0
    created: int = 0
    reporting_category: str = ""
    source: _Source | str | None = None


class _BalanceTransactions(msgspec.Struct):
    data: list[_BalanceTransaction]
    has_more: bool = False


class _Endpoint(msgspec.Struct):
    url: str
    status: str
    id: str = ""
    description: str | None = None
    enabled_events: list[str] = []
    secret: str = ""


class _Endpoints(msgspec.Struct):
    data: list[_Endpoint]


class _EvidenceDetails(msgspec.Struct, frozen=True):
    due_by: int | None = None


class _Dispute(msgspec.Struct):
    """A dispute. `amount` is in the payment's currency, and the balance transactions are in the account's."""

    amount: int = 0
    balance_transactions: list[_BalanceTransaction] = []
    status: str = ""
    evidence_details: _EvidenceDetails = _EvidenceDetails()


class _Disputes(msgspec.Struct):
    data: list[_Dispute]


class _Refund(msgspec.Struct):
    id: str
    amount: int
    status: str | None = None
    failure_reason: str | None = None
    pending_reason: str | None = None
    metadata: dict[str, str] | None = None
    created: int = 0


class _Refunds(msgspec.Struct):
    data: list[_Refund]
    has_more: bool = False


class _Profile(msgspec.Struct):
    name: str | None = None


class _Account(msgspec.Struct):
    id: str = ""
    business_profile: _Profile | None = None


class _IgnoredResponse(msgspec.Struct):
    """A response whose content is ignored."""


class _Data(msgspec.Struct):
    object: _Source


class _Event(msgspec.Struct):
    data: _Data


class Stripe(HttpProvider):
    """A client for Stripe's API. Tests override `url`."""

    traits = ProviderTraits(
        methods=("card", "paypal", "link", "ideal", "bancontact", "eps", "twint", "klarna"),
        currencies=frozenset(MINOR_DIGITS).difference(_UNSUPPORTED_CURRENCIES.split()),
        minimum_minor=_MINIMUM_MINOR,
        test_key_prefixes=("sk_test_", "rk_test_"),
        signs_webhooks=True,
        permission_names=_PERMISSION_NAMES,
    )

    def __init__(
        self, url: str = _URL, metrics: ProviderMetrics | None = None, route: Route = DIRECT
    ) -> None:
        self._http = ProviderHttp("Stripe", url, {"stripe-version": VERSION}, metrics, route)

    async def open(self, account: ProviderAccount, opening: CheckoutRequest) -> ProviderPayment:
        """Create a Checkout session.

        The parameters depend only on `opening`, because Stripe rejects a retry with different parameters.
        """
        form = {
            "mode": "payment",
            "client_reference_id": opening.id,
            "success_url": opening.success_url,
            "cancel_url": opening.cancel_url,
            "expires_at": str(opening.closes_ms // 1000),
            "locale": best_tag((opening.language,), _LOCALES.split()) or "auto",
            "line_items[0][quantity]": "1",
            "line_items[0][price_data][currency]": opening.currency.lower(),
            "line_items[0][price_data][unit_amount]": str(to_stripe(opening.amount_minor, opening.currency)),
            "line_items[0][price_data][product_data][name]": opening.title,
            "payment_intent_data[description]": opening.title,
            "payment_intent_data[metadata][payment]": opening.id,
        }
        if opening.email and opening.email.isascii():  # otherwise Stripe's page asks for an address
            form["customer_email"] = opening.email

        async def create(methods: Sequence[str], key: str) -> _Session:
            fields = form | {f"payment_method_types[{number}]": name for number, name in enumerate(methods)}
            return await self._create_session(account, fields, key)

        return _to_payment(await open_with_methods(create, opening, account.methods, self.traits.card_method))

    async def _create_session(self, account: ProviderAccount, form: dict[str, str], key: str) -> _Session:
        """Create a session in which the organizer is the seller.

        Some accounts default to Managed Payments, with which Stripe itself sells digital products. Others
        reject the parameter that turns it off. Each set of parameters needs its own idempotency key.
        """
        post = partial(self._http.request, "POST", "/v1/checkout/sessions", account.secret, _Session)
        try:
            return await post(key=f"{key}-unmanaged", form=form | {"managed_payments[enabled]": "false"})
        except Rejected as refusal:
            if not re.search("managed[_ ]payments", str(refusal), re.IGNORECASE):
                raise
        return await post(key=key, form=form)

    async def look(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Fetch the session's current state, including the fee if the API key may read it."""
        path = f"/v1/checkout/sessions/{payment}"
        try:
            session = await self._http.request(
                "GET", path, account.secret, _Session, query={"expand[]": _EXPAND_BALANCE_TRANSACTION}
            )
        except Rejected:
            session = await self._http.request("GET", path, account.secret, _Session)
        current = _to_payment(session)
        return await self._with_dispute(account, current, session.currency) if current.disputed else current

    async def close(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Expire the session. Stripe refuses that once it is complete."""
        path = f"/v1/checkout/sessions/{payment}/expire"
        try:
            return _to_payment(await self._http.request("POST", path, account.secret, _Session, form={}))
        except Rejected:
            return await self.look(account, payment)

    async def refund(self, account: ProviderAccount, order: RefundOrder) -> ProviderRefund:
        """Create a refund unless it already exists. Stripe forgets idempotency keys after some days."""
        for refund in await self.refunds(account, order.reference, order.currency):
            # `order` is our refund request, and `refund.order` is the id of the request behind a refund.
            if refund.order == order.id:
                return refund
        form = {
            "payment_intent": order.reference,
            "amount": str(to_stripe(order.amount_minor, order.currency)),
            "metadata[payment]": order.payment,
            "metadata[refund]": order.id,
        }
        key = refund_key(order)
        created = await self._http.request("POST", "/v1/refunds", account.secret, _Refund, key=key, form=form)
        return _to_refund(created, order.currency)

    async def refunds(self, account: ProviderAccount, reference: str, currency: str) -> list[ProviderRefund]:
        refunds = list[ProviderRefund]()
        while True:
            query = {"payment_intent": reference} | _page_after(refunds[-1].id if refunds else "")
            page = await self._http.request("GET", "/v1/refunds", account.secret, _Refunds, query=query)
            refunds += [_to_refund(refund, currency) for refund in page.data]
            if not (page.has_more and page.data):
                return refunds

    async def cancel_refund(self, account: ProviderAccount, reference: str, refund: str) -> None:
        raise Rejected("Stripe cancels only refunds that wait for the payer")

    async def check(self, account: ProviderAccount) -> VerifiedAccount:
        """Test the key's required permissions and identify the account. Reading its name is optional."""
        for permission in _WRITE_PROBES:
            await self.probe(account, permission)
        owner = await self._fetch_account(account)
        secret = account.secret
        name = (owner.business_profile or _Profile()).name or ""
        is_test_key = secret.startswith(self.traits.test_key_prefixes)
        is_restricted_key = secret.startswith("rk_")
        return VerifiedAccount(name, is_test_key, is_restricted_key, owner.id)

    async def _fetch_account(self, account: ProviderAccount) -> _Account:
        try:
            return await self._http.request("GET", "/v1/account", account.secret, _Account)
        except (NotPermitted, InvalidRequest):
            return _Account()

    async def probe(self, account: ProviderAccount, permission: Permission) -> None:
        query: dict[str, Any] = {"limit": 1}
        if permission is Permission.KEY:
            await self._fetch_account(account)
        elif permission is Permission.BALANCE:
            await self.balances(account)
            query["expand[]"] = "data.source"
        for resource in _READ_PROBES.get(permission, ()):
            await self._http.request("GET", f"/v1/{resource}", account.secret, _IgnoredResponse, query=query)
        if permission in _WRITE_PROBES:
            path, form = _WRITE_PROBES[permission]
            # Only the statuses 401 and 403 mean that the key lacks the permission.
            with suppress(InvalidRequest, Unavailable, OutcomeUnknown):
                await self._http.request("POST", path, account.secret, _IgnoredResponse, form=form)

    async def noticed(
        self, account: ProviderAccount, headers: Mapping[bytes, bytes], body: bytes, now_ms: int
    ) -> str | None:
        """Verify a webhook's signature, and return our id of the payment that it refers to."""
        if not _is_signed(account.notice_secret, headers.get(b"stripe-signature", b""), body, now_ms // 1000):
            raise Rejected("the signature does not match")
        try:
            source = msgspec.json.decode(body, type=_Event).data.object
        except msgspec.DecodeError:
            raise Rejected("it is no event of Stripe") from None
        return await self._our_payment_id(account, source) or None

    async def payouts(self, account: ProviderAccount, after: str = "") -> Page[Payout]:
        query = _page_after(after)
        page = await self._http.request("GET", "/v1/payouts", account.secret, _Payouts, query=query)
        return Page([_to_payout(payout) for payout in page.data], page.data[-1].id if page.has_more else "")

    async def payout(self, account: ProviderAccount, payout: str) -> Payout:
        return _to_payout(await self._http.request("GET", f"/v1/payouts/{payout}", account.secret, _Payout))

    async def movements(self, account: ProviderAccount, payout: str, after: str = "") -> Page[Movement]:
        """List the balance transactions in a payout, excluding the payout's own."""
        return await self._transactions(
            account, _page_after(after) | {"payout": payout}, excluded_type="payout"
        )

    async def transactions(self, account: ProviderAccount, since_ms: int, after: str = "") -> Page[Movement]:
        return await self._transactions(account, _page_after(after) | {"created[gte]": since_ms // 1000})

    async def _transactions(
        self, account: ProviderAccount, query: dict[str, Any], excluded_type: str | None = None
    ) -> Page[Movement]:
        path = "/v1/balance_transactions"
        query = query | {"expand[]": "data.source"}
        page = await self._http.request("GET", path, account.secret, _BalanceTransactions, query=query)
        movements = [
            _to_movement(item, await self._our_payment_id(account, item.source))
            for item in page.data
            if item.type != excluded_type
        ]
        return Page(movements, page.data[-1].id if page.has_more else "")

    async def balances(self, account: ProviderAccount) -> dict[str, int]:
        balances = await self._http.request("GET", "/v1/balance", account.secret, _Balances)
        sums = Counter[str]()
        for part in (*balances.available, *balances.pending):
            sums[part.currency.upper()] += from_stripe(part.amount, part.currency.upper())
        return dict(sums)

    async def payments(
        self, account: ProviderAccount, since_ms: int, until_ms: int, after: str = ""
    ) -> Page[KnownPayment]:
        """List paid sessions, with their refunded amounts if the key may read charges."""
        query = _page_after(after) | {
            "created[gte]": since_ms // 1000,
            "created[lte]": until_ms // 1000,
            "status": "complete",
        }
        path = "/v1/checkout/sessions"
        expand = {"expand[]": "data.payment_intent.latest_charge"}
        try:
            page = await self._http.request("GET", path, account.secret, _Sessions, query=query | expand)
        except Rejected:
            page = await self._http.request("GET", path, account.secret, _Sessions, query=query)
        paid = [
            _known_payment(session)
            for session in page.data
            if session.payment_status == "paid" and session.currency
        ]
        return Page(paid, page.data[-1].id if page.has_more else "")

    async def _our_payment_id(self, account: ProviderAccount, source: _Source | str | None) -> str:
        """Return our payment id for a Stripe object, or "" if it has none.

        Sessions have the id as their reference, and charges and our own refunds as metadata. Disputes and
        refunds made in the dashboard name only the payment intent.
        """
        if not isinstance(source, _Source):
            return ""
        metadata = source.metadata or {}
        if source.object in ("dispute", "refund") and source.payment_intent and "payment" not in metadata:
            path = f"/v1/payment_intents/{source.payment_intent}"
            metadata = (await self._http.request("GET", path, account.secret, _Intent)).metadata
        return source.client_reference_id or metadata.get("payment", "")

    async def _with_dispute(
        self, account: ProviderAccount, payment: ProviderPayment, currency: str
    ) -> ProviderPayment:
        """Return the payment with the cost, the deadline and the most urgent status of its disputes."""
        query = {"payment_intent": payment.reference, "limit": _PAGE_SIZE}
        try:
            disputes = await self._http.request("GET", "/v1/disputes", account.secret, _Disputes, query=query)
        except Rejected:
            return replace(payment, dispute_status=DisputeStatus.UNKNOWN)
        withdrawn = sum(_withdrawn_amount(dispute, currency) for dispute in disputes.data)
        withdrawn_minor = from_stripe(withdrawn, currency.upper())
        movements = [movement for dispute in disputes.data for movement in dispute.balance_transactions]
        fees = sum(movement.fee for movement in movements if movement.currency == currency)
        dispute_fee_minor = from_stripe(fees, currency.upper())
        total_fee_minor = None if payment.fee_minor is None else payment.fee_minor + dispute_fee_minor
        deadlines_s = [
            dispute.evidence_details.due_by
            for dispute in disputes.data
            if dispute.status in _UNANSWERED_DISPUTE_STATUSES
        ]
        statuses = {
            _DISPUTE_STATUSES.get(dispute.status, DisputeStatus.NEEDS_RESPONSE) for dispute in disputes.data
        }
        return replace(
            payment,
            # `DisputeStatus` lists the most urgent status first.
            dispute_status=next((status for status in DisputeStatus if status in statuses), None),
            movements=(
                *payment.movements,
                *(_to_movement(item, default=MovementKind.DISPUTE) for item in movements),
            ),
            withdrawn_minor=withdrawn_minor,
            respond_by_ms=min(filter(None, deadlines_s), default=0) * 1000,
            fee_minor=total_fee_minor,
        )

    async def _endpoints(self, account: ProviderAccount, url: str) -> list[_Endpoint]:
        path = "/v1/webhook_endpoints"
        query = {"limit": _PAGE_SIZE}
        listed = await self._http.request("GET", path, account.secret, _Endpoints, query=query)
        return [endpoint for endpoint in listed.data if endpoint.url == url]

    async def endpoint(self, account: ProviderAccount, url: str) -> NoticeEndpoint | None:
        """Return the state of the webhook endpoint for this URL, or None if there is none."""
        matching = await self._endpoints(account, url)
        enabled = [endpoint for endpoint in matching if endpoint.status == "enabled"]
        selected = {event for endpoint in enabled for event in endpoint.enabled_events}
        missing = tuple(event for event in _WEBHOOK_EVENTS if selected.isdisjoint((event, "*")))
        return NoticeEndpoint(bool(enabled), missing) if matching else None

    async def register_webhook(self, account: ProviderAccount, url: str) -> str:
        """Create a webhook endpoint and return its signing secret, or "" if an existing one is kept.

        Stripe shows a secret only once, so our own endpoints are replaced if their secret is not stored. An
        endpoint that somebody else created is kept. No second one is added, because the first endpoint's
        events would fail the check with the new secret.
        """
        existing = await self._endpoints(account, url)
        has_foreign_endpoint = any(endpoint.description != _WEBHOOK_DESCRIPTION for endpoint in existing)
        if has_foreign_endpoint or (existing and account.notice_secret):
            return ""
        for endpoint in existing:
            await self._http.request("DELETE", f"/v1/webhook_endpoints/{endpoint.id}", account.secret, object)
        form = {"url": url, "description": _WEBHOOK_DESCRIPTION}
        form |= {f"enabled_events[{number}]": event for number, event in enumerate(_WEBHOOK_EVENTS)}
        return (
            await self._http.request("POST", "/v1/webhook_endpoints", account.secret, _Endpoint, form=form)
        ).secret


def to_stripe(amount_minor: int, currency: str) -> int:
    """Convert minor units to Stripe's units. Raises `Rejected` if Stripe cannot represent the amount."""
    iso_digits = MINOR_DIGITS[currency]
    stripe_digits = _STRIPE_DECIMAL_PLACES.get(currency, iso_digits)
    amount, remainder = divmod(amount_minor * int(10**stripe_digits), int(10**iso_digits))
    if remainder or (iso_digits == 3 and amount % 10):  # Stripe requires a third decimal place to be 0
        raise Rejected(f"Stripe cannot take {amount_minor} in the smallest unit of {currency}")
    return amount


def from_stripe(amount: int, currency: str) -> int:
    """Convert Stripe's units to ISO 4217 minor units."""
    iso_digits = minor_digits(currency)
    return amount * int(10**iso_digits) // int(10 ** _STRIPE_DECIMAL_PLACES.get(currency, iso_digits))


def _to_payment(session: _Session) -> ProviderPayment:
    state = ProviderPaymentState.OPEN
    if session.status == "expired":
        state = ProviderPaymentState.CLOSED
    elif session.status == "complete" and session.payment_status == "paid":
        state = ProviderPaymentState.PAID
    currency = session.currency.upper()
    intent = session.payment_intent
    fee_minor = None
    # Stripe sends a related object only if the request expanded that field, and otherwise the object's id.
    charge = intent.latest_charge if isinstance(intent, _Intent) else None
    transaction = charge.balance_transaction if isinstance(charge, _Charge) else None
    # A fee in another currency is left unknown.
    if isinstance(transaction, _BalanceTransaction) and transaction.currency.upper() == currency:
        fee_minor = from_stripe(transaction.fee, currency)
    return ProviderPayment(
        session.id,
        state,
        session.url or "",
        intent.id if isinstance(intent, _Intent) else intent or "",
        from_stripe(session.amount_total or 0, currency) if state is ProviderPaymentState.PAID else 0,
        fee_minor,
        isinstance(charge, _Charge) and charge.disputed,
        refunded_minor=from_stripe(charge.amount_refunded, currency) if isinstance(charge, _Charge) else None,
        movements=(_to_movement(transaction, default=MovementKind.PAYMENT),)
        if isinstance(transaction, _BalanceTransaction)
        else (),
        is_test=None if session.livemode is None else not session.livemode,
    )


def _withdrawn_amount(dispute: _Dispute, currency: str) -> int:
    """Return the amount that a dispute has withdrawn, in the payment's currency.

    Amounts in another currency do not cancel out when a dispute is won, because the exchange rate has
    changed. In that case the money counts as withdrawn if there are more debits than credits.
    """
    movements = dispute.balance_transactions
    if all(movement.currency == currency for movement in movements):
        return -sum(movement.amount for movement in movements)
    debit_count = sum(movement.amount < 0 for movement in movements)
    credit_count = sum(movement.amount > 0 for movement in movements)
    return dispute.amount if debit_count > credit_count else 0


def _page_after(after: str) -> dict[str, Any]:
    return {"limit": _PAGE_SIZE} | ({"starting_after": after} if after else {})


def _to_payout(payout: _Payout) -> Payout:
    currency = payout.currency.upper()
    state = _PAYOUT_STATES.get(payout.status, PayoutState.ON_ITS_WAY)
    amount_minor = from_stripe(payout.amount, currency)
    is_itemized = payout.reconciliation_status == "completed"
    return Payout(payout.id, state, amount_minor, currency, payout.arrival_date * 1000, is_itemized)


def _to_movement(
    transaction: _BalanceTransaction, payment: str = "", default: MovementKind = MovementKind.OTHER
) -> Movement:
    currency = transaction.currency.upper()
    kind = _MOVEMENT_KINDS.get(transaction.reporting_category, default)
    amount, fee = from_stripe(transaction.amount, currency), from_stripe(transaction.fee, currency)
    if kind is MovementKind.FEE:  # a fee that belongs to no payment
        amount, fee = 0, fee - amount
    detour = Detour.RESERVE if any(part in transaction.type for part in _RESERVE_TYPE_MARKERS) else None
    return Movement(transaction.id, kind, amount, fee, currency, transaction.created * 1000, payment, detour)


def _known_payment(session: _ListedSession) -> KnownPayment:
    currency = (session.currency or "").upper()
    intent = session.payment_intent
    if not isinstance(intent, _Intent):
        intent = _Intent(intent or "")
    charge = intent.latest_charge
    customer = session.customer_details or _Customer()
    return KnownPayment(
        session.id,
        session.client_reference_id or "",
        from_stripe(session.amount_total or 0, currency),
        from_stripe(charge.amount_refunded, currency) if isinstance(charge, _Charge) else None,
        currency,
        session.created * 1000,
        disputed=isinstance(charge, _Charge) and charge.disputed,
        reference=intent.id,
        return_url=session.success_url or "",
        title=intent.description or "",
        payer_name=customer.name or "",
        payer_email=customer.email or "",
    )


def _to_refund(refund: _Refund, currency: str) -> ProviderRefund:
    return ProviderRefund(
        refund.id,
        _REFUND_STATES.get(refund.status or "", RefundState.ON_ITS_WAY),
        refund.failure_reason or "",
        from_stripe(refund.amount, currency),
        (refund.metadata or {}).get("refund", ""),
        refund.created * 1000,
        awaits_balance=refund.status == "pending" and refund.pending_reason == "insufficient_funds",
    )


def signature(secret: str, body: bytes, now_s: int) -> str:
    """Return the `Stripe-Signature` header for a webhook body."""
    return f"t={now_s},v1={_hmac_hex(secret, b'%d' % now_s, body).decode()}"


def _hmac_hex(secret: str, time: bytes, body: bytes) -> bytes:
    return hmac.new(secret.encode(), time + b"." + body, hashlib.sha256).hexdigest().encode()


def _is_signed(secret: str, header: bytes, body: bytes, now_s: int) -> bool:
    """Return whether the header has a recent timestamp and a signature that matches the secret."""
    parts = [part.partition(b"=") for part in header.split(b",")]
    times = [value for name, _, value in parts if name.strip() == b"t"]
    if not secret or len(times) != 1 or not _TIMESTAMP.fullmatch(times[0]):
        return False
    if abs(now_s - int(times[0])) > _SIGNATURE_TOLERANCE_S:
        return False
    expected = _hmac_hex(secret, times[0], body)
    return any(hmac.compare_digest(value, expected) for name, _, value in parts if name.strip() == b"v1")
