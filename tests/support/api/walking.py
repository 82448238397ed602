"""Runs the API scenarios of `scenarios.py`.

A `Walk` calls each operation in a state in which it succeeds. Tests override `Walk.visit` to add checks to
every request.
"""

from __future__ import annotations

import asyncio
import json
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any

import httpx

from tests.payment_doubles.stripe import StripeDouble
from tests.support.filling.served import FirstEventOnly
from tests.support.outages import in_simulated_time, simulated_platform
from tests.support.platform import Platform, fast_settings, new_idempotency_key, order_body, running_platform
from veltrix.adapters.memory import MemoryMembers
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.foundation.web.operations import Operation
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.access import Scope
from veltrix.ports.registration import ConsolePorts

EXAMPLE = object()
"""A sentinel body that stands for the example in the operation's OpenAPI description."""
_UNLIMITED = fast_settings(rate_per_address_per_s=1e9, rate_burst_per_address=1e9)


def api_operations(platform: Platform) -> dict[str, Operation]:
    """The router's documented operations, by name."""
    routes = platform.service.app.paths.routes
    operations = (operation for route in routes for operation in route.operations.values())
    return {operation.name: operation for operation in operations if operation.documented}


@dataclass
class Step:
    """One request of a scenario, which is expected to succeed."""

    operation: Operation
    client: httpx.AsyncClient
    params: dict[str, str]
    query: dict[str, str]
    body: Any

    @property
    def path(self) -> str:
        return self.operation.path.format_map(self.params)

    async def send(self, query: dict[str, Any] | None = None, **headers: str) -> httpx.Response:
        """Send the request, with additional query parameters and headers."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if self.operation.accepts_idempotency_key:
            headers["idempotency-key"] = new_idempotency_key()
        if self.body is not None:
            headers["content-type"] = self.operation.body[0].media_type
        content = json.dumps(self.body) if isinstance(self.body, dict) else self.body
        return await self.client.request(
            self.operation.method,
            self.path,
            params=self.query | (query or {}),
            content=content,
            headers=headers,
        )


@dataclass
class Walk:
    """Calls operations by name, for a scenario. Subclasses override `visit`."""

    platform: Platform
    provider: Any
    params: dict[str, str] = field(default_factory=dict)
    visited: set[str] = field(default_factory=set)

    async def __call__(self, name, body=EXAMPLE, other=None, *, public=False, **params):
        """Call a mutating operation, and return the response's JSON.

        Path parameters are kept for later calls.

        `other` is a second valid body, which only subclasses use.
        """
        self.params |= params
        response = await self._take_step(name, body, self.params, {}, public=public)
        await asyncio.sleep(3)  # for background work
        return response.json() if response.headers.get("content-type") == "application/json" else None

    async def read(self, *names, body=EXAMPLE, query=None, **params):
        """Call operations that change nothing."""
        for name in names:
            await self._take_step(name, body, self.params | params, query or {}, public=False)

    async def register(self, name, **overrides):
        response = await self.platform.register(self.params["event"], order_body(name, **overrides))
        self.params["ref"] = response.json()["registration"]["id"]
        return response.json()

    async def visit(self, step: Step) -> httpx.Response:
        """Send the step's request once."""
        return await step.send()

    async def _take_step(self, name, body, params, query, *, public):
        operation = api_operations(self.platform)[name]
        if body is EXAMPLE:
            body = operation.body[0].example if operation.body else None
        self.visited.add(name)
        client = self.platform.public if public else self.platform.organizer
        response = await self.visit(Step(operation, client, dict(params), query, body))
        assert response.is_success, (name, response.text)
        return response


def with_stripe(scenario):
    """Mark a scenario whose provider is the double of Stripe, over HTTP. It runs in real time."""
    scenario.with_stripe = True
    return scenario


def run_scenario(scenario, create_walk=Walk) -> Walk:
    """Run a scenario on a new platform."""
    walks = []
    options = {"settings": _UNLIMITED, "console": ConsolePorts(MemoryMembers())}

    async def walk_through(platform, provider):
        key = await platform.new_key(*Scope)
        transport = httpx.ASGITransport(FirstEventOnly(platform.service.app))
        headers = {"authorization": f"Bearer {key}"}
        platform.organizer = httpx.AsyncClient(transport=transport, base_url="http://house", headers=headers)
        walks.append(create_walk(platform, provider))
        await scenario(walks[0])

    @in_simulated_time
    async def simulated():
        provider = SimulatedProvider()
        async with simulated_platform(payment_providers={"stripe": provider}, **options) as platform:
            await walk_through(platform, provider)

    async def in_real_time(double):
        adapter = Stripe(double.url)
        try:
            async with running_platform(payment_providers={"stripe": adapter}, **options) as platform:
                await platform.wait_for_rules_adoption()
                await walk_through(platform, double)
        finally:
            await adapter.close_connections()

    if hasattr(scenario, "with_stripe"):
        with closing(StripeDouble()) as double:
            asyncio.run(in_real_time(double))
    else:
        simulated()
    return walks[0]
