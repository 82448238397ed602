"""Endpoints, secrets and templates, for tests of notification settings."""

from __future__ import annotations

from veltrix.ports.notification.settings import (
    Endpoint,
    NoticeTemplate,
    OnUnknown,
    Scheme,
    SigningSecret,
)

ENDPOINT = Endpoint(
    "ep_1",
    "org",
    "https://example.org/hook",
    frozenset({"registration.confirmed", "event.cancelled"}),
    ordered=True,
    on_unknown=OnUnknown.HOLD,
    description="the box office",
    enabled=True,
    created_ms=100,
    changed_ms=200,
    rate_per_s=2.5,
)


def secret(name: str, created_ms: int, scheme: Scheme = Scheme.V1, endpoint: str = "ep_1") -> SigningSecret:
    """Return a webhook signing secret with dummy ciphertext."""
    return SigningSecret(name, endpoint, scheme, b"\x01" + name.encode(), created_ms)


def template(version: int, locale: str = "en", kind: str = "confirmed") -> NoticeTemplate:
    return NoticeTemplate("org", kind, locale, version, f"subject {version}", "text", "<p>", 100)
