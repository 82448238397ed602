"""The registration service, which serves the API and all pages.

`RegistrationService` assembles the ASGI application from the objects that `wiring` constructs, and
starts and stops the background tasks. Requests append commands to a partitioned log and wait for their
outcome (decision), which the separate processing service produces.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import Context
from typing import Any, Final

from veltrix.domain import limits
from veltrix.features.organizers.aliases import accept_aliases
from veltrix.features.registrations.order_rows.refill import refill_older_rows
from veltrix.features.registrations.order_rows.text_writer import write_search_texts
from veltrix.foundation.commands.progress import OffsetPoller
from veltrix.foundation.commands.settings import Settings
from veltrix.foundation.jobs.reaction_lag import ReactionLag
from veltrix.foundation.jobs.reactions import Backlogs
from veltrix.foundation.web.signatures import OperationBinder
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger
from veltrix.pages.site.common.waiting import WaitingPages
from veltrix.ports.errors import PortError
from veltrix.ports.priority import background_context
from veltrix.services.registration.api_docs import ApiDocs
from veltrix.services.registration.api_rules import apply_api_rules
from veltrix.services.registration.asgi import App
from veltrix.services.registration.health import ProbeOperations
from veltrix.services.registration.manual_pages import ManualPages
from veltrix.services.registration.middleware import Middleware
from veltrix.services.registration.wiring.api import all_handlers
from veltrix.services.registration.wiring.arguments import argument_loaders
from veltrix.services.registration.wiring.facts import all_reactions, fact_follower
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.followers import follower_tasks
from veltrix.services.registration.wiring.foundation import Externals, Foundation
from veltrix.services.registration.wiring.personal_data import (
    erasure_job_kinds,
    name_expiry,
)
from veltrix.services.registration.wiring.site import PublicEvents, page_renderer
from veltrix.services.registration.work_monitor import WorkMonitor

_log = get_logger("registration")

_FINAL_RESPONSE_TIMEOUT_S: Final = 2.0


class RegistrationService:
    """Takes registrations over HTTP. `app` is the ASGI application; serve it between `start` and `stop`."""

    def __init__(self, externals: Externals, settings: Settings) -> None:
        self.foundation = base = Foundation(externals, settings)
        self.features = features = Features(base)
        self.jobs = features.jobs.runner
        self.jobs.register(*features.job_kinds(), *erasure_job_kinds(base, features))
        self._probes = ProbeOperations(base.settings, base.submitter, base.state)
        self._middleware = Middleware(
            base.ports, base.stores.suspensions, base.settings, base.state, base.meters
        )

        self.pages = pages = page_renderer(base, features)
        public_events = PublicEvents(base, features, pages)
        self._preloader = public_events.preloader
        waiting_pages = WaitingPages(base.ports, base.state, base.submitter.random_bytes, base.meters, pages)
        loaders = argument_loaders(base.event_cache, features.registrations.actions)
        binder = OperationBinder(loaders, settings.body_max_bytes)
        operations = binder.bind(*all_handlers(base, features, pages, public_events, self._probes))
        operations = apply_api_rules(
            operations, base.ports.queries, base.stores.locks, settings.body_max_bytes
        )
        self._api_docs = ApiDocs(pages, operations, settings.version, settings.base_url)
        operations = [accept_aliases(base.stores.brandings, operation) for operation in operations]
        idempotent = map(base.idempotency_keys.wrap_operation, map(waiting_pages.wrap_operation, operations))
        documentation = binder.bind(self._api_docs, ManualPages(pages))
        self.app = App(
            base.ports.clock,
            base.settings,
            base.submitter.random_bytes,
            base.state,
            base.meters,
            base.tracer,
            map(base.audit_log.wrap_operation, [*idempotent, *documentation]),
            self._middleware,
            base.submitter.gateway.intake,
            waiting_pages.render_problem,
        )
        base.router.bind(self.app.paths)

        self.reactions = all_reactions(base, features)
        self._backlogs = Backlogs(
            base.stores.reactions, self.reactions, base.stores.retries, self.jobs.create_throttle
        )
        self._facts = fact_follower(base, features, self.reactions, self._preloader)
        self._offset_polling = OffsetPoller(
            base.ports.queries,
            base.ports.clock,
            base.submitter.gateway.progress,
            lambda: base.submitter.gateway.has_watchers,
            self._facts.check_position,
        )
        self.monitor = WorkMonitor(
            base.ports.documents,
            base.ports.clock,
            base.stores.stalls,
            ReactionLag(base.stores.reactions),
            base.journal,
            base.journal_balance,
            base.meters,
        )
        self._tasks: list[asyncio.Task[None]] = []

    async def start(self) -> None:
        """Reserve encryption keys, read the log partitions' positions, and start the background tasks."""
        base, features = self.foundation, self.features
        subscription = base.ports.feed.subscribe()
        await base.submitter.reserve.start()
        await base.submitter.gateway.start()
        # Buyers wait for the first group of tasks. The second group runs with background priority.
        awaited_by_buyers = {
            "facts": self._facts.run(subscription),
            "sweep": base.submitter.gateway.sweep(),
            "heads": self._offset_polling.run(),
            "due-times": base.stores.due_times.run(),
            "payments": features.online_payments.run(),
            "bookings": features.bookings.coordinator.work.run(),
            "cards": features.passes.visits.work.run(),
        }
        tasks = {
            "heartbeat": base.stream_hub.send_heartbeats(),
            "jobs": self.jobs.run(),
            "journal": base.journal.run(self.jobs.create_throttle),
            "erased-people": base.people.forget_erased(),
            "names": features.names.run(self.jobs.create_throttle),
            "search-texts": write_search_texts(base.ports, base.orders.writer, self.jobs.create_throttle),
            "older-order-rows": refill_older_rows(base.ports, base.orders.writer, self.jobs.create_throttle),
            "order-rows": base.orders.writer.run(self.jobs.create_throttle),
            **{f"reaction-{each.name}": each.run(self.jobs.create_throttle) for each in self.reactions},
            "backlogs": self._backlogs.work.run(),
            "provider-statements": features.online_payments.statements.work.run(),
            "payment-takeover": features.payment_takeover.work.run(),
            "unaccounted-payments": features.unaccounted.work.run(),
            "wallets": features.wallet_updates.run(),
            "draws": features.draw_worker.run(),
            "answers": features.answer_deletion.run(),
            "consents": features.mails.news_consents.run(),
            "name-expiry": name_expiry(base, features).run(),
            "answer-files": features.answer_files.cleanup.work.run(),
            "series": features.series.generator.work.run(),
            "invoices": features.invoices.keys.work.run(),
            "invoice-reviews": base.billing.reconciler.work.run(),
            "cancelled-events": base.billing.cancelled_events.work.run(),
            "vat-corrections": base.billing.vat_corrections.work.run(),
            "series-repair": features.repairs.series.runner.work.run(),
            "consent-check": features.repairs.unseen_consents.runner.work.run(),
            "vat-repair": features.repairs.vat.runner.work.run(),
            "postponement-repair": features.repairs.postponements.runner.work.run(),
            "refund-files": features.bank_refunds.files.work.run(),
            "bounces": features.mails.inboxes.work.run(),
            "audit-log": base.audit_log.run(),
            "measurements": features.measurements.run(),
            "monitor": self.monitor.run(),
            "invitations": features.invitations.reviews.work.run(),
            **follower_tasks(base, features),
        }
        if base.http_processes is None:  # only a cluster can lose its database and keep running
            tasks["preloading"] = self._preloader.run()
        if features.tasks.notifier is not None:
            tasks["tasks"] = features.tasks.notifier.run()
        self._tasks = [self._start_task(name, run) for name, run in awaited_by_buyers.items()]
        self._tasks += [self._start_task(name, run, background_context()) for name, run in tasks.items()]
        base.state.started = True

    def _start_task(
        self, name: str, run: Coroutine[Any, Any, None], context: Context | None = None
    ) -> asyncio.Task[None]:
        task = asyncio.create_task(run, name=f"registration/{name}", context=context)
        task.add_done_callback(self._report_failure)
        return task

    def _report_failure(self, task: asyncio.Task[None]) -> None:
        try:
            with suppress(asyncio.CancelledError):
                task.result()
        except Exception:
            _log.exception("background_task_failed", kind=task.get_name())
            self.foundation.state.failed_tasks += (task.get_name(),)

    async def stop(self) -> None:
        """Refuse new requests, answer waiting ones, and end streams. Bounded in time; safe to call twice."""
        base = self.foundation
        base.state.stopping = True
        await self.jobs.close()
        # End the server-sent event streams, and the watchers that feed them.
        await base.stream_hub.stop()
        await base.queue_watchers.stop()
        if not await self._middleware.wait_until_idle(self.settings.stop_timeout_s):
            base.submitter.gateway.release_waiters()
            await self._middleware.wait_until_idle(_FINAL_RESPONSE_TIMEOUT_S)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._tasks = []
        await self.features.wallet_updates.close()
        with suppress(PortError):
            await base.audit_log.flush()
        await base.submitter.reserve.stop()

    @property
    def settings(self) -> Settings:
        """The settings in force."""
        return self.foundation.settings.current

    @property
    def description(self) -> dict[str, Any]:
        """The OpenAPI document."""
        return self._api_docs.description

    @property
    def held(self) -> int:
        """How many requests wait for a decision."""
        return self.foundation.submitter.gateway.waiting_requests

    def diagnose(self) -> list[Diagnosis]:
        """The problems that `/readyz` explains."""
        return list(self._probes.problems())

    def readiness(self) -> dict[str, bool]:
        """The conditions for readiness, and whether each holds."""
        return self._probes.checks()

    def bounded(self) -> dict[str, tuple[Callable[[], float], Callable[[], float]]]:
        """The bounded resources of this process, by name: functions for current use and limit."""
        base = self.foundation
        return {
            "held_requests": (
                lambda: base.submitter.gateway.waiting_requests,
                lambda: base.settings.current.held_requests_max,
            ),
            "undecided_commands": (
                lambda: max(progress.undecided for progress in base.submitter.gateway.progress),
                lambda: base.settings.current.undecided_max,
            ),
            "stream_clients": (
                lambda: base.stream_hub.count,
                lambda: base.settings.current.stream_clients_max,
            ),
            "client_addresses": (lambda: len(self._middleware.rates), lambda: limits.RATE_ADDRESSES_MAX),
        }

    def reconfigure(self, settings: Settings) -> None:
        """Apply new rates, waiting times, and limits of waiting and undecided requests while running.

        Other settings (addresses, body sizes, streams, keys) apply only at start.
        """
        self.foundation.settings.current = settings
        self._middleware.rates.set_limits(settings.rate_per_address_per_s, settings.rate_burst_per_address)
