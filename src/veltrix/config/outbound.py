"""The configuration section `[outbound]`, which sets the proxy for outgoing HTTPS requests."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from veltrix.config.alerts import SecretUrl
from veltrix.config.kinds import HostNames, InvalidSetting, Secret, setting


class ProxyUrl(SecretUrl):
    def parse(self, value: Any, base: Path) -> Secret:
        if isinstance(value, str) and not re.fullmatch(r"http://[^/?#]+/?", value.strip()):
            raise InvalidSetting(
                "is not the URL of an HTTP proxy", 'write it like "http://proxy.example.org:3128"'
            )
        return super().parse(value, base)


@dataclass(frozen=True, slots=True)
class Outbound:
    """HTTPS requests for payments, webhooks, alerts, sign-in, wallets and draws."""

    proxy: Secret | None = setting(
        ProxyUrl(), None, "HTTP proxy, as `http://user:password@host:port`.", derived="no proxy"
    )
    direct_hosts: tuple[str, ...] = setting(
        HostNames(), (), "Hosts that are reached without the proxy, including their subdomains."
    )
