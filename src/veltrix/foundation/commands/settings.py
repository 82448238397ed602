"""The settings of one registration process (the HTTP service), and the hooks that the surrounding application
provides."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.domain.draws.protocol import QUICKNET
from veltrix.formats.wallets.pass_content import WalletPassFiles, WalletPassLinks
from veltrix.foundation.web.rate_limits import BucketStore
from veltrix.observability.diagnosis import Diagnosis
from veltrix.ports.payment_provider import RateLimit
from veltrix.ports.wallets import PassObjects, PassPushes

_STREAM_COALESCE_S: Final = 0.2  # changes within this time are sent as one update


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings and hooks of a registration process. `base_url` has no trailing slash."""

    base_url: str = "http://127.0.0.1:8080"
    version: str = "0"
    start_page: str | None = None
    """Where `/` redirects to instead of showing the start page."""
    trusted_proxies: tuple[str, ...] = ()
    private_domains: tuple[str, ...] = ()
    """Accepted e-mail domains of a private network: see `email_addresses.accepted_email`."""
    body_max_bytes: int = limits.BODY_MAX_BYTES
    mail_leaves: bool = True
    """Whether mails are sent, and not only written to files."""
    read_saved_mail: Callable[[str], Awaitable[bytes | None]] | None = None
    """Reads a notice's mail. Set only if mails are files and the public address is a loopback address."""
    limit_per_recipient: bool = False
    """Whether to limit the mails that visitors can cause to one mailbox (see `mail_limit.py`).

    The configuration turns this on by default.
    """
    invitations_per_day: int = limits.INVITATIONS_PER_DAY
    processes: int = 1
    """The number of registration processes on this machine."""
    queue_shown_after_s: float = 1.0
    """After this wait, the registration page shows the queue position."""
    wait_default_s: float = limits.WAIT_DEFAULT_S
    held_requests_max: int = limits.HELD_REQUESTS_MAX
    """How many requests may wait for their decision at once. Further requests get a 202 response."""
    undecided_max: int = limits.UNDECIDED_MAX
    """How many undecided commands a partition of the log may have before requests are rejected."""
    rate_per_address_per_s: float = limits.RATE_PER_ADDRESS_PER_S
    rate_burst_per_address: float = limits.RATE_BURST_PER_ADDRESS
    rate_buckets: BucketStore | None = None
    """The store of rate limit buckets, if several processes share one."""
    stream_clients_max: int = limits.STREAM_CLIENTS_MAX
    stream_heartbeat_s: float = limits.STREAM_HEARTBEAT_S
    stream_coalesce_s: float = _STREAM_COALESCE_S
    import_max_bytes: int = limits.IMPORT_MAX_BYTES
    answer_files_max_bytes: int = limits.ANSWER_FILES_DEFAULT_BYTES
    import_max_rows: int = limits.IMPORT_MAX_ROWS
    import_in_flight: int = limits.IMPORT_IN_FLIGHT
    concurrent_imports_max: int = 4
    key_block: int = limits.KEY_BLOCK
    """How many encryption keys for personal data are reserved at a time."""
    keys_reserved_low: int = limits.KEYS_RESERVED_LOW
    """More keys are reserved when only this many are left."""
    stop_timeout_s: float = 15.0
    apple_passes: WalletPassFiles | None = None
    google_passes: WalletPassLinks | None = None
    pass_pushes: PassPushes | None = None
    """Updates issued Apple Wallet passes; `pass_objects` updates those in Google Wallet."""
    pass_objects: PassObjects | None = None
    has_beacon_relays: bool = True
    """Whether a server of drand, the public randomness beacon for ticket draws, is configured."""
    beacon_public_key: str = QUICKNET.public_key
    """The key that the beacon's signatures are verified with. Proofs of draws name it."""
    provider_rates: Mapping[str, RateLimit] = field(default_factory=dict)
    """The request rate limits of live (not test) accounts, by payment provider."""
    invoice_years: int = limits.INVOICE_YEARS
    """How long invoices are kept, from the end of their year."""
    halted: Mapping[int, str] = field(default_factory=dict)
    """Partitions that an operator must repair before they are decided again, with the reason. Changes while
    the service runs."""
    ready_checks: Mapping[str, Callable[[], bool]] = field(default_factory=dict)
    """Further readiness checks of this process, by name."""
    log_problem: Callable[[], str] = str  # by default, returns ""
    """Why the log cannot be used, according to its latest check; empty if it can."""
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple  # by default, returns ()
    """Reports further problems of this process and its engines."""
    hot_events: Callable[[], Awaitable[Mapping[str, object]]] | None = None
    """The content of `/hot-events`; without it, that path returns 404."""
    metrics_page: Callable[[str], Awaitable[tuple[bytes, str]]] | None = None
    """Body and content type of `/metrics` for an Accept header; without it, that path returns 404."""

    @property
    def wallets(self) -> list[str]:
        """The names of the wallets for which wallet passes are configured."""
        issuers = {"apple": self.apple_passes, "google": self.google_passes}
        return [name for name, issuer in issuers.items() if issuer is not None]


@dataclass(slots=True)
class LiveSettings:
    """The settings in force. Some change while the service runs, so read `current` at each use."""

    current: Settings
