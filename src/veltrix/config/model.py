"""All settings with type, default and meaning. docs/operators/configuration.md is printed from them."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Final, NamedTuple

from veltrix.config.alerts import Alerts
from veltrix.config.kinds import (
    BounceAddress,
    Choice,
    Destination,
    Duration,
    Endpoints,
    FilePath,
    Flag,
    HexDigits,
    Integer,
    InvalidSetting,
    Kind,
    Mailbox,
    MailDomains,
    Name,
    Networks,
    Origins,
    PublicUrl,
    PublicUrls,
    RulesVersion,
    Secret,
    SecretText,
    Size,
    Text,
    Url,
    certificate_file,
    key_file,
    password,
    password_file,
    setting,
)
from veltrix.config.outbound import Outbound
from veltrix.config.replica import Replica, ReplicaDestination
from veltrix.domain import limits

ENVIRONMENT_PREFIX: Final = "VELTRIX_"
SYSTEM_FILE: Final = Path("/etc/veltrix/veltrix.toml")
FILE_VARIABLE: Final = "VELTRIX_CONFIG"
NON_SETTING_VARIABLES: Final = frozenset(
    {
        FILE_VARIABLE,
        "VELTRIX_URL",
        "VELTRIX_KEY",
        "VELTRIX_CLUSTER_DIRECTORY",
        "VELTRIX_ENGINES",
        "VELTRIX_ENGINES_SYSTEM",
        "VELTRIX_REQUIRE_ENGINES",
    }
)
"""Variables that are not settings: single commands and the development tools read them."""
# Attribute names end with their unit: `timeout = "5 s"` in the file becomes `timeout_s = 5.0`.
UNIT_SUFFIXES: Final[dict[type, str]] = {Duration: "_s", Size: "_bytes"}
SMTP_PORTS: Final = {"none": 25, "starttls": 587, "tls": 465}


@dataclass(frozen=True, slots=True)
class Http:
    """The HTTP server and its limits."""

    host: str = setting(Text(), "127.0.0.1", "Address to listen on. `0.0.0.0` or `::` means all addresses.")
    port: int = setting(Integer(0, 65_535), 8080, "Port to listen on; 0 selects a free one.")
    public_url: str | None = setting(
        PublicUrl(),
        None,
        "Public URL of Veltrix, such as `https://tickets.example.org` or `https://example.org/tickets`. All "
        "links in pages and mails begin with it.",
        derived="`http://` with the address and port of the server",
    )
    start_page: str | None = setting(
        Destination(),
        None,
        "Where `/` leads, such as `/e/acme`, the events of one organizer, or your website.",
        derived="a page with all organizers' events and the way to the console",
    )
    trusted_proxies: tuple[str, ...] = setting(
        Networks(),
        (),
        "Networks of reverse proxies whose `Forwarded` and `X-Forwarded-…` headers are trusted.",
    )
    allowed_origins: tuple[str, ...] = setting(
        Origins(),
        (),
        "Other websites whose scripts may call the API from a visitor's browser (CORS); `*` means any.",
    )
    wait_default_s: float = setting(
        Duration(0.0, limits.WAIT_MAX_S),
        limits.WAIT_DEFAULT_S,
        "How long a request waits for its decision, unless it sets `Prefer: wait=N`.",
    )
    held_requests_max: int = setting(
        Integer(1, 1_000_000),
        limits.HELD_REQUESTS_MAX,
        "Requests that can wait for a decision at once; further ones get 202 and must poll.",
    )
    streams_max: int = setting(
        Integer(1, limits.CONNECTIONS_MAX),
        limits.STREAM_CLIENTS_MAX,
        "Event streams that can be open at once; further ones get 503 with `Retry-After`.",
    )
    rate_per_address: int = setting(
        Integer(1, 1_000_000),
        limits.RATE_PER_ADDRESS_PER_S,
        "Requests per second that a client address may send on average.",
    )
    rate_burst: int = setting(
        Integer(1, 10_000_000),
        limits.RATE_BURST_PER_ADDRESS,
        "Requests that a client address may send in a burst, above the rate.",
    )
    connections_per_address: int | None = setting(
        Integer(1, limits.CONNECTIONS_MAX),
        None,
        "Connections that a client address may have open at once. Proxies in `trusted_proxies` may have any "
        "number.",
        derived="three quarters of what the open-file limit allows",
    )
    headers_timeout_s: float = setting(
        Duration(1.0, 600.0),
        limits.HEADERS_TIMEOUT_S,
        "How long a client may take to send the headers of a request.",
    )
    body_max_bytes: int = setting(
        Size(1024, limits.BODY_MAX_BYTES),
        limits.BODY_MAX_BYTES,
        "Maximum size of a request body; imports have their own limit.",
    )
    answer_files_max_bytes: int = setting(
        Size(limits.ANSWER_FILE_MAX_BYTES, 1024**4),
        limits.ANSWER_FILES_DEFAULT_BYTES,
        "Total size of the files that attendees can upload to one organizer.",
    )
    processes: int | None = setting(
        Integer(0, limits.HTTP_PROCESSES_MAX),
        None,
        "Processes that answer HTTP requests beside the one that decides (`veltrix serve`); with 0 that one "
        "does both. From 2 on, notices have a process of their own too.",
        derived="2 to 8, by cores and memory; 1 with 1 GB, 0 with one core",
    )
    backlog: int = setting(
        Integer(1, 65_535),
        limits.LISTEN_BACKLOG,
        "Connections that can wait to be accepted; the operating system may allow fewer.",
    )

    def url(self, port: int | None = None) -> str:
        """The public URL when listening on `port` (default: the configured one)."""
        return self.public_url or self.local_url(port)

    def local_url(self, port: int | None = None) -> str:
        """The URL on this machine when listening on `port` (default: the configured one)."""
        host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(self.host, self.host)  # noqa: S104 - compares only
        shown = f"[{host}]" if ":" in host else host
        return f"http://{shown}:{self.port if port is None else port}"


@dataclass(frozen=True, slots=True)
class Data:
    """The data directory of a deployment on one machine."""

    directory: Path = setting(
        FilePath(),
        None,
        "Directory of the log, the ledger, the keys and the notices. Always back it up completely.",
        derived="`$XDG_DATA_HOME/veltrix`, else `~/.local/share/veltrix`",
    )


@dataclass(frozen=True, slots=True)
class Log:
    """The log of commands."""

    partitions: int = setting(
        Integer(1, limits.PARTITIONS_MAX),
        1,
        "Partitions of the log. The number can only grow; new events use the new partitions.",
    )
    undecided_max: int = setting(
        Integer(1_000, 100_000_000),
        limits.UNDECIDED_MAX,
        "Undecided commands per partition; above it, requests get 429 or 503 with `Retry-After`.",
    )


@dataclass(frozen=True, slots=True)
class Processing:
    """How commands are decided."""

    batch_max: int = setting(
        Integer(1, 100_000), limits.READ_BATCH_MAX, "Maximum number of commands in one transaction."
    )
    tick_interval_s: float = setting(
        Duration(0.05, 60.0),
        limits.TICK_INTERVAL_S,
        "How often Veltrix checks for due work, such as holds that expire.",
    )
    rules_version: int = setting(
        RulesVersion(limits.BASE_RULES, limits.NEWEST_RULES),
        limits.NEWEST_RULES,
        "Newest rules version that partitions use. Processes cannot decide partitions with a newer version "
        "than they support: keep the old value until all processes are upgraded and you no longer need to "
        "go back to an older release.",
    )


@dataclass(frozen=True, slots=True)
class Notification:
    """Notifications."""

    channel: str = setting(
        Choice(("spool", "smtp")),
        "spool",
        "`spool` writes each mail as an .eml file; `smtp` sends it.",
    )
    spool_directory: Path = setting(
        FilePath(), None, "Directory for the .eml files.", derived="`spool` in the data directory"
    )
    sender: str = setting(
        Mailbox(),
        "Veltrix <no-reply@veltrix.invalid>",
        "Sender of mails. Also receives bounces unless `bounces` is set.",
    )
    reply_to: str | None = setting(Mailbox(), None, "Address for replies to mails.", derived="the sender")
    bounces: str | None = setting(
        BounceAddress(),
        None,
        "Address for bounces. `+` and a token that identifies the notice are added to its local part.",
        derived="the sender, without a token",
    )
    limit_per_recipient: bool = setting(
        Flag(),
        True,
        "Limit the mails that visitors can cause to one mailbox in a day. Turn it off only where all "
        "visitors are trusted.",
    )
    invitations_per_day: int = setting(
        Integer(1, 10_000_000),
        limits.INVITATIONS_PER_DAY,
        "Invitations and their reminders that one organizer can send in a day (UTC). The rest waits for the "
        "next day.",
    )
    private_domains: tuple[str, ...] = setting(
        MailDomains(),
        (),
        "Mail domains that only exist in your own network, such as `.local` and `.internal`. The sender's "
        "domain is always allowed.",
    )
    lease_s: float = setting(
        Duration(1.0, 3600.0),
        limits.NOTICE_LEASE_S,
        "Time limit of a delivery attempt. Without a result by then, the outcome is unknown.",
    )
    on_unknown: str = setting(
        Choice(("retry", "hold")),
        "retry",
        "What to do if it is unknown whether a mail was delivered: `retry` (it may arrive twice), or "
        "`hold` it for an operator. For webhooks, organizers set this for each endpoint.",
    )
    mails_per_s: int = setting(
        Integer(0, 1_000_000),
        0,
        "Maximum number of mails per second, for all processes together; 0 means no limit.",
    )
    rush_delay_s: float = setting(
        Duration(0.0, 3600.0),
        limits.RUSH_DELAY_S,
        "How long mails wait while many people register at once (`veltrix serve`). After that, mails and "
        "answers share the machine.",
    )


@dataclass(frozen=True, slots=True)
class Smtp:
    """The mail server, when `notification.channel` is `smtp`."""

    host: str | None = setting(Text(), None, "Name or address of the mail server.", derived="none; required")
    port: int = setting(
        Integer(1, 65_535),
        None,
        "Port of the mail server.",
        derived="by `security`: " + ", ".join(f"{port} ({name})" for name, port in SMTP_PORTS.items()),
    )
    security: str = setting(
        Choice(("none", "starttls", "tls")),
        "starttls",
        "`tls` or `starttls`, which both verify the certificate, or `none`.",
    )
    username: str | None = setting(
        Text(), None, "User name, if the server needs a login.", derived="no login"
    )
    password: Secret | None = password()
    password_file: Path | None = password_file()
    microsoft_tenant: str | None = setting(
        Text(), None, "Tenant ID, to sign in to Microsoft 365 with OAuth.", derived="no OAuth"
    )
    microsoft_client_id: str | None = setting(
        Text(), None, "Client ID of the app in that tenant. `password` is its secret.", derived="no OAuth"
    )
    microsoft_url: str = setting(
        PublicUrl(), "https://login.microsoftonline.com", "Microsoft's sign-in; another address for tests."
    )
    mails_per_minute: int = setting(
        Integer(0, limits.MAIL_BUDGET_MAX), 0, "The provider's limit per minute; 0 means none."
    )
    mails_per_hour: int = setting(
        Integer(0, limits.MAIL_BUDGET_MAX), 0, "The provider's limit per hour; 0 means none."
    )
    mails_per_day: int = setting(
        Integer(0, limits.MAIL_BUDGET_MAX), 0, "The provider's limit per day; 0 means none."
    )
    ca_file: Path | None = setting(
        FilePath(), None, "Certificate authorities for the mail server (PEM).", derived="the system's"
    )
    hello_name: str | None = setting(
        Name(
            pattern=r"[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?|\[[A-Za-z0-9.:]{3,60}\]",
            remedy='use a full domain name, such as "tickets.example.org", or an address: "[192.0.2.1]"',
            description='domain name, such as "tickets.example.org"',
        ),
        None,
        "Name of this host for the mail server (`EHLO`).",
        derived="the host's full name, else its address",
    )
    connections: int = setting(
        Integer(1, 100), limits.MAIL_CONNECTIONS_MAX, "Maximum number of connections to the server."
    )
    timeout_s: float = setting(Duration(1.0, 600.0), limits.SEND_TIMEOUT_S, "Time limit of one attempt.")


@dataclass(frozen=True, slots=True)
class Webhooks:
    """Webhooks."""

    allow_networks: tuple[str, ...] = setting(
        Networks(),
        (),
        "Private networks that webhooks may reach, also without TLS. Every organizer who can create an "
        "endpoint can then send requests there.",
    )
    per_endpoint_per_s: int = setting(
        Integer(0, 1_000_000),
        0,
        "Maximum number of webhooks per second and endpoint, unless the endpoint has its own limit; 0 "
        "means no limit.",
    )


@dataclass(frozen=True, slots=True)
class Imports:
    """Limits of imports."""

    body_max_bytes: int = setting(Size(1024, 1024**3), limits.IMPORT_MAX_BYTES, "Maximum size of an import.")
    rows_max: int = setting(Integer(1, 1_000_000), limits.IMPORT_MAX_ROWS, "Maximum number of rows.")
    in_flight: int = setting(
        Integer(1, 10_000), limits.IMPORT_IN_FLIGHT, "Rows of an import that can be undecided at once."
    )


@dataclass(frozen=True, slots=True)
class Logging:
    """Log output on standard error."""

    level: str = setting(
        Choice(("debug", "info", "warning", "error")), "info", "Lowest level that is logged."
    )
    format: str = setting(
        Choice(("auto", "json", "console")),
        "auto",
        "`json`: one object per line; `console`: for people; `auto`: `console` on a terminal, otherwise "
        "`json`.",
    )
    tracebacks: bool = setting(
        Flag(), False, "Print the traceback of an unexpected error, in addition to the crash report."
    )


MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")


@dataclass(frozen=True, slots=True)
class Kafka:
    """Apache Kafka, which transports commands, facts and replies in a cluster."""

    bootstrap_servers: tuple[str, ...] = setting(
        Endpoints('"kafka-1:9092", "kafka-2:9092"'),
        (),
        "Brokers for the first connection; they name the others.",
    )
    security: str = setting(
        Choice(("plaintext", "tls", "sasl", "sasl+tls")),
        "plaintext",
        "Whether connections use TLS and a login (`sasl`).",
    )
    mechanism: str = setting(Choice(MECHANISMS), "SCRAM-SHA-512", "Login mechanism for `sasl`.")
    username: str | None = setting(Text(), None, "User name for `sasl`.", derived="no login")
    password: Secret | None = password()
    password_file: Path | None = password_file()
    ca_file: Path | None = setting(
        FilePath(), None, "Certificate authorities for the brokers (PEM).", derived="the system's"
    )
    certificate_file: Path | None = certificate_file()
    key_file: Path | None = key_file()
    topic_prefix: str = setting(
        Name(), "veltrix", "Prefix of the topic names: `veltrix.commands`, `.facts`, `.replies`."
    )
    replication: int = setting(
        Integer(1, 9), 3, "Copies of each record, for topics that `veltrix cluster prepare` creates."
    )
    min_insync: int = setting(
        Integer(1, 9), 2, "Copies needed to acknowledge an append (`min.insync.replicas`)."
    )
    reply_partitions: int = setting(
        Integer(1, 10_000),
        16,
        "Maximum number of registration processes: each needs one partition for replies. Keep it small, as "
        "each partition makes broker failovers slower.",
    )
    delivery_timeout_s: float = setting(
        Duration(1.0, 60.0),
        10.0,
        "Time limit of an append; then the client gets 503 with `Retry-After`.",
    )


@dataclass(frozen=True, slots=True)
class Postgres:
    """PostgreSQL, which stores the ledger, the notices and the API keys; the vault has its own database."""

    hosts: tuple[str, ...] = setting(
        Endpoints('"pg-1:5432", "pg-2:5432"'), (), "All servers; Veltrix finds the primary."
    )
    database: str = setting(Name(), "veltrix", "Database of the ledger, the notices and the API keys.")
    vault_hosts: tuple[str, ...] = setting(
        Endpoints('"vault-1:5432"'), None, "Servers of the vault, if it has its own.", derived="`hosts`"
    )
    vault_database: str = setting(Name(), "veltrix_vault", "Database of the vault.")
    user: str | None = setting(
        Text(),
        None,
        "Role to log in as.",
        derived="the role of the process: `veltrix_registration`, `veltrix_processing` (ticker too), "
        "`veltrix_notification`, `veltrix_audit`",
    )
    password: Secret | None = password("no password")
    password_file: Path | None = password_file()
    tls: str = setting(
        Choice(("disable", "require", "verify-full")),
        "disable",
        "`require` encrypts; `verify-full` also verifies the server's identity.",
    )
    ca_file: Path | None = setting(
        FilePath(), None, "Certificate authorities for the servers (PEM).", derived="the system's"
    )
    certificate_file: Path | None = certificate_file()
    key_file: Path | None = key_file()
    pool_max: int = setting(Integer(2, 500), 8, "Maximum number of connections per process and database.")
    connect_timeout_s: float = setting(Duration(0.1, 60.0), 1.0, "Time limit for opening a connection.")
    statement_timeout_s: float = setting(
        Duration(0.5, 600.0), 5.0, "Time limit of a statement; then the connection is closed."
    )
    lock_timeout_s: float = setting(
        Duration(0.1, 600.0),
        2.0,
        "Time limit for waiting for a lock, such as at the takeover of a partition.",
    )
    monitor_backup: bool = setting(Flag(), True, "Report a missing, old or failing backup as a problem.")


@dataclass(frozen=True, slots=True)
class Etcd:
    """etcd, which assigns partitions to processes and distributes the cluster settings."""

    endpoints: tuple[str, ...] = setting(Endpoints('"etcd-1:2379", "etcd-2:2379"'), (), "All members.")
    prefix: str = setting(
        Name(
            pattern=r"(/[A-Za-z0-9._-]{1,60}){1,4}",
            remedy='write it like "/veltrix"',
            description='path, such as "/veltrix"',
        ),
        "/veltrix",
        "Prefix of all keys. Each cluster needs its own.",
    )
    username: str | None = setting(Text(), None, "User name, if etcd needs a login.", derived="no login")
    password: Secret | None = password()
    password_file: Path | None = password_file()
    ca_file: Path | None = setting(
        FilePath(), None, "Certificate authorities for the members (PEM); enables TLS.", derived="no TLS"
    )
    certificate_file: Path | None = certificate_file("; enables TLS")
    key_file: Path | None = key_file()
    lease_ttl_s: float = setting(
        Duration(1.0, 60.0),
        2.0,
        "How long after its last heartbeat a process loses its partitions. etcd rounds it up to seconds.",
    )
    call_timeout_s: float = setting(Duration(0.1, 30.0), 1.0, "Time limit of a request to one member.")


@dataclass(frozen=True, slots=True)
class Operations:
    """Health checks and metrics of cluster processes other than registration, and the start of all."""

    host: str = setting(Text(), "127.0.0.1", "Address to listen on.")
    port: int = setting(Integer(0, 65_535), 9090, "Port to listen on; 0 selects a free one.")
    start_wait_s: float = setting(
        Duration(0.0, 3600.0),
        60.0,
        "How long a service waits at its start for Kafka, PostgreSQL and etcd.",
    )


@dataclass(frozen=True, slots=True)
class Secrets:
    """Secrets that all processes of a deployment share."""

    master_key_file: Path = setting(
        FilePath(),
        None,
        "Key that signs links, tickets and cursors. Copy the same file to every machine, and back it up.",
        derived="`master.key` in the data directory",
    )


@dataclass(frozen=True, slots=True)
class Wallet:
    """[Tickets for Apple Wallet and Google Wallet](server.md#offer-wallet-passes)."""

    apple_certificate_file: Path | None = setting(
        FilePath(),
        None,
        "Pass certificate from Apple, followed by Apple's intermediate certificate (PEM).",
        derived="no Apple Wallet",
    )
    apple_key_file: Path | None = setting(
        FilePath(), None, "Private key of the pass certificate (PEM, without a password).", derived="none"
    )
    google_issuer: str | None = setting(
        Text(), None, "Issuer id from the Google Pay & Wallet Console.", derived="no Google Wallet"
    )
    google_account_file: Path | None = setting(
        FilePath(), None, "Key of the service account that may issue passes (JSON).", derived="none"
    )
    updates: bool = setting(
        Flag(),
        False,
        "Change passes in wallets when their event or ticket changes. The server then talks to Apple and "
        "Google.",
    )
    apple_push_url: str = setting(
        PublicUrl(), "https://api.push.apple.com", "Apple's push service; another address for tests."
    )
    google_url: str = setting(
        PublicUrl(), "https://walletobjects.googleapis.com", "Google Wallet's API; another address for tests."
    )


@dataclass(frozen=True, slots=True)
class Draws:
    """The public beacon drand, whose random numbers decide [draws](../api/draw-protocol.md)."""

    beacon_urls: tuple[str, ...] = setting(
        PublicUrls(limits.BEACON_RELAYS_MAX),
        ("https://api.drand.sh", "https://drand.cloudflare.com"),
        "Relays of drand, tried in order, and only for draws that use the beacon: before opening and after"
        " closing. Without one, such a draw waits.",
    )
    test_beacon_key: str | None = setting(
        HexDigits(192),
        None,
        "Public key of a local beacon, for tests. Proofs then say that they are not from drand.",
        derived="the key of drand's quicknet",
    )


@dataclass(frozen=True, slots=True)
class OpenId:
    """Sign-in to the console with accounts of an OpenID Connect provider. Register `/console/sign-in/openid`
    below the public URL there as redirect URI."""

    issuer: str | None = setting(
        PublicUrl(), None, "URL of the provider, as it names itself.", derived="no provider"
    )
    client_id: str | None = setting(Text(), None, "Client id that the provider gave you.", derived="none")
    password: Secret | None = setting(
        SecretText(),
        None,
        "Client secret.",
        derived="none",
    )
    password_file: Path | None = setting(FilePath(), None, "File with the client secret.", derived="no file")
    name: str = setting(Text(), "OpenID Connect", "Name of the provider, for buttons.")
    ca_file: Path | None = setting(
        FilePath(),
        None,
        "Certificate authorities that the provider's certificate must come from (PEM).",
        derived="the usual ones",
    )


@dataclass(frozen=True, slots=True)
class Payments:
    """Payment providers, and the retention of invoices."""

    stripe_url: str = setting(
        PublicUrl(), "https://api.stripe.com", "Stripe's API; another address for tests."
    )
    mollie_url: str = setting(
        PublicUrl(), "https://api.mollie.com", "Mollie's API; another address for tests."
    )
    stripe_rate: int = setting(
        Integer(limits.PROVIDER_RATE_MIN, limits.PROVIDER_RATE_MAX),
        limits.STRIPE_LIVE_RATE,
        "Requests per second that Stripe accepts from one live account. A buyer needs two.",
    )
    stripe_endpoint_rate: int = setting(
        Integer(limits.PROVIDER_RATE_MIN, limits.PROVIDER_RATE_MAX),
        limits.PROVIDER_RATE,
        "The same for each endpoint, of which a buyer needs one. Stripe raises both limits on request.",
    )
    mollie_rate: int = setting(
        Integer(limits.PROVIDER_RATE_MIN, limits.PROVIDER_RATE_MAX),
        limits.MOLLIE_RATE,
        "Requests per second for one live account, until Mollie reports its limit. A buyer needs two.",
    )
    invoice_years: int = setting(
        Integer(1, limits.INVOICE_YEARS_MAX),
        limits.INVOICE_YEARS,
        "Years that invoices are kept from the end of the year, also after their buyer was erased. Then they "
        "are deleted.",
    )


_SHARE_REMEDY = "choose a number from 0 to 1, such as 0.002"


@dataclass(frozen=True)
class Share:
    """A share from 0 to 1."""

    description: str = "number from 0 to 1"

    def parse(self, value: Any, base: Path) -> float:
        del base
        if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= 1:
            raise InvalidSetting("is not a number from 0 to 1", _SHARE_REMEDY)
        return float(value)

    def from_text(self, text: str) -> Any:
        try:
            return float(text)
        except ValueError:
            raise InvalidSetting("is not a number from 0 to 1", _SHARE_REMEDY) from None

    def show(self, value: float) -> float:
        return value


@dataclass(frozen=True, slots=True)
class Tracing:
    """OpenTelemetry traces of a sample of requests. Needs the extra `tracing`."""

    endpoint: str | None = setting(
        Url(),
        None,
        "URL of the collector (OTLP over HTTP), such as `http://127.0.0.1:4318`; `/v1/traces` is added.",
        derived="no traces",
    )
    sample_ratio: float = setting(Share(), 0.002, "Share of requests that are traced.")
    trust_callers: bool = setting(
        Flag(),
        False,
        "Also trace requests whose `traceparent` header asks for it. Only enable this behind a proxy that "
        "removes the header from untrusted clients.",
    )


@dataclass(frozen=True, slots=True)
class Config:
    """The configuration. All paths are absolute."""

    http: Http
    data: Data
    replica: Replica
    vault_replica: ReplicaDestination
    log: Log
    processing: Processing
    notification: Notification
    smtp: Smtp
    webhooks: Webhooks
    alerts: Alerts
    outbound: Outbound
    imports: Imports
    logging: Logging
    kafka: Kafka
    postgres: Postgres
    etcd: Etcd
    operations: Operations
    secrets: Secrets
    tracing: Tracing
    openid: OpenId
    payments: Payments
    wallet: Wallet
    draws: Draws

    @property
    def clustered(self) -> bool:
        """Whether this is a cluster; otherwise all data is in `data.directory`."""
        return bool(self.postgres.hosts)


class Setting(NamedTuple):
    """The definition of a setting. `attribute` is its name in the code: `name` with a unit."""

    section: str
    name: str
    attribute: str
    kind: Kind
    default: Any
    meaning: str
    derived: str
    """The description of the default that the reference shows if `default` is None."""

    @property
    def key(self) -> str:
        """`section.name`, for messages."""
        return f"{self.section}.{self.name}"

    @property
    def variable(self) -> str:
        """The name of the setting's environment variable."""
        return f"{ENVIRONMENT_PREFIX}{self.section}_{self.name}".upper()


SECTIONS: Final[dict[str, type]] = {
    "http": Http,
    "data": Data,
    "replica": Replica,
    "vault_replica": ReplicaDestination,
    "log": Log,
    "processing": Processing,
    "notification": Notification,
    "smtp": Smtp,
    "webhooks": Webhooks,
    "alerts": Alerts,
    "outbound": Outbound,
    "imports": Imports,
    "logging": Logging,
    "kafka": Kafka,
    "postgres": Postgres,
    "etcd": Etcd,
    "operations": Operations,
    "secrets": Secrets,
    "tracing": Tracing,
    "openid": OpenId,
    "payments": Payments,
    "wallet": Wallet,
    "draws": Draws,
}


def _settings() -> Iterator[Setting]:
    for section, definition in SECTIONS.items():
        for item in fields(definition):
            kind, meaning, derived = (item.metadata[part] for part in ("kind", "meaning", "derived"))
            name = item.name.removesuffix(UNIT_SUFFIXES.get(type(kind), ""))
            yield Setting(section, name, item.name, kind, item.default, meaning, derived)


SETTINGS: Final[dict[str, Setting]] = {setting.key: setting for setting in _settings()}


def is_loopback(host: str) -> bool:
    """Whether `host` is a loopback address."""
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host.lower().rstrip(".") == "localhost" or host.lower().endswith(".localhost")
