"""Local fakes of a platform's external services: webhook receiver, identity providers and randomness
beacon.
"""

from __future__ import annotations

from contextlib import asynccontextmanager

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from tests.support.console.identity_provider import CLIENT, SECRET, Provider
from tests.support.drand import PUBLIC_KEY, DrandDouble, drand_double
from tests.support.messaging.microsoft import FakeTokenEndpoint, running_token_endpoint
from tests.support.serving import served_app
from veltrix.adapters.system import SystemClock

SETTINGS = """
[notification]
sender = "Autumn Tickets <tickets@example.org>"
reply_to = "office@example.org"
bounces = "bounces@example.org"
[webhooks]
allow_networks = ["127.0.0.0/8"]
[openid]
issuer = "{url}"
client_id = "{client}"
password = "{secret}"
name = "Example ID"
"""


def beacon_settings(beacon: DrandDouble, key: str | None = PUBLIC_KEY) -> str:
    """Return the TOML section that points draws at a local beacon.

    If `key` is None, drand's real key is used.
    """
    return f'[draws]\nbeacon_urls = ["{beacon.url}"]\n' + (f'test_beacon_key = "{key}"\n' if key else "")


class ExternalServices(Provider):
    """An identity provider that also receives webhooks at /hooks, /gone and /broken."""

    def __init__(self, beacon: DrandDouble, microsoft: FakeTokenEndpoint) -> None:
        super().__init__()
        self.beacon = beacon
        self.microsoft = microsoft
        for path, status in {"/hooks": 204, "/gone": 410, "/broken": 500}.items():
            self.app.router.routes.append(Route(path, _always(status), methods=["POST"]))

    @property
    def settings(self) -> str:
        """The TOML configuration that points a platform at these services."""
        base = SETTINGS.format(url=self.url, client=CLIENT, secret=SECRET)
        return f'{base}{beacon_settings(self.beacon)}[smtp]\nmicrosoft_url = "{self.microsoft.url}"\n'


def _always(status: int):
    async def respond(_: Request) -> Response:
        return Response(status_code=status)

    return respond


@asynccontextmanager
async def external_services():
    """Serve the fakes on the loopback interface."""
    with drand_double(lambda: SystemClock().now_ms()) as beacon:  # follows `moved_clock`
        async with running_token_endpoint() as microsoft:
            services = ExternalServices(beacon, microsoft)
            async with served_app(services.app) as url:
                services.url = url
                yield services
