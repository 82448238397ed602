"""A test double of Mollie's HTTP API: payments, refunds and settlements.

A `page` is the double's record of one payment and its hosted checkout page.
"""

import re
from datetime import UTC, datetime
from decimal import Decimal
from http import HTTPStatus
from urllib.parse import urlencode, urlsplit

from tests.payment_doubles.double import Double, Payment, Refused

KEY, ACCESS_TOKEN = "live_1", "access_1"
"""The API key, and the organization's access token, which can read settlements."""
SETTLEMENT_PERMISSIONS = {
    "payments": "payments.read",
    "refunds": "refunds.read",
    "chargebacks": "payments.read",
}
"""The permission that each list of a settlement requires in addition to `settlements.read`."""
OPEN_MINUTES = {"ideal": 15, "creditcard": 30, "paypal": 3 * 1440, "banktransfer": 12 * 1440}
"""The minutes until an unpaid payment expires, by payment method."""
_PRIVATE_HOST = re.compile(r"[^.]+|.*\.(localhost|local)|(127|10|192\.168)\.[\d.]+")
FIXED_TIMESTAMP = "2030-03-17T17:46:40+00:00"
_KIND_BY_SETTLEMENT_LIST = {"payments": "charge", "refunds": "refund", "chargebacks": "dispute"}
_MOLLIE_TYPE_BY_KIND = {
    "charge": "payment",
    "refund": "refund",
    "refund_failure": "returned-refund",
    "dispute": "chargeback",
    "dispute_reversal": "chargeback-reversal",
    "fee": "invoice-compensation",
    "payout": "outgoing-transfer",
    "reserve_release": "rolling-reserve-release",
}
_CURRENCIES_BY_DECIMALS = {
    0: "ISK JPY",
    2: "AED AUD BRL CAD CHF CZK DKK EUR GBP HKD HUF ILS MXN MYR NOK NZD PHP PLN RON SEK SGD THB TWD USD ZAR",
}
DECIMALS_BY_CURRENCY = {
    code: digits for digits, codes in _CURRENCIES_BY_DECIMALS.items() for code in codes.split()
}
"""How many decimals Mollie's amounts have."""
METHODS = {
    "creditcard": DECIMALS_BY_CURRENCY,
    "paypal": DECIMALS_BY_CURRENCY,
    "ideal": ("EUR",),
    "banktransfer": ("EUR",),
    "twint": ("CHF",),
}
"""The methods that are activated by default, with their currencies."""


_PROFILE = {
    "resource": "profile",
    "name": "Acme",
    "website": "https://example.org",
    "email": "acme@example.org",
    "phone": "+31200000000",
    "businessCategory": None,
    "status": "verified",
    "createdAt": FIXED_TIMESTAMP,
    "_links": {},
}
_OTHER_SHOP_PAYMENT = {
    "amount": {"currency": "EUR", "value": "12.00"},
    "description": "Order 12345",
    "redirectUrl": "https://shop.example.org/thanks",
    "metadata": "order 12345",
}


class MollieDouble(Double):
    """A fake Mollie account, which an unrelated shop also uses.

    Webhooks contain only the payment's id, and are sent only for payments with a `webhookUrl`. They are
    delivered to `endpoint` instead of that public address.
    """

    name = "mollie"
    secret = KEY
    activated = METHODS
    account_id = "1"
    token_permissions = frozenset({"settlements.read", "balances.read", *SETTLEMENT_PERMISSIONS.values()})

    @property
    def account(self):
        """The body of `PUT /v1/payment-account`."""
        methods = ["creditcard", "paypal"]
        return {
            "provider": self.name,
            "secret": self.secret,
            "books_secret": ACCESS_TOKEN,
            "methods": methods,
        }

    def payment_id(self, page):
        """Return Veltrix's id of a payment."""
        return page.sent["metadata"]["payment"]

    def minor(self, page, amount=None):
        """Convert `amount`, by default the payment's total, to minor units."""
        return int(
            (_payment_amount(page) if amount is None else amount)
            * 10 ** DECIMALS_BY_CURRENCY[page.sent["amount"]["currency"]]
        )

    def methods(self, page):
        """Return the payment methods that the checkout page offers."""
        return page.sent.get("method") or list(self.activated)

    def sell_in_other_shop(self, metadata):
        with self.lock:
            self.pay(self._create_payment(_OTHER_SHOP_PAYMENT | {"metadata": metadata}).id)

    def pay(self, payment_id, method="creditcard"):
        """Pay on the checkout page. Return False if the payment is no longer open."""
        with self.lock:
            page = self._get_payment(payment_id)
            if page.state != "open":
                return False
            page.state, page.method = "paid", method
            if method != "paypal":  # PayPal pays the organizer directly
                self.record_transaction(
                    "charge",
                    _payment_amount(page),
                    Decimal("0.01") if "." in page.sent["amount"]["value"] else 1,  # a fee of one minor unit
                    page,
                )
            self._send_webhook(page)
            return True

    def dispute(self, payment_id):
        """Simulate a chargeback by the payer's bank."""
        with self.lock:
            self.payments[payment_id].disputed, self.payments[payment_id].dispute_status = True, "lost"
            self.record_transaction(
                "dispute", -_payment_amount(self.payments[payment_id]), fee=0, page=self.payments[payment_id]
            )
            self._send_webhook(self.payments[payment_id])

    def win_dispute(self, payment_id):
        """Simulate the reversal of a chargeback."""
        with self.lock:
            page = self.payments[payment_id]
            page.disputed, page.dispute_status = False, "won"
            self.record_transaction("dispute_reversal", _payment_amount(page), fee=0, page=page)
            self._send_webhook(page)

    def units(self, amount_minor):
        """Convert cents to Mollie's representation, a decimal amount."""
        return Decimal(amount_minor).scaleb(-2)

    def refund_in_dashboard(self, payment_id, amount_minor):
        """Simulate a refund in Mollie's dashboard, where metadata can be any text."""
        with self.lock:
            page = self.payments[payment_id]
            value = Decimal(amount_minor).scaleb(-DECIMALS_BY_CURRENCY[page.sent["amount"]["currency"]])
            self._refund(page, {"amount": {"value": value}, "metadata": "goodwill"})
            if self.has_balance:  # Mollie reports a refund only once it is processed
                self._send_webhook(page)

    def settle_refund(self, refund_id, state):
        """Set the final state of a refund, as Mollie does days later."""
        with self.lock:
            for page in self.payments.values():
                for candidate in page.refunds:
                    if candidate.id == refund_id:
                        if state in ("failed", "canceled") and candidate.state != "queued":
                            self.record_transaction(
                                "refund_failure", candidate.amount, fee=0, page=page, refund=candidate
                            )
                        candidate.state = "refunded" if state == "succeeded" else state
                        if state != "canceled":
                            self._send_webhook(page)

    def do(self, request):
        """Authorize a request and return its response body, or raise `Refused`."""
        if request.secret == ACCESS_TOKEN and request.path_segments in (["payments"], ["refunds"]):
            if f"{request.path_segments[0]}.read" not in self.token_permissions:
                raise _refusal(403, "The token lacks a permission")
            return self._list_response(request.path_segments[0], [], request, None)
        if request.secret != (
            ACCESS_TOKEN if request.path_segments[0] in ("settlements", "balances") else self.secret
        ):
            raise _refusal(401, "The key is not known")
        if request.path_segments[0] == "balances":
            return self._primary_balance(request)
        if request.path_segments[0] == "settlements":
            required_permissions = {
                "settlements.read",
                *(SETTLEMENT_PERMISSIONS[part] for part in request.path_segments[2:]),
            }
            if not required_permissions <= self.token_permissions:
                raise _refusal(403, "The token lacks a permission")
        return self._route(request)

    def _route(self, request):
        match request.method, *request.path_segments:
            case "POST", "payments":
                return self._payment(self._create_payment(request.sent))
            case "GET", "payments":
                pages = [
                    Payment("tr_other", _OTHER_SHOP_PAYMENT, "expired"),
                    *map(self._get_payment, self.payments),
                ]
                return self._list_response("payments", pages, request, self._payment)
            case "GET", "settlements":
                return self._list_response("settlements", self.payouts, request, self._settlement)
            case "GET", "settlements", payout if payout in {known.id for known in self.payouts}:
                return next(self._settlement(known) for known in self.payouts if known.id == payout)
            case "GET", "settlements", payout, part:
                kind = _KIND_BY_SETTLEMENT_LIST[part]
                transactions = [
                    transaction
                    for transaction in self.balance_transactions
                    if (transaction.payout, transaction.kind) == (payout, kind)
                ]
                return self._list_response(part, transactions, request, self._settlement_item)
            case "GET", "payments", payment:
                return self._payment(self._get_payment(payment))
            case "DELETE", "payments", payment:
                stored = self._get_payment(payment)
                if not self._is_cancelable(stored):
                    raise _refusal(422, "The payment cannot be cancelled")
                stored.state = "canceled"
                return self._payment(stored)
            case "POST", "payments", payment, "refunds":
                page = self._get_payment(payment)
                self._refuse_duplicate(page, Decimal(request.sent["amount"]["value"]))
                body = self._refund_object(page, self._refund(page, request.sent))
                return body | {"_links": self._links("self", "payment", "documentation")}
            case "GET", "payments", payment, "refunds":
                page = self._get_payment(payment)
                return self._list_response(
                    "refunds", page.refunds, request, lambda refund: self._refund_object(page, refund)
                )
            case "DELETE", "payments", payment, "refunds", refund_id:
                return self._cancel_refund(self._get_payment(payment), refund_id)
            case "GET", "profiles", "me":
                links = {"dashboard": self._link(f"/dashboard/org_{self.account_id}/settings/profiles/pfl_1")}
                return _PROFILE | {"id": "pfl_1", "mode": self.mode, "_links": links}
        raise _refusal(404, "No such resource")

    def _primary_balance(self, request):
        if "balances.read" not in self.token_permissions:
            raise _refusal(403, "The token lacks a permission")
        assert ("testmode" in request.sent) == (self.mode == "test"), (
            "the token reads the other mode's balance"
        )
        if request.path_segments[-1] == "transactions":
            return self._list_response(
                "balance_transactions", self.transactions(), request, self._transaction
            )
        return {
            "resource": "balance",
            "id": "bal_1",
            "mode": "live",
            "createdAt": FIXED_TIMESTAMP,
            "currency": self.currency,
            "description": "Primary balance",
            "status": "active",
            "availableAmount": _money(self.balance, self.currency),
            "pendingAmount": _money(0, self.currency),
            "_links": self._links("self", "documentation"),
        }

    def _transaction(self, transaction):
        return {
            "resource": "balance-transaction",
            "id": transaction.id,
            "type": _MOLLIE_TYPE_BY_KIND[transaction.kind],
            "initialAmount": _money(transaction.amount, self.currency),
            "resultAmount": _money(transaction.amount - transaction.fee - transaction.reserve, self.currency),
            "deductionDetails": {
                "fees": _money(-transaction.fee, self.currency),
                "reservations": _money(-transaction.reserve, self.currency),
            },
            "createdAt": datetime.fromtimestamp(transaction.at_s, UTC).isoformat(),
            "context": {_MOLLIE_TYPE_BY_KIND[transaction.kind]: {"paymentId": transaction.page.id}}
            if transaction.page
            else None,
        }

    def _cancel_refund(self, page, refund_id):
        (refund,) = [refund for refund in page.refunds if refund.id == refund_id]
        if refund.state not in ("queued", "pending"):
            raise _refusal(422, "The refund cannot be cancelled")
        refund.state = "canceled"
        return {}

    def _create_payment(self, fields):
        amount = fields["amount"]
        if len(amount["value"].partition(".")[2]) != DECIMALS_BY_CURRENCY.get(amount["currency"]):
            raise _refusal(422, "The amount is invalid", field="amount")
        if any(amount["currency"] not in self.activated.get(name, ()) for name in fields.get("method", ())):
            raise _refusal(422, "The method is not activated", field="method")
        if "webhookUrl" in fields and _PRIVATE_HOST.fullmatch(urlsplit(fields["webhookUrl"]).hostname):
            raise _refusal(422, "The webhook cannot be reached", field="webhookUrl")
        payment = Payment(self.new_id("tr_"), fields)
        self.payments[payment.id], self._created_s[payment.id] = payment, self.now_s()
        return payment

    def _get_payment(self, payment_id):
        if payment_id not in self.payments:
            raise _refusal(404, "No such payment")
        page = self.payments[payment_id]
        open_s = 60 * max(OPEN_MINUTES.get(method, 15) for method in self.methods(page))
        if page.state == "open" and self._age_s(page) >= open_s:
            page.state = "expired"
            self._send_webhook(page)
        return page

    def _age_s(self, item):
        return self.now_s() - self._created_s.get(item.id, self.now_s())

    def _created_at(self, item):
        created_s = int(self._created_s.get(item.id, self.now_s()))
        return datetime.fromtimestamp(created_s, UTC).isoformat()

    def _is_cancelable(self, page):
        return page.state == "open" and self.methods(page) == ["banktransfer"]

    def _refuse_duplicate(self, page, amount):
        if any(
            refund.amount == amount and self._age_s(refund) < self.duplicate_window_s
            for refund in page.refunds
        ):
            self.duplicate_refunds += 1
            raise _refusal(409, "A duplicate refund has been detected")

    def _refund(self, page, fields):
        amount = Decimal(fields["amount"]["value"])
        if page.state != "paid" or page.refunded + amount > Decimal(page.sent["amount"]["value"]):
            raise _refusal(422, "The amount cannot be refunded", field="amount")
        refund = self.add_refund(page, amount, fields["metadata"])
        self._created_s[refund.id] = self.now_s()
        return refund

    def _list_response(self, name, items, request, serialize):
        """Return one page of a list, with a link to the next page."""
        page_items, remaining = self.paginate(items, request.sent.get("from"), after=False)
        next_link = self._link(f"{request.path}?from={remaining[0].id}&limit=250") if remaining else None
        links = self._links("self", "documentation") | {"previous": None, "next": next_link}
        return {
            "count": len(page_items),
            "_embedded": {name: [serialize(item) for item in page_items]},
            "_links": links,
        }

    def _link(self, path):
        return {"href": self.url + path, "type": "application/hal+json"}

    def _links(self, *names):
        return {name: self._link(f"/{name}") for name in names}

    def _settlement(self, payout):
        fees = [
            transaction
            for transaction in self.balance_transactions
            if transaction.payout == payout.id and transaction.fee
        ]
        costs = [_cost(_money(transaction.fee, payout.currency)) for transaction in fees]
        return {
            "resource": "settlement",
            "balanceId": "bal_1",
            "_links": self._links("self"),
            "id": payout.id,
            "status": "paidout",
            "amount": _money(payout.amount, payout.currency),
            "createdAt": FIXED_TIMESTAMP,
            "settledAt": FIXED_TIMESTAMP,
            "periods": {"2030": {"3": {"costs": costs}}},
        }

    def _settlement_item(self, transaction):
        """Serialize a transaction as a settlement's payment, refund or chargeback."""
        currency = transaction.page.sent["amount"]["currency"]
        amount = _money(
            transaction.refund.amount if transaction.refund else _payment_amount(transaction.page), currency
        )
        body = {"id": transaction.id, "amount": amount, "createdAt": FIXED_TIMESTAMP, "mode": "live"}
        body["settlementAmount"] = _money(transaction.amount, self.account_currency or currency)
        if transaction.kind == "charge":
            body = self._payment(transaction.page) | body
        elif transaction.kind == "refund":
            body = self._refund_object(transaction.page, transaction.refund) | body | {"status": "refunded"}
        else:
            links = self._links("self", "payment")
            body |= {"resource": "chargeback", "paymentId": transaction.page.id, "_links": links}
        return body

    def _payment(self, page):
        links = {"checkout": self._link(f"/pay/{page.id}")} if page.state == "open" else {}
        if page.state == "paid" and self.mode == "test":
            links = {"changePaymentState": self._link(f"/change/{page.id}")}
        body = {
            "resource": "payment",
            "mode": self.mode,
            "profileId": "pfl_1",
            "method": page.method,
            "sequenceType": "oneoff",
            "isCancelable": self._is_cancelable(page),
            "id": page.id,
            "status": page.state,
            "amount": page.sent["amount"],
            "metadata": page.sent["metadata"],
            "description": page.sent["description"],
            "redirectUrl": page.sent["redirectUrl"],
            "details": {"cardHolder": "Card Holder", "cardNumber": None},
            "amountRefunded": _money(page.refunded, page.sent["amount"]["currency"]),
            "createdAt": self._created_at(page),
            "_links": self._links("self", "dashboard") | links,
        }
        return body | ({"amountChargedBack": page.sent["amount"]} if page.disputed else {})

    def _refund_object(self, page, refund):
        return {
            "resource": "refund",
            "id": refund.id,
            "mode": self.mode,
            "description": None,
            "paymentId": page.id,
            "amount": _money(refund.amount, page.sent["amount"]["currency"]),
            "status": refund.state,
            "metadata": refund.metadata,
            "createdAt": self._created_at(refund),
            "_links": self._links("self", "payment"),
        }

    def _send_webhook(self, page):
        if "webhookUrl" in page.sent:
            headers = {"content-type": "application/x-www-form-urlencoded"}
            query = urlsplit(page.sent["webhookUrl"]).query
            url = f"{self.endpoint}?{query}" if self.endpoint and query else self.endpoint
            self.queue_webhook((url, headers, urlencode({"id": page.id}).encode()))


def _payment_amount(page):
    return Decimal(page.sent["amount"]["value"])


def _money(value, currency):
    return {"currency": currency, "value": f"{value:.{DECIMALS_BY_CURRENCY[currency]}f}"}


def _cost(amount):
    rate = {"fixed": amount, "percentage": "0"}
    amounts = {"amountNet": amount, "amountVat": None, "amountGross": amount}
    return {"description": "Cards", "method": "creditcard", "count": 1, "rate": rate} | amounts


def _refusal(status, detail, **more):
    return Refused(status, {"status": status, "title": HTTPStatus(status).phrase, "detail": detail, **more})
