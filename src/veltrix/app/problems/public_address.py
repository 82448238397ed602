"""Checks that a browser can open the public address."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Final

from veltrix.app.problems.monitor import Checks
from veltrix.app.service_settings import route_of
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind

_PROBE_READ_BYTES: Final = 1_024


def public_address_checks(config: Config) -> Checks:
    """Return the check of the public address, unless it is turned off or the address lacks HTTPS."""

    async def check() -> AsyncIterator[Diagnosis]:
        if fault := await probe_public_address(config):
            yield Diagnosis(
                ProblemKind.PUBLIC_ADDRESS,
                f"{config.http.url()} cannot be opened: {fault}",
                "check its DNS records, the firewall, the proxy and its certificate; if only this machine "
                "cannot reach the address, set alerts.probe_public_url to false",
            )

    is_probed = config.alerts.probe_public_url and config.http.url().startswith("https:")
    return {ProblemKind.PUBLIC_ADDRESS: check} if is_probed else {}


async def probe_public_address(config: Config) -> str:
    """Return why this machine does not reach Veltrix at `http.public_url`, or "" if it does."""
    import httpx2  # takes long to import

    try:
        async with (
            # Loading the certificate authorities would block the event loop.
            await asyncio.to_thread(route_of(config).client) as client,
            asyncio.timeout(limits.OUTBOUND_TIMEOUT_S),
            client.stream("GET", f"{config.http.url()}/livez") as response,
        ):
            if b'"status":"live"' in await anext(response.aiter_bytes(_PROBE_READ_BYTES), b""):
                return ""
            return f"something other than Veltrix answers, with status {response.status_code}"
    except (httpx2.HTTPError, TimeoutError) as error:
        return str(error) or "no answer"
