"""A payment provider for tests: it speaks HTTP on 127.0.0.1, remembers all, and fails like real ones."""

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
    """What happens to the next request that changes something."""

    BUSY = "429, and nothing has happened"
    FAILED = "500 after the work; the same key gets the same 500"
    LOST = "no answer after the work"
    SLOW = "no answer, and the work is done when `finish` is called; until then the same key gets a 409"


@dataclass
class Asked:
    """A request. `sent` are its fields, by name, and `port` is that of whoever asks."""

    method: str
    path: str
    secret: str
    key: str
    sent: dict
    port: int = 0

    @property
    def steps(self):
        """The path in parts, without the version."""
        return self.path.strip("/").split("/")[1:]


@dataclass
class Payment:
    """A payment, with what we sent to open it."""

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
        """The refunds that have not failed, in the provider's units."""
        return sum(refund.amount for refund in self.refunds if refund.state not in ("failed", "canceled"))

    @property
    def queued(self):
        """The part of `refunded` that waits for balance."""
        return sum(refund.amount for refund in self.refunds if refund.state == "queued")


@dataclass
class Refund:
    """A refund, with what we attached to it. It is `queued` while it waits for balance."""

    id: str
    amount: object
    metadata: dict
    state: str = "pending"
    failure: str = "expired_or_canceled_card"


@dataclass
class Moved:
    """Money that moved, in the provider's units of the account's currency: without its fee, and negative if
    it left."""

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
    """The provider refuses a request: status and answer."""


class Double:
    """What all providers have in common.

    `moved` is all money that moved, and `payouts` what was sent to the bank. A list has at most `listed`
    items on a page. `faults` strike the next requests that change something, one each. `notices` wait until
    a test sends them with `notify`: late, twice, in another order, or never. With `prompt` they are sent at
    once. `on_step` is called "before" and "after" the work of each request. Unless it is `listening`,
    it has no socket and no thread, and the test calls `answer`. `now_s` is its time of day.

    Refunds are queued unless it `has_balance`. With an `account_currency`, all money that moves is converted
    at the `exchange_rate`; both currencies must have two decimals.
    """

    endpoint = ""
    """Where `notify` sends webhooks."""
    latency_s = 0.0
    """How long each answer over HTTP takes."""

    def __init__(self, per_second=0, prompt=False, *, listening=True, now_s=time.time, per_endpoint=0):
        self.now_s = now_s
        self.payments = {}
        self.faults = deque()
        self.notices = []
        self.asked = []
        self.refused_as_too_many = 0
        self.duplicate_refunds = 0
        self.prompt = prompt
        self.moved = []
        self.payouts = []
        self.has_balance = True
        self.account_currency, self.exchange_rate = "", Decimal(1)
        self.listed = 100
        self.on_step = lambda asked, step: None
        self.lock = threading.RLock()
        self._per_second = per_second
        self._per_endpoint = per_endpoint
        self._lately = defaultdict(deque)
        self._answers = {}
        self._created_s = {}
        self._slow = []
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
        """The handler of an `httpx.MockTransport`."""
        answer = self.answer(_parse(request.method, str(request.url), request.headers, request.content))
        if answer is None:
            raise httpx.ReadTimeout("no answer")
        return httpx.Response(answer[0], json=answer[1])

    async def send(self, method, url, headers, body):
        """Replaces `Transport.send`, without a socket."""
        answer = self.answer(_parse(method, url, headers, body))
        if answer is None:
            raise OutcomeUnknown("the provider did not answer")
        return answer[0], json.dumps(answer[1]).encode()

    def new_id(self, prefix):
        """An id that nothing else has."""
        return f"{prefix}{next(self._numbers):08d}"

    def notify(self, *which):
        """Send these notices, or all that wait; returns the platform's answers."""
        chosen = which or tuple(self.notices)
        self.notices = [each for each in self.notices if each not in chosen]
        return [_post(*each) for each in chosen]

    def finish(self):
        """Do the slow work."""
        with self.lock:
            for asked in self._slow:
                self._answers[asked.key] = asked.sent, self._done(asked)
            self._slow.clear()

    def forget_keys(self):
        """Forget which requests were made, as after some hours."""
        with self.lock:
            self._answers.clear()

    def move(self, kind, amount, fee=0, page=None, refund=None):
        """Note that money moved."""
        self.moved.append(
            Moved(
                self.new_id("txn_"), kind, self.converted(amount), fee, page, refund, at_s=int(self.now_s())
            )
        )

    def transactions(self):
        """All that has changed the balance, including payouts, the oldest first."""
        payouts = [
            Moved(f"txn_{made.id[3:]}", "payout", -made.amount, 0, at_s=made.at_s) for made in self.payouts
        ]
        return sorted([*self.moved, *payouts], key=lambda moved: moved.id)

    @property
    def balance(self):
        return sum(moved.amount - moved.fee - moved.reserve for moved in self.transactions())

    @property
    def currency(self):
        """That of the balance."""
        return self.account_currency or "EUR"

    def converted(self, amount):
        """An amount in the account's currency."""
        exact = amount * self.exchange_rate
        return exact.quantize(amount) if isinstance(amount, Decimal) else round(exact)

    def add_refund(self, page, amount, metadata):
        refund = Refund(self.new_id("re_"), amount, metadata, "pending" if self.has_balance else "queued")
        page.refunds.append(refund)
        if self.has_balance:
            self.move("refund", -amount, 0, page, refund)
        return refund

    def top_up(self):
        """The organizer adds money, and the queued refunds leave."""
        with self.lock:
            self.has_balance = True
            for page, refund in self._queued():
                self.move("refund", -refund.amount, 0, page, refund)
                self.settle_refund(refund.id, "succeeded")

    def fail_queued_refunds(self):
        """Weeks later, the provider gives up."""
        with self.lock:
            for _, refund in self._queued():
                refund.failure = "insufficient_funds"
                self.settle_refund(refund.id, "failed")

    def _queued(self):
        pages = self.payments.values()
        return [(page, refund) for page in pages for refund in page.refunds if refund.state == "queued"]

    def pay_out(self, currency, *, automatic=True):
        """Send to the bank what is there; the payout."""
        with self.lock:
            due = [each for each in self.moved if not each.payout]
            amount = sum(moved.amount - moved.fee for moved in due)
            made = Payout(self.new_id("po_"), amount, currency, automatic, int(self.now_s()))
            for each in due:
                each.payout = made.id
            self.payouts.append(made)
            return made

    def part(self, items, start, *, after):
        """A page of a list, the newest first, and what follows. It begins with `start`, or `after` it."""
        items = list(reversed(items))
        first = next((number for number, each in enumerate(items) if each.id == start), -1 if after else 0)
        first += 1 if after else 0
        return items[first : first + self.listed], items[first + self.listed :]

    def happened(self, notice):
        """Have a notice for the platform: (URL, headers, body)."""
        self.notices.append(notice)
        if self.prompt:
            threading.Thread(target=self.notify, args=(notice,), daemon=True).start()

    def answer(self, asked):
        """Status and answer to a request; None if there is none."""
        with self.lock:
            self.asked.append(asked)
            if self._is_too_many(asked):
                self.refused_as_too_many += 1
                return 429, {}
            if asked.key in self._answers:
                sent, answer = self._answers[asked.key]
                return answer if sent == asked.sent else (400, {"error": {"code": "idempotency_error"}})
            fault = self.faults.popleft() if self.faults and asked.method != "GET" else None
            if fault is Fault.BUSY:
                return 429, {}
            if fault is Fault.SLOW:
                self._slow.append(asked)
                self._answers[asked.key] = asked.sent, (409, {})
                return None
            self.on_step(asked, "before")
            answer = self._done(asked)
            self.on_step(asked, "after")
            if fault is Fault.FAILED:
                answer = 500, {}
            if asked.key and answer[0] != 400:  # a refused request may be corrected
                self._answers[asked.key] = asked.sent, answer
            return None if fault is Fault.LOST else answer

    def _done(self, asked):
        try:
            return 200, self.do(asked)
        except Refused as refused:
            return refused.args

    def _is_too_many(self, asked):
        """Whether more come within a second than are allowed, in total or at this endpoint."""
        now_s = time.monotonic()
        endpoint = asked.method + re.sub(r"\d{8}", "", asked.path)
        windows = (self._lately["total"], self._per_second), (self._lately[endpoint], self._per_endpoint)
        for lately, limit in windows:
            while lately and lately[0] <= now_s - 1:
                lately.popleft()
            if limit and len(lately) >= limit:
                return True
        for lately, _ in windows:
            lately.append(now_s)
        return False


def _parse(method, target, headers, body, port=0):
    url, is_json = urlsplit(target), headers.get("content-type", "") == "application/json"
    sent = dict(parse_qsl(url.query))
    sent |= json.loads(body) if is_json and body else dict(parse_qsl(body.decode()))
    secret = headers.get("authorization", "").removeprefix("Bearer ")
    return Asked(method, url.path, secret, headers.get("idempotency-key", ""), sent, port)


def _handler(double):
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def respond(self):
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            answer = double.answer(
                _parse(self.command, self.path, self.headers, body, self.client_address[1])
            )
            time.sleep(double.latency_s)
            if answer is None:
                self.close_connection = True
                return
            content = json.dumps(answer[1]).encode()
            self.send_response(answer[0])
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = do_DELETE = respond  # noqa: N815 - the names that http.server calls

        def log_message(self, *_):
            """Say nothing."""

    return Handler


def _post(url, headers, body):
    with urlopen(Request(url, body, headers), timeout=20) as answer:
        return answer.status
