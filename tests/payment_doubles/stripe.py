"""A test double of Stripe's HTTP API: Checkout sessions, refunds, disputes and payouts.

A `page` is the double's record of one payment and its hosted checkout page, and `sent` holds a request's
fields. Serializers with `expand=True` include nested objects instead of their ids.
"""

import hashlib
import hmac
import json
import re
import time

from tests.payment_doubles.double import Double, Payment, Refused

_CURRENCIES_BY_DECIMALS = {
    0: "BIF CLP DJF GNF JPY KMF KRW MGA PYG RWF VND VUV XAF XOF XPF",
    2: (
        "AED AFN ALL AMD AOA ARS AUD AWG AZN BAM BBD BDT BMD BND BOB BRL BSD BWP BYN BZD CAD CDF CHF CNY COP "
        "CRC CVE CZK DKK DOP DZD EGP ETB EUR FJD FKP GBP GEL GIP GMD GTQ GYD HKD HNL HTG HUF IDR ILS INR ISK "
        "JMD KES KGS KHR KYD KZT LAK LBP LKR LRD LSL MAD MDL MKD MMK MNT MOP MUR MVR MWK MXN MYR MZN NAD NGN "
        "NIO NOK NPR NZD PAB PEN PGK PHP PKR PLN QAR RON RSD SAR SBD SCR SEK SGD SHP SLE SOS SRD STN SZL THB "
        "TJS TOP TRY TTD TWD TZS UAH UGX USD UYU UZS WST XCD YER ZAR ZMW"
    ),
    3: "BHD JOD KWD OMR TND",
}
DECIMALS_BY_CURRENCY = {
    code: digits for digits, codes in _CURRENCIES_BY_DECIMALS.items() for code in codes.split()
}
"""How many decimals Stripe's amounts have."""
AMOUNT_MULTIPLES = {"ISK": 100, "UGX": 100} | dict.fromkeys(_CURRENCIES_BY_DECIMALS[3].split(), 10)
"""The number by which an amount must be divisible, by currency."""
METHODS = {
    "card": DECIMALS_BY_CURRENCY,
    "paypal": ("CHF", "EUR", "GBP", "USD"),
    "ideal": ("EUR",),
    "twint": ("CHF",),
}
"""The activated payment methods, with their currencies."""
LOCALES = {"auto", "da", "de", "en", "es", "fr", "it", "ja", "nl", "pl", "pt"}
DISPUTE_FEE = 1500
DISPUTE_RESPONSE_S = 10 * 86_400
KEY, NARROW_KEY = "rk_live_1", "rk_live_narrow"
"""Two API keys. `NARROW_KEY` lacks the permission to read Stripe's fees."""
MINUTE_S = 60


def now_ms():
    """Return the current time, for webhook signatures."""
    return round(time.time() * 1000)


class StripeDouble(Double):
    """A fake Stripe account, which sends signed webhooks to `endpoint`."""

    name = "stripe"
    endpoint_status = "enabled"
    endpoint_description = None
    endpoint_version = "2026-09-30.endive"
    endpoint_events = ("*",)
    account_id = "acct_1Acme"
    activated = METHODS
    read_only_resources = ()
    """The resources that the API key may not write, named by their first path segment."""
    unreadable_resources = ()
    managed_payments = "off"
    """Whether Managed Payments is `off` or `on` by default, or its parameter is `unknown` to the account."""
    secret = KEY
    signing_secret = "whsec_test"

    @property
    def account(self):
        """The body of `PUT /v1/payment-account`."""
        return {"provider": self.name, "secret": self.secret, "notice_secret": self.signing_secret}

    def methods(self, page):
        """Return the payment methods that the checkout page offers."""
        return [name for field, name in page.sent.items() if field.startswith("payment_method_types")]

    def payment_id(self, page):
        """Return Veltrix's id of a payment."""
        return page.sent["client_reference_id"]

    def minor(self, page, amount=None):
        """Return `amount`, by default the payment's total, in minor units."""
        return _amount(page) if amount is None else amount

    def has_expired(self, page):
        return self.now_s() >= int(page.sent["expires_at"])

    def pay(self, session):
        """Pay on the checkout page. Return False if the session is no longer open."""
        with self.lock:
            page = self._get_session(session)
            if page.state != "open":
                return False
            page.state = "complete"
            self.record_transaction("charge", _amount(page), fee=_amount(page) // 50, page=page)
            self._send_webhook("checkout.session.completed", self._session(page))
            return True

    def dispute(self, session):
        """Open a dispute, which withdraws the amount and a fee from the balance."""
        with self.lock:
            self.payments[session].disputed = True
            self.payments[session].dispute_status = "needs_response"
            self.payments[session].respond_by_s = round(self.now_s()) + DISPUTE_RESPONSE_S
            self.record_transaction(
                "dispute", -_amount(self.payments[session]), DISPUTE_FEE, self.payments[session]
            )
            self._send_webhook(
                "charge.dispute.created", {"object": "dispute", "payment_intent": f"pi_{session}"}
            )

    def set_dispute_status(self, session, status):
        """Change a dispute's status without moving money, as in an inquiry."""
        with self.lock:
            self.payments[session].disputed, self.payments[session].dispute_status = True, status
            self._send_webhook(
                "charge.dispute.updated", {"object": "dispute", "payment_intent": f"pi_{session}"}
            )

    def units(self, amount_minor):
        """Convert cents to Stripe's representation, which is the same."""
        return amount_minor

    def lose_dispute(self, session):
        """Close a dispute as lost, so that the money stays withdrawn."""
        with self.lock:
            self.payments[session].dispute_status = "lost"
            self._send_webhook(
                "charge.dispute.closed", {"object": "dispute", "payment_intent": f"pi_{session}"}
            )

    def win_dispute(self, session):
        """Close a dispute as won, and return the amount to the balance."""
        with self.lock:
            self.payments[session].dispute_status = "won"
            self.record_transaction(
                "dispute_reversal", _amount(self.payments[session]), fee=0, page=self.payments[session]
            )
            self._send_webhook(
                "charge.dispute.closed", {"object": "dispute", "payment_intent": f"pi_{session}"}
            )

    def refund_in_dashboard(self, session, amount):
        """Simulate a refund that the organizer makes in Stripe's dashboard."""
        with self.lock:
            page = self.payments[session]
            self._send_webhook("refund.created", self._refund_object(self.add_refund(page, amount, {})))
            self._send_webhook("charge.refunded", self._intent(page, expand=False) | {"object": "charge"})

    def settle_refund(self, refund, state):
        """Set the final state of a refund, as Stripe does days later."""
        with self.lock:
            stored = next(
                candidate
                for page in self.payments.values()
                for candidate in page.refunds
                if candidate.id == refund
            )
            if state == "failed" and stored.state != "queued":
                self.record_transaction("refund_failure", stored.amount, refund=stored)
            stored.state = state
            self._send_webhook("refund.updated", self._refund_object(stored))

    def do(self, request):
        """Authorize a request and return its response body, or raise `Refused`."""
        if request.secret not in (self.secret, NARROW_KEY):
            raise Refused(401, _error(f"Invalid API Key provided: {_masked(request.secret)}"))
        if request.method == "POST" and request.path_segments[0] in self.read_only_resources:
            raise _forbidden(request, f"rak_{request.path_segments[0]}_write")
        if request.path_segments[0] in self.unreadable_resources:
            raise _forbidden(request, f"rak_{request.path_segments[0]}_read")
        if request.secret == NARROW_KEY and (
            "expand[]" in request.sent or request.path_segments[0] == "payouts"
        ):
            raise _forbidden(request, "rak_balance_read")
        match request.method, *request.path_segments:
            case "POST", "checkout", "sessions":
                return self._session(self._create_session(request.sent))
            case "GET", "checkout", "sessions":
                page, remaining = self.paginate(
                    self.payments.values(), request.sent.get("starting_after"), after=True
                )
                sessions = [self._session(item, expand="expand[]" in request.sent) for item in page]
                return {"data": sessions, "has_more": bool(remaining)}
            case "GET", "checkout", "sessions", session:
                return self._session(self._get_session(session), expand="expand[]" in request.sent)
            case "POST", "checkout", "sessions", session, "expire":
                stored = self._get_session(session)
                if stored.state != "open":
                    raise Refused(400, {"error": {"param": "session"}})
                stored.state = "expired"
                if self.payment_id(stored).startswith("chk_"):  # only the account check depends on it
                    self._send_webhook("checkout.session.expired", self._session(stored))
                return self._session(stored)
            case "POST", "refunds":
                return self._refund_object(self._refund(request.sent))
            case "GET", "refunds":
                pages = (
                    [self._session_of_intent(request.sent)]
                    if "payment_intent" in request.sent
                    else self.payments.values()
                )
                refunds = [refund for page in pages for refund in page.refunds]
                listed, remaining = self.paginate(refunds, request.sent.get("starting_after"), after=True)
                return {
                    "data": [self._refund_object(refund) for refund in listed],
                    "has_more": bool(remaining),
                }
            case "GET", "payment_intents", intent:
                return self._intent(self._get_session(intent.removeprefix("pi_")), expand=False)
            case "GET", "account":
                return {"id": self.account_id, "business_profile": {"name": "Acme"}}
        return (
            self._webhooks(request)
            if request.path_segments[0] == "webhook_endpoints"
            else self._handle_accounting(request)
        )

    def _webhooks(self, request):
        if request.method == "DELETE":
            self.endpoint, self.signing_secret = "", f"{self.signing_secret}_next"
            return {"id": "we_1", "deleted": True}
        if request.method == "POST":
            self.endpoint, self.endpoint_description = request.sent["url"], request.sent["description"]
            self.endpoint_events = [
                event for name, event in request.sent.items() if name.startswith("enabled_events")
            ]
        endpoint = {
            "id": "we_1",
            "description": self.endpoint_description,
            "url": self.endpoint,
            "status": self.endpoint_status,
            "api_version": self.endpoint_version,
            "enabled_events": list(self.endpoint_events),
        }
        return (
            endpoint | {"secret": self.signing_secret} if request.method == "POST" else {"data": [endpoint]}
        )

    def _handle_accounting(self, request):
        """Answer a request about payouts and disputes."""
        match request.method, *request.path_segments:
            case "GET", "payment_intents" | "charges":
                return {"data": []}
            case "GET", "payouts":
                page_items, remaining = self.paginate(
                    self.payouts, request.sent.get("starting_after"), after=True
                )
                return {"data": [_payout(item) for item in page_items], "has_more": bool(remaining)}
            case "GET", "payouts", payout if payout in {known.id for known in self.payouts}:
                return next(_payout(item) for item in self.payouts if item.id == payout)
            case "GET", "balance":
                return {
                    "available": [{"amount": self.balance, "currency": self.currency.lower()}],
                    "pending": [],
                }
            case "GET", "balance_transactions" if "payout" not in request.sent:
                transactions = [
                    item
                    for item in self.transactions()
                    if item.at_s >= int(request.sent.get("created[gte]", 0))
                ]
                page_items, remaining = self.paginate(
                    transactions, request.sent.get("starting_after"), after=True
                )
                return {
                    "data": [self._expanded_transaction(item, self.currency) for item in page_items],
                    "has_more": bool(remaining),
                }
            case "GET", "balance_transactions":
                payout = next(item for item in self.payouts if item.id == request.sent["payout"])
                if not payout.automatic:
                    raise Refused(400, {"error": {"message": "Only automatic payouts can be filtered on."}})
                transactions = [item for item in self.balance_transactions if item.payout == payout.id]
                page_items, remaining = self.paginate(
                    transactions, request.sent.get("starting_after"), after=True
                )
                return {
                    "data": [self._expanded_transaction(item, payout.currency) for item in page_items],
                    "has_more": bool(remaining),
                }
            case "GET", "disputes":
                return {
                    "data": [self._dispute(self._session_of_intent(request.sent))]
                    if "payment_intent" in request.sent
                    else []
                }
        raise Refused(404, {"error": {"code": "resource_missing"}})

    def _create_session(self, sent):
        """Create a session, after validating its parameters as Stripe does."""
        amount = int(sent["line_items[0][price_data][unit_amount]"])
        currency = _currency(sent)
        lifetime_s = int(sent["expires_at"]) - self.now_s()
        methods = [name for field, name in sent.items() if field.startswith("payment_method_types")]
        self._check_managed_payments(sent)
        invalid_params = {
            "payment_method_types": any(currency not in self.activated.get(name, ()) for name in methods),
            "currency": currency not in DECIMALS_BY_CURRENCY,
            "unit_amount": amount % AMOUNT_MULTIPLES.get(currency, 1),
            "expires_at": not 30 * MINUTE_S <= lifetime_s <= 24 * 60 * MINUTE_S,
            "locale": sent["locale"] not in LOCALES,
            "customer_email": not re.fullmatch(r"[!-~]+@[!-~]+", sent.get("customer_email", "a@b")),
        }
        if param := next((name for name, is_wrong in invalid_params.items() if is_wrong), None):
            raise Refused(400, _error(f"Invalid value: {sent.get(param, param)}", param=param))
        payment = Payment(self.new_id(f"cs_{self.mode}_"), sent)
        self.payments[payment.id] = payment
        return payment

    def _check_managed_payments(self, sent):
        """As the seller, Stripe chooses the payment methods, and needs the tax code of a digital product."""
        enabled = sent.get("managed_payments[enabled]")
        if enabled and self.managed_payments == "unknown":
            raise Refused(400, _error("Unknown parameter", "parameter_unknown", "managed_payments"))
        is_managed = enabled == "true" if enabled else self.managed_payments == "on"
        has_tax_code = "line_items[0][price_data][product_data][tax_code]" in sent
        if is_managed and ("payment_method_types[0]" in sent or not has_tax_code):
            raise Refused(400, _error("Managed Payments needs a tax code, and takes no list of methods."))

    def _get_session(self, session):
        if session not in self.payments:
            raise Refused(404, {"error": {"code": "resource_missing"}})
        page = self.payments[session]
        if page.state == "open" and self.has_expired(page):
            page.state = "expired"
        return page

    def _session_of_intent(self, sent):
        return self._get_session(sent["payment_intent"].removeprefix("pi_"))

    def _refund(self, sent):
        page = self._session_of_intent(sent)
        amount = int(sent["amount"])
        if page.state != "complete" or page.refunded + amount > _amount(page):
            raise Refused(400, {"error": {"code": "charge_already_refunded"}})
        metadata = {name: sent[f"metadata[{name}]"] for name in ("payment", "refund")}
        return self.add_refund(page, amount, metadata)

    def _refund_object(self, refund):
        (page,) = [page for page in self.payments.values() if refund in page.refunds]
        body = {
            "id": refund.id,
            "object": "refund",
            "amount": refund.amount,
            "status": refund.state,
            "metadata": refund.metadata,
            "payment_intent": f"pi_{page.id}",
        }
        details = {
            "queued": {"status": "pending", "pending_reason": "insufficient_funds"},
            "pending": {"pending_reason": "processing"},
            "failed": {"failure_reason": refund.failure},
        }
        return body | details.get(refund.state, {})

    def _dispute(self, page):
        """Return a dispute, with its amount in the payment's currency and its transactions in the
        account's.
        """
        transactions = [
            self._transaction(transaction)
            for transaction in self.balance_transactions
            if transaction.kind.startswith("dispute") and transaction.page is page
        ]
        currency = _currency(page.sent).lower()
        return {
            "amount": _amount(page),
            "currency": currency,
            "balance_transactions": transactions,
            "status": page.dispute_status,
            "evidence_details": {"due_by": page.respond_by_s},
        }

    def _transaction(self, transaction):
        amounts = {
            "amount": transaction.amount,
            "fee": transaction.fee,
            "currency": self._balance_currency(transaction.page),
        }
        return {
            "id": transaction.id,
            "created": transaction.at_s,
            "reporting_category": transaction.kind,
        } | amounts

    def _balance_currency(self, page):
        return (self.account_currency or _currency(page.sent)).lower()

    def _session(self, page, *, expand=False):
        paid = page.state == "complete"
        return {
            "id": page.id,
            "object": "checkout.session",
            "livemode": self.mode == "live",
            "client_reference_id": page.sent["client_reference_id"],
            "success_url": page.sent["success_url"],
            "customer_details": {"name": "Card Holder", "email": page.sent.get("customer_email")},
            "status": page.state,
            "payment_status": "paid" if paid else "unpaid",
            "created": round(self.now_s()),
            "currency": _currency(page.sent).lower(),
            "amount_total": _amount(page),
            "url": f"{self.url}/pay/{page.id}" if page.state == "open" else None,
            "payment_intent": (self._intent(page, expand=True) if expand else f"pi_{page.id}")
            if paid
            else None,
        }

    def _expanded_transaction(self, transaction, currency):
        """Return a balance transaction with its `source` expanded."""
        source = {"object": transaction.kind}
        if transaction.refund is not None:
            source = self._refund_object(transaction.refund)
        elif transaction.kind.startswith("dispute"):
            source = {"object": "dispute", "payment_intent": f"pi_{transaction.page.id}"}
        elif transaction.page is not None:
            source["metadata"] = self._intent(transaction.page, expand=False)["metadata"]
        return {
            "id": transaction.id,
            "type": "adjustment" if transaction.kind.startswith("dispute") else transaction.kind,
            "reporting_category": transaction.kind,
            "amount": transaction.amount,
            "fee": transaction.fee,
            "currency": currency.lower(),
            "created": transaction.at_s,
            "source": source,
        }

    def _intent(self, page, *, expand):
        balance = next(
            (
                self._transaction(transaction)
                for transaction in self.balance_transactions
                if transaction.page is page
            ),
            None,
        )
        charge = {"balance_transaction": balance, "disputed": page.disputed, "amount_refunded": page.refunded}
        return {
            "id": f"pi_{page.id}",
            "metadata": {"payment": page.sent["payment_intent_data[metadata][payment]"]},
            "description": page.sent["payment_intent_data[description]"],
            "latest_charge": charge if expand else "ch_1",
        }

    def _send_webhook(self, kind, subject):
        body = json.dumps({"type": kind, "data": {"object": subject}}).encode()
        self.queue_webhook((self.endpoint, {"stripe-signature": self.signature(body)}, body))

    def signature(self, body, at_s=None):
        """Sign a body as Stripe does."""
        now_s = round(self.now_s() if at_s is None else at_s)
        code = hmac.new(self.signing_secret.encode(), b"%d." % now_s + body, hashlib.sha256).hexdigest()
        return f"t={now_s},v1={code}"


def _error(message, code=None, param=None):
    return {"error": {"type": "invalid_request_error", "message": message, "code": code, "param": param}}


def _masked(secret):
    return f"{secret[:8]}{'*' * 90}{secret[-4:]}"


def _forbidden(request, permission):
    denied = f"The key '{_masked(request.secret)}' lacks permissions on account 'acct_1Acme'."
    return Refused(403, _error(f"{denied} It needs the '{permission}' permission."))


def _currency(sent):
    return sent["line_items[0][price_data][currency]"].upper()


def _amount(page):
    return int(page.sent["line_items[0][price_data][unit_amount]"])


def _payout(payout):
    return {
        "id": payout.id,
        "status": "paid",
        "amount": payout.amount,
        "currency": payout.currency.lower(),
        "arrival_date": 1_900_000_000,
        "automatic": payout.automatic,
        "reconciliation_status": "completed" if payout.automatic else "not_applicable",
    }
