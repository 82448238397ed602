"""The registration service: starts and stops what `server.wiring` constructs."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from veltrix.commands.progress import OffsetPoller
from veltrix.commands.settings import Settings
from veltrix.domain import limits
from veltrix.formatting.qr_codes import prepare_ticket_qr_codes
from veltrix.ports.errors import PortError
from veltrix.server.api_docs import ApiDocs
from veltrix.server.asgi import App
from veltrix.server.health import Probes
from veltrix.server.middleware import Middleware
from veltrix.server.wiring.api import all_handlers
from veltrix.server.wiring.facts import fact_follower
from veltrix.server.wiring.features import Features
from veltrix.server.wiring.foundation import Externals, Foundation
from veltrix.site.common.pages import Pages
from veltrix.web.operations import operations_of

_ANSWERING_S: Final = 2.0


class RegistrationService:
    """Takes registrations over HTTP. `app` is the ASGI application; serve it between `start` and `stop`."""

    def __init__(self, externals: Externals, settings: Settings) -> None:
        self.settings = settings
        self.base = base = Foundation(externals, settings)
        self.core = core = base.core
        self.features = features = Features(base)
        self.jobs = features.jobs.runner
        self.jobs.register(*features.job_kinds())
        self._probes = Probes(core)
        self._middleware = Middleware(core)

        registrations = features.registrations
        pages = Pages(
            core, registrations.decisions, registrations.actions, sends_mail=core.notification is not None
        )
        operations = operations_of(*all_handlers(base, features, pages, self._probes))
        self._api_docs = ApiDocs(pages, operations, settings.version, settings.base_url)
        audited = map(core.audit_log.recorded, [*operations, *operations_of(self._api_docs)])
        self.app = App(audited, self._middleware, pages.explain)
        base.router.bind(self.app.paths)

        self._facts = fact_follower(base, features)
        self._offset_polling = OffsetPoller(
            core.ports.queries,
            core.ports.clock,
            core.gateway.progress,
            lambda: core.gateway.waiting,
            self._facts.check_position,
        )
        self._tasks: list[asyncio.Task[None]] = []

    async def start(self) -> None:
        """Reserve keys, read the partitions' positions, and start the background tasks."""
        core, features = self.core, self.features
        prepare_ticket_qr_codes(self.settings.base_url)
        subscription = core.ports.feed.subscribe()
        await core.reserve.start()
        await core.gateway.start()
        tasks = {
            "facts": self._facts.run(subscription),
            "sweep": core.gateway.sweep(),
            "heads": self._offset_polling.run(),
            "heartbeat": self.base.hub.beat(),
            "jobs": self.jobs.run(),
            "payments": features.online_payments.run(),
            "wallets": features.wallet_updates.run(),
            "bookings": features.series.bookings.run(),
            "cards": features.series.visits.run(),
            "answers": features.answer_deletion.run(),
            "series": features.series.generator.run(),
            "invoices": features.invoices.keys.run(),
            "invoice-reviews": features.invoices.reviews.run(),
            "audit-log": core.audit_log.run(),
        }
        self._tasks = [asyncio.create_task(run, name=f"registration/{name}") for name, run in tasks.items()]
        core.state.started = True

    async def stop(self) -> None:
        """Refuse new requests, answer waiting ones, and end streams. Bounded in time; safe to call twice."""
        core = self.core
        core.state.stopping = True
        await self.jobs.close()
        await self.base.hub.stop()
        await self.base.lines.stop()
        if not await self._middleware.wait_until_idle(self.settings.stop_timeout_s):
            core.gateway.give_up()
            await self._middleware.wait_until_idle(_ANSWERING_S)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._tasks = []
        await self.features.wallet_updates.close()
        with suppress(PortError):
            await core.audit_log.store()
        await core.reserve.stop()

    @property
    def description(self) -> dict[str, Any]:
        """The OpenAPI document."""
        return self._api_docs.description

    @property
    def held(self) -> int:
        """How many requests wait for a decision."""
        return self.core.gateway.held

    def readiness(self) -> dict[str, bool]:
        """The conditions for readiness, and whether each holds."""
        return self._probes.checks()

    def bounded(self) -> dict[str, tuple[Callable[[], float], Callable[[], float]]]:
        """The bounded resources of this process, by name: functions for current use and limit."""
        core = self.core
        return {
            "held_requests": (lambda: core.gateway.held, lambda: core.settings.held_requests_max),
            "undecided_commands": (
                lambda: max(progress.undecided for progress in core.gateway.progress),
                lambda: core.settings.undecided_max,
            ),
            "stream_clients": (lambda: self.base.hub.count, lambda: core.settings.stream_clients_max),
            "client_addresses": (lambda: len(self._middleware.rates), lambda: limits.RATE_ADDRESSES_MAX),
        }

    def reconfigure(self, settings: Settings) -> None:
        """Apply new settings while running: rates, waiting times, and limits of held and undecided requests.

        Other settings (addresses, body sizes, streams, keys) apply only at start.
        """
        self.settings = settings
        self.core.reconfigure(settings)
        self._middleware.rates.limit(settings.rate_per_address_per_s, settings.rate_burst_per_address)
