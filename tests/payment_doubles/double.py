"""The base class for fake payment providers, which record requests and can inject failures.

A variable named `page` holds a `Payment`, which also stands for its hosted checkout page.
"""

import json
import re
import threading
import time
from collections import defaultdict, deque
from dataclasses import dataclass, field
from decimal import Decimal
from enum import StrEnum
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from urllib.parse import parse_qsl, urlsplit
from urllib.request import Request, urlopen

import httpx

from veltrix.ports.errors import OutcomeUnknown


class Fault(StrEnum):
    """A failure to inject into the next non-GET request."""

    BUSY = "429, and nothing has happened"
    FAILED = "500 after the work; the same key gets the same 500"
    LOST = "no answer after the work"
    SLOW = "no answer, and the work is done when `finish` is called; until then the same key gets a 409"


@dataclass
class ProviderRequest:
    """A received request. `sent` holds its query and body fields, and `port` is the client's port."""

    method: str
    path: str
    secret: str
    idempotency_key: str
    sent: dict
    port: int = 0

    @property
    def path_segments(self):
        """The segments of the path, without the API version."""
        return self.path.strip("/").split("/")[1:]


@dataclass
class Payment:
    """A payment. `sent` holds the fields of the request that created it."""

    id: str
    sent: dict
    state: str = "open"
    disputed: bool = False
    dispute_status: str = "needs_response"
    respond_by_s: int | None = None
    refunds: list = field(default_factory=list)
    method: str = "creditcard"

    @property
    def refunded(self):
        """The sum of the refunds that have not failed, in the provider's units."""
        return sum(refund.amount for refund in self.refunds if refund.state not in ("failed", "canceled"))

    @property
    def queued(self):
        """The part of `refunded` that waits for balance."""
        return sum(refund.amount for refund in self.refunds if refund.state == "queued")


@dataclass
class Refund:
    """A refund. Its state is `queued` while the account's balance is insufficient."""

    id: str
    amount: object
    metadata: dict
    state: str = "pending"
    failure: str = "expired_or_canceled_card"


@dataclass
class BalanceTransaction:
    """A change of the account's balance. `page` is the related payment.

    `amount` is in the provider's units of the account's currency, excludes the fee, and is negative for
    outgoing money.
    """

    id: str
    kind: str
    amount: object
    fee: object
    page: Payment | None = None
    refund: Refund | None = None
    payout: str = ""
    at_s: int = 1_900_000_000
    reserve: object = 0


@dataclass
class Payout:
    """Money that was sent to the organizer's bank."""

    id: str
    amount: object
    currency: str
    automatic: bool = True
    at_s: int = 1_900_000_000


class Refused(Exception):
    """An error response from the provider. The arguments are the status and the body."""


class Double:
    """The state and behaviour shared by all fake providers. Subclasses handle requests in `do`.

    With `listening`, the provider serves HTTP on 127.0.0.1. Otherwise tests call `answer` directly. `now_s`
    is the clock. `per_second` and `per_endpoint` are rate limits in requests per second; 0 means unlimited.

    Each entry of `faults` affects one non-GET request. `on_step` is called "before" and "after" each request
    is processed. Webhooks wait in `notices` until a test calls `notify`, so they can be delayed, duplicated,
    reordered or dropped. With `prompt`, webhooks are sent immediately.

    Refunds are queued while `has_balance` is false. If `account_currency` is set, transactions are converted
    at `exchange_rate`; both currencies must have two decimals.
    """

    endpoint = ""
    """Where `notify` sends webhooks."""
    latency_s = 0.0
    """The delay of each HTTP response, in seconds."""

    def __init__(self, per_second=0, prompt=False, *, listening=True, now_s=time.time, per_endpoint=0):
        self.now_s = now_s
        self.payments = {}
        self.faults = deque()
        self.notices = []
        self.received_requests = []
        self.rate_limited_count = 0
        self.duplicate_refunds = 0
        self.duplicate_window_s = 3600  # Mollie refuses an equal refund for so long
        self.prompt = prompt
        self.balance_transactions = []
        self.payouts = []
        self.has_balance = True
        self.account_currency = ""
        self.exchange_rate = Decimal(1)
        self.page_size = 100
        self.on_step = lambda request, step: None
        self.lock = threading.RLock()
        self._per_second = per_second
        self._per_endpoint = per_endpoint
        self._request_times = defaultdict(deque)
        self._responses_by_key = {}
        self._created_s = {}
        self._delayed_requests = []
        self._numbers = count(1)
        self.url = "http://provider.invalid"
        if listening:
            self._server = ThreadingHTTPServer(("127.0.0.1", 0), _handler(self))
            self._server.socket.listen(128)
            self._server.daemon_threads = True
            self.url = f"http://127.0.0.1:{self._server.server_port}"
            threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    @property
    def mode(self):
        return "test" if "test_" in self.secret else "live"

    def close(self):
        """Stop listening."""
        self._server.shutdown()
        self._server.server_close()

    def respond(self, request: httpx.Request) -> httpx.Response:
        """Handle a request for an `httpx.MockTransport`."""
        response = self.answer(_parse(request.method, str(request.url), request.headers, request.content))
        if response is None:
            raise httpx.ReadTimeout("no answer")
        return httpx.Response(response[0], json=response[1])

    async def send(self, method, url, headers, body):
        """Handle a request in place of `Transport.send`, without a socket."""
        response = self.answer(_parse(method, url, headers, body))
        if response is None:
            raise OutcomeUnknown("the provider did not answer")
        return response[0], self.headers_for(response[0]), json.dumps(response[1]).encode()

    def headers_for(self, status):
        """Return the provider's own headers of a response."""
        return {}

    def new_id(self, prefix):
        """Return a unique id with this prefix."""
        return f"{prefix}{next(self._numbers):08d}"

    def notify(self, *notices):
        """Send the given webhooks, or all pending ones, and return the response statuses."""
        webhooks = notices or tuple(self.notices)
        self.notices = [notice for notice in self.notices if notice not in webhooks]
        return [_post(*notice) for notice in webhooks]

    def finish(self):
        """Process the requests that `Fault.SLOW` delayed."""
        with self.lock:
            for request in self._delayed_requests:
                self._responses_by_key[request.idempotency_key] = request.sent, self._process(request)
            self._delayed_requests.clear()

    def forget_keys(self):
        """Expire all idempotency keys, as a real provider does after some hours."""
        with self.lock:
            self._responses_by_key.clear()

    def record_transaction(self, kind, amount, fee=0, page=None, refund=None):
        """Record a balance transaction."""
        self.balance_transactions.append(
            BalanceTransaction(
                self.new_id("txn_"), kind, self.converted(amount), fee, page, refund, at_s=int(self.now_s())
            )
        )

    def transactions(self):
        """Return all balance transactions, including payouts, oldest first."""
        payouts = [
            BalanceTransaction(f"txn_{payout.id[3:]}", "payout", -payout.amount, fee=0, at_s=payout.at_s)
            for payout in self.payouts
        ]
        return sorted([*self.balance_transactions, *payouts], key=lambda transaction: transaction.id)

    @property
    def balance(self):
        return sum(
            transaction.amount - transaction.fee - transaction.reserve for transaction in self.transactions()
        )

    @property
    def currency(self):
        """The currency of the balance."""
        return self.account_currency or "EUR"

    def converted(self, amount):
        """Convert an amount to the account's currency."""
        exact = amount * self.exchange_rate
        return exact.quantize(amount) if isinstance(amount, Decimal) else round(exact)

    def add_refund(self, page, amount, metadata):
        refund = Refund(self.new_id("re_"), amount, metadata, "pending" if self.has_balance else "queued")
        page.refunds.append(refund)
        if self.has_balance:
            self.record_transaction("refund", -amount, fee=0, page=page, refund=refund)
        return refund

    def top_up(self):
        """Add funds to the account, which releases the queued refunds."""
        with self.lock:
            self.has_balance = True
            for page, refund in self._queued_refunds():
                self.record_transaction("refund", -refund.amount, fee=0, page=page, refund=refund)
                self.settle_refund(refund.id, "succeeded")

    def fail_queued_refunds(self):
        """Fail all queued refunds for insufficient funds."""
        with self.lock:
            for _, refund in self._queued_refunds():
                refund.failure = "insufficient_funds"
                self.settle_refund(refund.id, "failed")

    def _queued_refunds(self):
        pages = self.payments.values()
        return [(page, refund) for page in pages for refund in page.refunds if refund.state == "queued"]

    def pay_out(self, currency, *, automatic=True):
        """Pay out all transactions that are not yet in a payout, and return the payout."""
        with self.lock:
            unpaid_transactions = [entry for entry in self.balance_transactions if not entry.payout]
            amount = sum(transaction.amount - transaction.fee for transaction in unpaid_transactions)
            payout = Payout(self.new_id("po_"), amount, currency, automatic, int(self.now_s()))
            for entry in unpaid_transactions:
                entry.payout = payout.id
            self.payouts.append(payout)
            return payout

    def paginate(self, items, start, *, after):
        """Return one page of `items`, newest first, and the remaining items.

        The page begins at the id `start`, or just past it if `after` is true.
        """
        items = list(reversed(items))
        first = next((number for number, item in enumerate(items) if item.id == start), -1 if after else 0)
        first += 1 if after else 0
        return items[first : first + self.page_size], items[first + self.page_size :]

    def queue_webhook(self, notice):
        """Queue a webhook, given as (URL, headers, body)."""
        self.notices.append(notice)
        if self.prompt:
            threading.Thread(target=self.notify, args=(notice,), daemon=True).start()

    def answer(self, request):
        """Return the (status, body) for a request, or None if the response is lost."""
        with self.lock:
            self.received_requests.append(request)
            if self._is_rate_limited(request):
                self.rate_limited_count += 1
                return 429, {}
            if request.idempotency_key in self._responses_by_key:
                sent, response = self._responses_by_key[request.idempotency_key]
                return response if sent == request.sent else (400, {"error": {"code": "idempotency_error"}})
            fault = self.faults.popleft() if self.faults and request.method != "GET" else None
            if fault is Fault.BUSY:
                return 429, {}
            if fault is Fault.SLOW:
                self._delayed_requests.append(request)
                self._responses_by_key[request.idempotency_key] = request.sent, (409, {})
                return None
            self.on_step(request, "before")
            response = self._process(request)
            self.on_step(request, "after")
            if fault is Fault.FAILED:
                response = 500, {}
            if request.idempotency_key and response[0] != 400:  # a refused request may be corrected
                self._responses_by_key[request.idempotency_key] = request.sent, response
            return None if fault is Fault.LOST else response

    def _process(self, request):
        try:
            return 200, self.do(request)
        except Refused as refused:
            return refused.args

    def _is_rate_limited(self, request):
        """Return whether the request exceeds the total or per-endpoint limit per second."""
        now_s = time.monotonic()
        endpoint = request.method + re.sub(r"\d{8}", "", request.path)
        windows = (
            (self._request_times["total"], self._per_second),
            (self._request_times[endpoint], self._per_endpoint),
        )
        for timestamps, limit in windows:
            while timestamps and timestamps[0] <= now_s - 1:
                timestamps.popleft()
            if limit and len(timestamps) >= limit:
                return True
        for timestamps, _ in windows:
            timestamps.append(now_s)
        return False


def _parse(method, target, headers, body, port=0):
    url = urlsplit(target)
    is_json = headers.get("content-type", "") == "application/json"
    sent = dict(parse_qsl(url.query))
    sent |= json.loads(body) if is_json and body else dict(parse_qsl(body.decode()))
    secret = headers.get("authorization", "").removeprefix("Bearer ")
    return ProviderRequest(method, url.path, secret, headers.get("idempotency-key", ""), sent, port)


def _handler(double):
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def respond(self):
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            response = double.answer(
                _parse(self.command, self.path, self.headers, body, self.client_address[1])
            )
            time.sleep(double.latency_s)
            if response is None:
                self.close_connection = True
                return
            content = json.dumps(response[1]).encode()
            self.send_response(response[0])
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = do_DELETE = respond  # noqa: N815 - the names that http.server calls

        def log_message(self, *_):
            """Suppress request logging."""

    return Handler


def _post(url, headers, body):
    with urlopen(Request(url, body, headers), timeout=20) as response:
        return response.status
