"""Sets up the metrics and traces of a process."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable, Iterator, Mapping
from contextlib import AsyncExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Final

from veltrix import __version__
from veltrix.app.disk_check import free_space
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability import catalogue
from veltrix.observability.logging import get_logger, line_counts
from veltrix.observability.metrics import Metrics
from veltrix.observability.tracing import OFF, Tracer
from veltrix.ports.system import Clock, Entropy

if TYPE_CHECKING:
    from veltrix.services.registration.service import RegistrationService

_log = get_logger("metrics")

_TLS_FILES: Final = ("ca_file", "certificate_file", "apple_certificate_file")
_TLS_SECTIONS: Final = ("kafka", "postgres", "etcd", "smtp", "openid", "wallet")


def metrics_of(service: str, clock: Clock) -> Metrics:
    """Create the metrics of a cluster process that runs `service`."""
    return _metrics(service, catalogue.GROUPS_BY_SERVICE[service] | catalogue.CLUSTER_GROUPS, clock)


def embedded_metrics(clock: Clock) -> Metrics:
    """Create the metrics of `veltrix serve`, which runs all services on one machine."""
    groups = frozenset().union(*catalogue.GROUPS_BY_SERVICE.values()) | catalogue.EMBEDDED_GROUPS
    groups -= {catalogue.COORDINATE}
    return _metrics("embedded", groups, clock)


def _metrics(service: str, groups: frozenset[str], clock: Clock) -> Metrics:
    metrics = Metrics(__version__, service, groups, clock.monotonic_s)
    metrics.register_log_line_counts(line_counts)  # exports the number of log lines
    return metrics


def watch_registration(metrics: Metrics, service: RegistrationService) -> None:
    """Register the gauges for waiting requests, spare encryption keys, limits and readiness."""
    metrics.register_gauge("held_requests", lambda: service.foundation.submitter.gateway.waiting_requests)
    metrics.register_gauge("keys_reserved", lambda: len(service.foundation.submitter.reserve))
    metrics.readiness(service.readiness)
    watch_bounds(metrics, service.bounded())


def watch_bounds(
    metrics: Metrics, bounded: Mapping[str, tuple[Callable[[], float], Callable[[], float]]]
) -> None:
    """Register gauges for the use and the maximum of each limited resource."""
    for name, (used, maximum) in bounded.items():
        metrics.bound(name, used, maximum)


def watch_certificates(metrics: Metrics, config: Config) -> None:
    """Register the expiry times of configured certificates; logs files that cannot be read."""
    expiries: dict[str, float] = {}
    for key, path in certificate_files(config):
        try:
            expiries[key] = not_after_s(path)
        except (OSError, ValueError) as error:
            _log.warning("certificate_not_read", setting=key, file=str(path), error=str(error))
    metrics.certificates(expiries)


def not_after_s(path: Path) -> float:
    """Return the earliest expiry in a certificate file as Unix time. Raises `OSError` or `ValueError`."""
    from cryptography import x509

    certificates = x509.load_pem_x509_certificates(path.read_bytes())
    return min(certificate.not_valid_after_utc.timestamp() for certificate in certificates)


def certificate_files(config: Config) -> Iterator[tuple[str, Path]]:
    """Yield the setting name and path of each configured certificate file."""
    for section in _TLS_SECTIONS:
        for name in _TLS_FILES:
            path = getattr(getattr(config, section), name, None)
            if path is not None:
                yield f"{section}.{name}", path


def watch_storage(metrics: Metrics, config: Config) -> None:
    """Register gauges for free disk space and the size of database files."""
    directory = config.data.directory
    spool = config.notification.spool_directory

    def used() -> Mapping[str, float]:
        sizes: dict[str, float] = {}
        for path in directory.glob("*.db*"):
            name = f"{path.name.partition('.db')[0]}.db"
            try:
                sizes[name] = sizes.get(name, 0.0) + path.stat().st_size
            except OSError:
                continue  # a temporary file that was just deleted
        return sizes

    metrics.storage(lambda: free_space({"data": directory, "spool": spool}), used)


def tracer_of(
    config: Config, service: str, clock: Clock, entropy: Entropy, metrics: Metrics, stack: AsyncExitStack
) -> Tracer:
    """The tracer of a process, off unless configured. Raises `Unavailable` without OpenTelemetry."""
    tracing = config.tracing
    if tracing.endpoint is None:
        return OFF
    from veltrix.adapters.otlp import OtlpSpans

    spans = OtlpSpans(
        tracing.endpoint,
        {
            "service.name": f"veltrix-{service}",
            "service.version": __version__,
            "service.instance.id": f"{socket.gethostname()}-{os.getpid()}",
        },
    )
    stack.push_async_callback(asyncio.to_thread, spans.close)
    metrics.spans(spans.counted)
    metrics.bound("spans_waiting", lambda: spans.waiting, limits.SPANS_QUEUE_MAX)
    return Tracer(clock, entropy, spans, tracing.sample_ratio, tracing.trust_callers)
