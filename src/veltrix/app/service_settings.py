"""Converts the configuration into the settings of services and adapters."""

from __future__ import annotations

import ssl
from collections.abc import Awaitable, Callable, Iterable, Mapping
from email.utils import parseaddr
from functools import lru_cache, partial
from pathlib import Path
from urllib.parse import urlsplit

from veltrix import __version__
from veltrix.adapters.microsoft_tokens import MicrosoftTokens
from veltrix.adapters.outbound.route import Route
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.adapters.smtp import Security, SmtpChannel
from veltrix.adapters.spool import Spool, read_saved_mail
from veltrix.adapters.system import SystemClock
from veltrix.adapters.wallets.apple import ApplePushes
from veltrix.adapters.wallets.google import GoogleObjects
from veltrix.config import Config
from veltrix.config.model import is_loopback
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.draws.protocol import QUICKNET
from veltrix.domain.mail.budget import MailBudget
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.formats.wallets.pass_content import InvalidWalletCredentials, WalletPassFiles, WalletPassLinks
from veltrix.foundation.commands.settings import Settings
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Rejected
from veltrix.ports.identity import IdentityProvider
from veltrix.ports.notification.accounts import MicrosoftApp
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.payment_books import FullPaymentProvider
from veltrix.ports.payment_provider import RateLimit
from veltrix.ports.system import Clock
from veltrix.ports.wallets import PassObjects, PassPushes
from veltrix.services.notification.config import NotificationConfig


def route_of(config: Config) -> Route:
    """Return the proxy settings for outbound HTTP requests."""
    proxy = config.outbound.proxy
    return Route(proxy.reveal() if proxy else "", config.outbound.direct_hosts)


def provider_rates(config: Config) -> dict[str, RateLimit]:
    """Return the rate limits of live payment accounts, by provider."""
    return {
        "stripe": RateLimit(config.payments.stripe_rate, config.payments.stripe_endpoint_rate),
        "mollie": RateLimit(config.payments.mollie_rate, config.payments.mollie_rate),
    }


def registration_settings(
    config: Config,
    port: int,
    metrics: Metrics,
    halted: Mapping[int, str],
    *,
    log_problem: Callable[[], str] = lambda: "",
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple,
    ready_checks: Mapping[str, Callable[[], bool]] | None = None,
) -> Settings:
    """Return the settings of the registration (HTTP) service, which listens on `port`.

    `halted` maps each log partition that accepts no commands to the reason. `log_problem` returns why the
    command log cannot be written, or "". `diagnose` lists the current problems for /readyz.
    """
    apple, google = wallet_pass_builders(config)
    apple_client, google_client = _wallet_update_clients(config, apple)

    async def hot_events() -> Mapping[str, object]:
        return metrics.hot.document(limits.HOT_EVENTS_SHOWN)

    async def metrics_page(accept: str) -> tuple[bytes, str]:
        return metrics.page(accept)

    return Settings(
        base_url=config.http.url(port),
        version=__version__,
        start_page=config.http.start_page,
        trusted_proxies=config.http.trusted_proxies,
        private_domains=_private_domains(config),
        body_max_bytes=config.http.body_max_bytes,
        mail_leaves=config.notification.channel != "spool",  # the spool only writes mails to files
        read_saved_mail=saved_mail_reader(config, port),
        limit_per_recipient=config.notification.limit_per_recipient,
        invitations_per_day=config.notification.invitations_per_day,
        wait_default_s=config.http.wait_default_s,
        held_requests_max=config.http.held_requests_max,
        stream_clients_max=config.http.streams_max,
        undecided_max=config.log.undecided_max,
        rate_per_address_per_s=config.http.rate_per_address,
        rate_burst_per_address=config.http.rate_burst,
        import_max_bytes=config.imports.body_max_bytes,
        answer_files_max_bytes=config.http.answer_files_max_bytes,
        import_max_rows=config.imports.rows_max,
        import_in_flight=config.imports.in_flight,
        apple_passes=apple,
        google_passes=google,
        pass_pushes=apple_client,
        pass_objects=google_client,
        has_beacon_relays=bool(config.draws.beacon_urls),
        beacon_public_key=config.draws.test_beacon_key or QUICKNET.public_key,
        provider_rates=provider_rates(config),
        invoice_years=config.payments.invoice_years,
        halted=halted,
        ready_checks=ready_checks or {},
        log_problem=log_problem,
        diagnose=diagnose,
        hot_events=hot_events,
        metrics_page=metrics_page,
    )


def wallet_pass_builders(config: Config) -> tuple[WalletPassFiles | None, WalletPassLinks | None]:
    """Return the Apple and Google Wallet pass builders, each None if not configured. Raises `Rejected`."""
    wallet = config.wallet
    apple = google = None
    if wallet.apple_certificate_file is not None and wallet.apple_key_file is not None:
        apple = _apple_passes(wallet.apple_certificate_file, wallet.apple_key_file)
    if wallet.google_issuer is not None and wallet.google_account_file is not None:
        google = _google_passes(wallet.google_issuer, wallet.google_account_file)
    return apple, google


# Cached, so that the files are not read again each time the settings are rebuilt.
@lru_cache(maxsize=1)
def _apple_passes(certificates: Path, key: Path) -> WalletPassFiles:
    from veltrix.formats.wallets.apple import ApplePasses  # few need it, and it takes long to import

    try:
        return ApplePasses(certificates.read_bytes(), key.read_bytes())
    except (InvalidWalletCredentials, OSError) as error:
        raise Rejected(f"wallet.apple_certificate_file, wallet.apple_key_file: {error}") from None


@lru_cache(maxsize=1)
def _google_passes(issuer: str, account: Path) -> WalletPassLinks:
    from veltrix.formats.wallets.google import GooglePasses  # rarely needed, and slow to import

    try:
        return GooglePasses(issuer, account.read_bytes())
    except (InvalidWalletCredentials, OSError) as error:
        raise Rejected(f"wallet.google_issuer, wallet.google_account_file: {error}") from None


def _wallet_update_clients(
    config: Config, apple: WalletPassFiles | None
) -> tuple[PassPushes | None, PassObjects | None]:
    """Return the Apple and Google clients that update changed passes, each None if disabled."""
    wallet = config.wallet
    apple_client = google_client = None
    if wallet.updates and apple is not None:
        assert wallet.apple_certificate_file is not None, "Apple passes require a certificate"
        assert wallet.apple_key_file is not None, "Apple passes require a signing key"
        apple_client = _apple_push_client(
            wallet.apple_push_url,
            apple.type,
            wallet.apple_certificate_file,
            wallet.apple_key_file,
            route_of(config),
        )
    if wallet.updates and wallet.google_account_file is not None:
        google_client = _google_wallet_client(wallet.google_url, wallet.google_account_file, route_of(config))
    return apple_client, google_client


# Cached, so that connections survive when the settings are rebuilt.
@lru_cache(maxsize=1)
def _apple_push_client(url: str, pass_type: str, certificates: Path, key: Path, route: Route) -> PassPushes:
    return ApplePushes(url, pass_type, certificates, key, route)


@lru_cache(maxsize=1)
def _google_wallet_client(url: str, account: Path, route: Route) -> PassObjects:
    return GoogleObjects(url, account, SystemClock(), route)


def _private_domains(config: Config) -> tuple[str, ...]:
    """Mail domains of the local network, and the sender's own domain."""
    sender = mailable_email(parseaddr(config.notification.sender)[1]) or ""
    return (*config.notification.private_domains, sender.rpartition("@")[2])


def notification_config(config: Config, port: int | None, signer: Signer) -> NotificationConfig:
    """Settings of the notification service. `port` is where registration listens (None: as configured)."""
    uses_smtp = config.notification.channel == "smtp"
    return NotificationConfig(
        base_url=config.http.url(port),
        sender=config.notification.sender,
        signer=signer,
        partitions=config.log.partitions,
        reply_to=config.notification.reply_to,
        bounces=config.notification.bounces,
        lease_s=config.notification.lease_s,
        in_flight=2 * config.smtp.connections if uses_smtp else limits.NOTICE_IN_FLIGHT_MAX,
        # Whether a mail that may already have been delivered waits for a manual release.
        hold_unknown=config.notification.on_unknown == "hold",
        mail_rate_per_s=config.notification.mails_per_s,
        mail_budget=mail_budget_of(config),
        webhook_rate_per_s=config.webhooks.per_endpoint_per_s,
        wallet=config.wallet.apple_certificate_file is not None or config.wallet.google_issuer is not None,
    )


def mail_budget_of(config: Config) -> MailBudget:
    return MailBudget(config.smtp.mails_per_minute, config.smtp.mails_per_hour, config.smtp.mails_per_day)


def identity_provider_of(config: Config, clock: Clock) -> IdentityProvider | None:
    """The provider whose accounts members may sign in with, if one is configured."""
    openid = config.openid
    if openid.issuer is None or openid.client_id is None or openid.password is None:
        return None
    from veltrix.adapters.openid import OpenIdProvider  # its HTTP client takes long to import

    tls = None if openid.ca_file is None else _tls_context(openid.ca_file, "openid.ca_file")
    return OpenIdProvider(
        openid.issuer, openid.client_id, openid.password.reveal(), openid.name, clock, tls, route_of(config)
    )


def payment_providers_of(config: Config, metrics: Metrics | None = None) -> dict[str, FullPaymentProvider]:
    """The payment providers that organizers may have accounts at, by name."""
    return {
        "stripe": Stripe(config.payments.stripe_url, metrics, route_of(config)),
        "mollie": Mollie(config.payments.mollie_url, metrics, route_of(config)),
    }


def saved_mail_reader(config: Config, port: int) -> Callable[[str], Awaitable[bytes | None]] | None:
    """Return a reader of the spool for somebody who tries Veltrix on their own machine, or else None."""
    is_local = is_loopback(urlsplit(config.http.url(port)).hostname or "")
    if is_local and config.notification.channel == "spool":
        return partial(read_saved_mail, config.notification.spool_directory)
    return None


def mail_transport_of(config: Config) -> MailTransport:
    """The mail channel: SMTP, or files in the spool directory."""
    if config.notification.channel == "spool":
        return Spool(config.notification.spool_directory)
    return smtp_of(config)


def microsoft_login(config: Config) -> partial[MicrosoftTokens]:
    """Return a factory for the providers of OAuth tokens that log in to Microsoft's mail servers."""
    return partial(
        MicrosoftTokens, config.smtp.microsoft_url, config.webhooks.allow_networks, route=route_of(config)
    )


def smtp_of(config: Config) -> SmtpChannel:
    """The channel to the configured mail server."""
    smtp = config.smtp
    tokens = None
    password = smtp.password.reveal() if smtp.password is not None else None
    if smtp.microsoft_tenant and smtp.microsoft_client_id and password:
        app = MicrosoftApp(smtp.microsoft_tenant, smtp.microsoft_client_id)
        tokens = microsoft_login(config)(app, password)
    assert smtp.host is not None, "the configuration was checked"
    return SmtpChannel(
        smtp.host,
        smtp.port,
        Security(smtp.security),
        username=smtp.username,
        password=tokens or password,
        connections=smtp.connections,
        timeout_s=smtp.timeout_s,
        tls_context=None if smtp.ca_file is None else _tls_context(smtp.ca_file, "smtp.ca_file"),
        hello_name=smtp.hello_name,
    )


def _tls_context(authorities: Path, setting: str) -> ssl.SSLContext:
    """A TLS context that trusts only these certificate authorities."""
    try:
        return ssl.create_default_context(cadata=authorities.read_text(encoding="ascii"))
    except (ssl.SSLError, UnicodeDecodeError):
        raise Rejected(f"{setting}: {authorities} contains no certificates; use a PEM file") from None
