"""Builds the registration service for whichever process it runs in."""

from __future__ import annotations

from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING

from veltrix.adapters.isolation import Processes
from veltrix.app.notification_ports import NoticeReads, notification_ports_of
from veltrix.app.service_settings import identity_provider_of, notification_config, payment_providers_of
from veltrix.commands.settings import Settings
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.observability.metrics import Metrics
from veltrix.observability.tracing import Tracer
from veltrix.ports.members import Members
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.registration import Ports

if TYPE_CHECKING:
    from veltrix.server.service import RegistrationService


@dataclass(frozen=True, slots=True)
class RegistrationPorts(Ports):
    """What registration works on, with the stores of the console and of notification."""

    members: Members
    notification_settings: NotificationSettingsStore
    deliveries: NoticeReads
    people: PeopleSearch
    signer: Signer


def registration_of(
    config: Config,
    port: int,
    ports: RegistrationPorts,
    settings: Settings,
    metrics: Metrics,
    tracer: Tracer,
    stack: AsyncExitStack,
) -> RegistrationService:
    """The service, which listens on `port`."""
    # Only here: `veltrix serve` starts faster if it need not load what its HTTP processes load anyway.
    from veltrix.console.service import console_of
    from veltrix.server.service import RegistrationService

    notification_ports = notification_ports_of(
        config,
        notification_config(config, port, ports.signer),
        ports.notification_settings,
        ports.deliveries,
        stack,
    )
    return RegistrationService(
        log=ports.log,
        queries=ports.queries,
        vault=ports.vault,
        feed=ports.feed,
        replies=ports.replies,
        access=ports.access,
        documents=ports.documents,
        clock=ports.clock,
        entropy=ports.entropy,
        signer=ports.signer,
        isolation=Processes(limits.SPREADSHEET_TASKS),
        settings=settings,
        notification_ports=notification_ports,
        people=ports.people,
        more=console_of(ports.members, identity_provider_of(config, ports.clock)),
        payment_providers=payment_providers_of(config),
        meters=metrics,
        tracer=tracer,
    )
