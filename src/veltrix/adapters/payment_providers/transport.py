"""The connections to a payment provider."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.adapters.outbound.client import HttpClient, NoResponse, NotSent
from veltrix.adapters.outbound.route import DIRECT, Route
from veltrix.domain import limits
from veltrix.ports.errors import OutcomeUnknown, Unavailable

_PROVIDER_RESPONSE_MAX_BYTES: Final = 16 * 1024**2


class Transport:
    """Sends HTTP requests to the provider `name`, and translates failures to the ports' errors."""

    def __init__(self, name: str, route: Route = DIRECT) -> None:
        self._name = name
        self._client = HttpClient(
            None,
            route,
            timeout_s=limits.PROVIDER_TIMEOUT_S,
            read_timeout_s=limits.OUTBOUND_SILENCE_S,
            body_max_bytes=_PROVIDER_RESPONSE_MAX_BYTES,
        )

    async def send(
        self, method: str, url: str, headers: dict[str, str], body: bytes
    ) -> tuple[int, Mapping[str, str], bytes]:
        """Return the status, headers and body. Raises `Unavailable` if not sent, or `OutcomeUnknown`."""
        headers = headers | {"user-agent": "Veltrix", "accept": "*/*", "accept-encoding": "identity"}
        try:
            response = await self._client.request(method, url, headers, body)
        except NotSent as error:
            raise Unavailable(f"{self._name} cannot be reached: {error}") from error
        except NoResponse as error:
            raise OutcomeUnknown(f"{self._name} gave {error}") from error
        return response.status, response.headers, response.body

    async def close(self) -> None:
        await self._client.close()
