"""Isolates a trial copy, which `veltrix restore --trial` restores from a backup in order to test it.

The copy contains real data, so it must not contact attendees, payment providers or other services.
"""

from __future__ import annotations

import os
from dataclasses import replace
from typing import Final

from veltrix.config.model import Config
from veltrix.domain.limits import NOWHERE

TRIAL_MARKER: Final = "trial"
"""The name of the file that marks a data directory as a trial copy."""
_NO_SERVER: Final = "http://127.0.0.1:0"  # nothing can listen on port 0


def is_trial(config: Config) -> bool:
    return not config.clustered and os.path.isfile(config.data.directory / TRIAL_MARKER)  # noqa: PTH113 - Path.is_file raises if this user may not read the directory


def isolated(config: Config) -> Config:
    """Return the configuration with outbound connections disabled.

    Links point to the copy, and mails go to its spool. Organizers' own servers are blocked like webhooks.
    """
    return replace(
        config,
        http=replace(config.http, public_url=None),
        notification=replace(
            config.notification, channel="spool", spool_directory=config.data.directory / "spool"
        ),
        webhooks=replace(config.webhooks, allow_networks=NOWHERE),
        payments=replace(config.payments, stripe_url=_NO_SERVER, mollie_url=_NO_SERVER),
        replica=replace(config.replica, url=None),
        vault_replica=replace(config.vault_replica, url=None),
        alerts=replace(config.alerts, mail_to=None, chat_url=None, heartbeat_url=None),
        wallet=replace(config.wallet, updates=False),
        draws=replace(config.draws, beacon_urls=()),
        openid=replace(config.openid, issuer=None),
        tracing=replace(config.tracing, endpoint=None),
    )
