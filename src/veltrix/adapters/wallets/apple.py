"""Apple's push service (APNs), which asks iPhones to fetch a changed wallet pass."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from veltrix.adapters.outbound.route import DIRECT, Route, default_tls
from veltrix.ports.errors import Rejected, Unavailable

if TYPE_CHECKING:
    import httpx2  # takes long to import, and few processes need it

_OK: Final = 200
_GONE: Final = 410
_TOO_MANY_REQUESTS: Final = 429
_UNKNOWN_TOKEN_REASONS: Final = ("BadDeviceToken", "DeviceTokenNotForTopic", "Unregistered")


class _ErrorBody(msgspec.Struct):
    reason: str = ""


class ApplePushes:
    """APNs client for one pass type. Sends empty pushes over HTTP/2, with that type's certificate."""

    def __init__(
        self, url: str, pass_type: str, certificates: Path, key: Path, route: Route = DIRECT
    ) -> None:
        self._route = route
        self._url = url.rstrip("/")
        self._type = pass_type
        self._files = certificates, key
        self._client: httpx2.AsyncClient | None = None

    async def push(self, phone: str) -> bool:
        """Send a push to the device token `phone`. Return False if APNs does not know the token."""
        import httpx2

        try:
            response = await self._get_client().post(
                f"{self._url}/3/device/{phone}", headers={"apns-topic": self._type}, content=b"{}"
            )
        except httpx2.HTTPError as error:
            raise Unavailable(f"Apple's push service does not answer: {type(error).__name__}") from error
        if response.status_code == _OK:
            return True
        if response.status_code == _TOO_MANY_REQUESTS or response.is_server_error:
            raise Unavailable(f"Apple's push service is busy ({response.status_code})")
        try:
            reason = msgspec.json.decode(response.content, type=_ErrorBody).reason
        except msgspec.DecodeError:
            reason = ""
        if response.status_code == _GONE or reason in _UNKNOWN_TOKEN_REASONS:
            return False
        raise Rejected(f"Apple's push service refused ({response.status_code}): {reason[:100]}")

    async def close(self) -> None:
        """Close the connection."""
        if self._client is not None:
            await self._client.aclose()
            self._client = None

    def _get_client(self) -> httpx2.AsyncClient:
        if self._client is None:
            tls = default_tls()
            tls.load_cert_chain(*self._files)
            self._client = self._route.client(tls, http2=True)
        return self._client
