"""Builds the registration service, which serves the API, the public pages and the organizers' console.

The same code is used on one machine and in a cluster. The caller supplies the `ports`: the stores and other
I/O dependencies.
"""

from __future__ import annotations

import os
import sys
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from veltrix.adapters.calibrator import CommandCalibrator
from veltrix.adapters.drand.relays import DrandRelays
from veltrix.adapters.isolation import Processes
from veltrix.app.machine import http_processes_of
from veltrix.app.notification_ports import NoticeReads, notification_ports_of
from veltrix.app.process import child_environment
from veltrix.app.service_settings import (
    identity_provider_of,
    notification_config,
    payment_providers_of,
    route_of,
)
from veltrix.config import Config
from veltrix.config.model import ENVIRONMENT_PREFIX, FILE_VARIABLE, SETTINGS
from veltrix.domain.credentials import Signer
from veltrix.foundation.commands.settings import Settings
from veltrix.observability.metrics import Metrics
from veltrix.observability.tracing import Tracer
from veltrix.ports.members import Members
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.registration import ConsolePorts, Ports

if TYPE_CHECKING:
    from veltrix.services.registration.service import RegistrationService

_SPREADSHEET_TASKS: Final = 2


@dataclass(frozen=True, slots=True)
class RegistrationPorts(Ports):
    """The dependencies of the registration service, including the console and notification stores."""

    members: Members
    notification_settings: NotificationSettingsStore
    deliveries: NoticeReads
    people: PeopleSearch
    signer: Signer


def build_registration_service(
    config: Config,
    port: int,
    ports: RegistrationPorts,
    settings: Settings,
    metrics: Metrics,
    tracer: Tracer,
    stack: AsyncExitStack,
) -> RegistrationService:
    """Build the registration service for a server that listens on `port`."""
    # Imported lazily: `veltrix serve` starts faster if only its HTTP processes load these modules.
    from veltrix.services.registration.service import RegistrationService
    from veltrix.services.registration.wiring.foundation import Externals

    notification_ports = notification_ports_of(
        config,
        notification_config(config, port, ports.signer),
        ports.notification_settings,
        ports.deliveries,
        stack,
    )
    providers = payment_providers_of(config, metrics)
    for provider in providers.values():
        stack.push_async_callback(provider.close_connections)
    externals = Externals(
        ports=ports,
        signer=ports.signer,
        isolation=Processes(_SPREADSHEET_TASKS),  # runs tasks in separate worker processes
        meters=metrics,
        tracer=tracer,
        payment_providers=providers,
        notification=notification_ports,
        console=ConsolePorts(ports.members, identity_provider_of(config, ports.clock)),
        people=ports.people,
        calibrator=None if config.clustered else _calibrator_of(config),
        http_processes=None if config.clustered else http_processes_of(config.http),
        # drand is the public source of randomness for draws.
        beacon=DrandRelays(config.draws.beacon_urls, settings.beacon_public_key, route=route_of(config)),
    )
    return RegistrationService(externals, settings)


def _calibrator_of(config: Config) -> CommandCalibrator:
    """Build the runner of the calibration, which measures this machine for capacity predictions.

    Its subprocess gets only the settings that the predictions need, and no secrets.
    """
    settings = {
        "data.directory": config.data.directory,
        "secrets.master_key_file": config.secrets.master_key_file,
        "http.processes": http_processes_of(config.http),
        "log.partitions": config.log.partitions,
        "notification.mails_per_s": config.notification.mails_per_s,
    }
    environment = {
        name: value for name, value in child_environment().items() if not name.startswith(ENVIRONMENT_PREFIX)
    }
    environment |= {SETTINGS[key].variable: str(value) for key, value in settings.items()}
    return CommandCalibrator(
        (sys.executable, "-P", "-m", "veltrix"), environment | {FILE_VARIABLE: os.devnull}
    )
