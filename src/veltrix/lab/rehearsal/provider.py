"""A stand-in for Stripe during a rehearsal: checkouts, refunds and signed webhooks, and an outage switch."""

from __future__ import annotations

import asyncio
import json
import secrets
import socket
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import parse_qsl

import httpx2
import uvicorn
from starlette.requests import Request
from starlette.responses import HTMLResponse, JSONResponse, RedirectResponse, Response
from starlette.types import Receive, Scope, Send

from veltrix.adapters.payment_providers.stripe import signature

API_KEY: Final = "rk_live_rehearsal"
SIGNING_SECRET: Final = "whsec_rehearsal"  # noqa: S105 - of the stand-in
_WEBHOOK_RETRY_S: Final = 10.0
_PAGE_PATH: Final = "/pay/"
_PAGE: Final = """<!DOCTYPE html><html lang="en"><title>Simulated payment</title>
<form method="post" style="font: 1.2rem system-ui; margin: 20vh 1rem; text-align: center">
<h1>Simulated payment</h1><p>No money moves.</p><button style="font: inherit">Pay</button></form>"""

Json = dict[str, Any]


@dataclass(slots=True)
class Checkout:
    """A Checkout session, with the form that created it."""

    id: str
    form: Mapping[str, str]
    provider_url: str
    status: str = "open"
    refunds: list[Json] = field(default_factory=list)

    @property
    def amount_minor(self) -> int:
        return int(self.form["line_items[0][price_data][unit_amount]"])

    @property
    def balance_minor(self) -> int:
        """The amount paid minus the refunds."""
        paid_minor = self.amount_minor if self.status == "complete" else 0
        return paid_minor - sum(int(refund["amount"]) for refund in self.refunds)

    def to_json(self) -> Json:
        is_paid = self.status == "complete"
        return {
            "id": self.id,
            "object": "checkout.session",
            "client_reference_id": self.form["client_reference_id"],
            "status": self.status,
            "payment_status": "paid" if is_paid else "unpaid",
            "currency": self.form["line_items[0][price_data][currency]"],
            "amount_total": self.amount_minor,
            "url": f"{self.provider_url}{_PAGE_PATH}{self.id}",
            "payment_intent": self.id if is_paid else None,
        }


class Provider:
    """The stand-in, as an ASGI application. While it `is_down`, its API answers 503 and it sends no webhooks,
    but people can still pay on pages that are open."""

    def __init__(self, url: str, client: httpx2.AsyncClient, webhook_url: str) -> None:
        self.url = url
        self.is_down = False
        self.checkouts: dict[str, Checkout] = {}
        self._client = client
        self._webhook_url = webhook_url
        self._results: dict[str, Json] = {}

    def checkout_at(self, page_url: str) -> Checkout:
        return self.checkouts[page_url.rpartition("/")[2]]

    async def pay(self, page_url: str) -> None:
        """Complete an open checkout, and retry its webhook until the response status is below 500."""
        checkout = self.checkout_at(page_url)
        if checkout.status != "open":
            return
        checkout.status = "complete"
        body = json.dumps({"data": {"object": checkout.to_json()}}).encode()
        while self.is_down or not await self._send_webhook(body):  # noqa: ASYNC110 - a retry loop
            await asyncio.sleep(_WEBHOOK_RETRY_S)

    async def _send_webhook(self, body: bytes) -> bool:
        headers = {"stripe-signature": signature(SIGNING_SECRET, body, round(time.time()))}
        try:
            response = await self._client.post(self._webhook_url, content=body, headers=headers)
        except httpx2.TransportError:
            return False
        return not response.is_server_error

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        session = request.url.path.removeprefix(_PAGE_PATH)
        if session in self.checkouts:
            response = await self._page(request, session)
        else:
            response = await self._api(request)
        await response(scope, receive, send)

    async def _page(self, request: Request, session: str) -> Response:
        """Let a person pay in a real browser."""
        if request.method != "POST":
            return HTMLResponse(_PAGE)
        await self.pay(session)
        return RedirectResponse(self.checkouts[session].form["success_url"], 303)

    async def _api(self, request: Request) -> Response:
        form = {**request.query_params, **dict(parse_qsl((await request.body()).decode()))}
        key = request.headers.get("idempotency-key") or secrets.token_hex()
        if self.is_down:
            return JSONResponse({}, 503)
        result = self._results.get(key) or self._handle(request.method, request.url.path, form)
        if result is not None and request.method == "POST":
            self._results[key] = result
        return JSONResponse(result or {}, 400 if result is None else 200)

    def _handle(self, method: str, path: str, form: Mapping[str, str]) -> Json | None:
        """Return the response body for a Stripe API request, or None for a 400 response."""
        match method, *path.split("/")[2:]:
            case "POST", "checkout", "sessions":
                checkout = Checkout(f"cs_{secrets.token_hex(8)}", form, self.url)
                return self.checkouts.setdefault(checkout.id, checkout).to_json()
            case "GET", "checkout", "sessions", session if session in self.checkouts:
                return self.checkouts[session].to_json()
            case "POST", "checkout", "sessions", session, "expire" if session in self.checkouts:
                checkout = self.checkouts[session]
                if checkout.status == "open":
                    checkout.status = "expired"
                return checkout.to_json()
            case "POST", "refunds" if form["payment_intent"] in self.checkouts:
                return _refund(self.checkouts[form["payment_intent"]], form)
            case "GET", "refunds" if form.get("payment_intent") in self.checkouts:
                return {"data": self.checkouts[form["payment_intent"]].refunds}
            case "GET", "refunds", refund_id:
                refunds = (refund for checkout in self.checkouts.values() for refund in checkout.refunds)
                return next((refund for refund in refunds if refund["id"] == refund_id), None)
            case ("GET", "checkout", "sessions") | ("GET", _):  # for the check of the account
                webhook = {"url": self._webhook_url, "status": "enabled", "enabled_events": ["*"]}
                return {"data": [webhook] if path.endswith("/webhook_endpoints") else []}
        return None


def _refund(checkout: Checkout, form: Mapping[str, str]) -> Json | None:
    if int(form["amount"]) > checkout.balance_minor:
        return None
    metadata = {
        name[len("metadata[") : -1]: text for name, text in form.items() if name.startswith("metadata[")
    }
    refund = {"id": f"re_{secrets.token_hex(8)}", "amount": int(form["amount"]), "status": "succeeded"}
    checkout.refunds.append(refund | {"metadata": metadata})
    return checkout.refunds[-1]


class _Server(uvicorn.Server):
    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Install no signal handlers, so that Ctrl+C reaches the rehearsal command."""
        yield


@asynccontextmanager
async def running_provider(
    address: str, client: httpx2.AsyncClient, webhook_url: str
) -> AsyncIterator[Provider]:
    """Serve a stand-in on a free port of this address."""
    with socket.create_server((address, 0)) as listener:
        provider = Provider(f"http://{address}:{listener.getsockname()[1]}", client, webhook_url)
        server = _Server(uvicorn.Config(provider, lifespan="off", log_config=None, access_log=False))
        serving = asyncio.create_task(server.serve([listener]))
        try:
            yield provider
        finally:
            server.should_exit = server.force_exit = True
            await serving
