"""Assembles the health checks, and the alerts that report their findings to the server's operator.

`veltrix serve` uses them on one machine, and the registration service's processes in a cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import AsyncExitStack
from functools import partial

from veltrix.app.problems.alerts import OperatorAlerts
from veltrix.app.problems.announced import KIND, Announced, AnnouncedFile, AnnouncedRecord, AnnouncedStore
from veltrix.app.problems.certificates import check_certificates
from veltrix.app.problems.destinations import alert_destinations, send_heartbeat
from veltrix.app.problems.monitor import Checks, ProblemMonitor
from veltrix.app.problems.public_address import public_address_checks
from veltrix.app.problems.services import PaymentCheck, check_mail, check_work
from veltrix.app.problems.storage import StorageChecks
from veltrix.app.registration import RegistrationPorts
from veltrix.app.service_settings import mail_budget_of, payment_providers_of
from veltrix.config import Config
from veltrix.foundation.jobs.reaction_lag import ReactionLag
from veltrix.foundation.jobs.reactions import ReactionStore
from veltrix.foundation.jobs.stalls import Stalls
from veltrix.foundation.records.store import RecordStore
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.metrics import Metrics
from veltrix.observability.problems import ProblemKind


def operator_alerts(
    config: Config,
    ports: RegistrationPorts,
    metrics: Metrics,
    diagnose_process: Callable[[], Iterable[Diagnosis]],
    stack: AsyncExitStack,
    cluster_checks: Checks | None = None,
) -> OperatorAlerts:
    """Build the operator alerts. The caller must run both the result and its `monitor`.

    The checks cover the public address, certificates, mail, payments, stalled work and one machine's storage.
    `diagnose_process` adds this process's own problems. `stack` closes the payment providers' connections.
    """
    documents = ports.documents
    signer = ports.signer
    entropy = ports.entropy
    clock = ports.clock
    providers = payment_providers_of(config)
    for provider in providers.values():
        stack.push_async_callback(provider.close_connections)
    reaction_lag = ReactionLag(ReactionStore(ports, signer))
    checks: Checks = {
        **(cluster_checks or {}),
        **public_address_checks(config),
        ProblemKind.CERTIFICATE: partial(check_certificates, config),
        ProblemKind.MAIL: partial(check_mail, ports.deliveries, clock, mail_budget_of(config)),
        ProblemKind.PAYMENTS: PaymentCheck(documents, signer, entropy, clock, providers),
        ProblemKind.STALLED: partial(
            check_work, Stalls(documents, signer, entropy, clock), reaction_lag, clock
        ),
    }
    # Remember which problems were already announced, so that a restart does not repeat their alerts.
    alerted_problems: AnnouncedStore
    if config.clustered:
        # All processes share one database record, whose type is named `KIND`.
        alerted_problems = AnnouncedRecord(RecordStore(documents, signer, entropy, KIND, Announced), clock)
    else:
        alerted_problems = AnnouncedFile(config.data.directory / "announced.json")
        checks = {**StorageChecks(config.data.directory, clock).by_kind(), **checks}
    monitor = ProblemMonitor(checks, diagnose_process)
    metrics.problems(monitor.diagnose)
    return OperatorAlerts(
        monitor,
        alert_destinations(config),
        partial(send_heartbeat, config),
        alerted_problems,
        config.http.url(config.http.port),
    )
