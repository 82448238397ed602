"""Creates sample organizers with their teams, API keys, branding, mail templates and webhooks."""

from __future__ import annotations

import html
import io
import re
import secrets

import httpx
from PIL import Image

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.console.browsing import Browser
from tests.support.console.passkeys import Authenticator
from tests.support.filling.platform import RemotePlatform, send
from tests.support.platform import new_idempotency_key

PNG_HEADERS = {"content_type": "image/png"}
TEXT_TEMPLATE = (
    "Dear {{ name }},\n\n{{ seats }}\n\n{{ link }}\n\n{% if has_unsubscribe %}{{ unsubscribe }}{% endif %}"
)
HTML_TEMPLATE = (
    '<html><body><p>{{ name }}</p><table>{{ seats }}</table><a href="{{ link }}">open</a></body></html>'
)


async def create_organizers(platform: RemotePlatform) -> list[str]:
    """Set up two organizers, and return the ids of the first one's webhook endpoints."""
    owner = await platform.sign_in_new_member(
        "acme", "owner", name="Ada Owner", email="ada.owner@example.org", role="owner"
    )
    await platform.sign_in_new_member(
        "beta", "beta-owner", name="Bo Beta", email="bo@example.org", role="owner"
    )
    await _keys(platform)
    await add_passkey(owner, platform.public_url)
    await link_account(owner)
    logo = await platform.api("acme", "POST", "/v1/images", content=picture("#0a7d5a"), **PNG_HEADERS)
    pages = {name: f"https://www.example.org/{name}" for name in ("imprint", "privacy")}
    branding = {"name": "Acme e.V.", "colour": "#0a7d5a", "contact": "events@example.org", "logo": logo["id"]}
    await platform.api("acme", "PUT", "/v1/branding", branding | pages)
    terms = {"terms": {"text": "# House rules\n\nAsk **us**."}}
    await platform.api("acme", "PATCH", "/v1/legal-texts", terms, idempotency_key=new_idempotency_key())
    await platform.api("beta", "PUT", "/v1/branding", {"name": "Beta GmbH", "colour": "#883355"})
    await owner.open("/console/events/new")
    # Save two event drafts: one with the form's button for finishing later, and one through the API.
    fields = {"title": "Begun, not created", "venue": "Somewhere", "later": "1"}
    await send(owner, fields, "/console/drafts")
    draft = {"title": "By a program", "fields": {"title": "By a program"}}
    await platform.api("acme", "PUT", f"/v1/drafts/{secrets.token_hex(16)}", draft)
    await _mail_texts(platform)
    return await _webhooks(platform)


def picture(colour: str) -> bytes:
    """Return a single-colour PNG to use as a logo."""
    file = io.BytesIO()
    Image.new("RGB", (600, 200), colour).save(file, "PNG")
    return file.getvalue()


async def create_membership_list(platform: RemotePlatform) -> None:
    """Create a list and upload a file for it. A later erasure would delete that file."""
    body = {"name": "Club members", "domains": ["uni.example.org"]}
    club = await platform.api("acme", "POST", "/v1/membership-lists", body)
    path = f"/v1/membership-lists/{club['id']}/memberships"
    for name in "Mia Clubber", "Noah Clubber":
        membership = {"email": "clubbers@example.org", "name": name, "last_day": "2099-12-31"}
        added = await platform.api("acme", "POST", path, membership)
    platform.record_example("acme", membership_list=club["id"], membership=added["id"])
    rows = b"Nachname,Mailadresse,Eintritt\nOlga Clubber,olga@example.org,2020-03-01\nNo Address,,"
    path = f"/v1/membership-lists/{club['id']}/uploads"
    upload = await platform.api("acme", "POST", path, content=rows, content_type="text/csv")
    page = f"/console/memberships/{club['id']}/import/{upload['id']}"
    platform.read_later("owner", page, has=["Olga Clubber"])


async def _keys(platform: RemotePlatform) -> None:
    """Create API keys with one scope each, and a revoked key."""
    for name, scopes in {"reader": ["read"], "checker": ["check-in"], "door": ["door"]}.items():
        created = await platform.api("acme", "POST", "/v1/keys", {"scopes": scopes, "label": f"for a {name}"})
        platform.keys[name] = created["secret"]
    revoked = await platform.api("acme", "POST", "/v1/keys", {"scopes": ["read"], "label": "revoked"})
    await platform.api("acme", "DELETE", f"/v1/keys/{revoked['key']['id']}")


async def add_passkey(browser: Browser, url: str) -> None:
    """Register a passkey on the account page by simulating a WebAuthn authenticator."""
    await browser.open("/console/account")
    credential = await Authenticator(url).create(browser)
    text = await send(browser, {"name": "Laptop", "credential": credential}, "/console/account/passkey")
    assert "Laptop" in text


async def link_account(browser: Browser) -> None:
    """Link the member's account to the fake OpenID provider."""
    await browser.open("/console/account")
    page = await send(browser, {}, "/console/account/openid")
    address = html.unescape(re.findall(r'href="(http[^"]+/authorize[^"]+)"', page)[0])
    async with httpx.AsyncClient(trust_env=False, timeout=HANG_TIMEOUT_S) as client:
        callback = httpx.URL((await client.get(address)).headers["location"])
    assert "Example ID" in await browser.open(callback.raw_path.decode())


async def _mail_texts(platform: RemotePlatform) -> None:
    texts = [("confirmed/en", "See you at {{ title }}"), ("reminder/de", "Morgen: {{ title }}")]
    for name, subject in [*texts, ("confirmed/en", "See you soon at {{ title }}")]:
        await platform.api(
            "acme", "PUT", f"/v1/templates/{name}", {"subject": subject, "text": TEXT_TEMPLATE}
        )
    cancelled = {"subject": "Sadly cancelled", "text": "{{ name }} {{ link }}", "html": HTML_TEMPLATE}
    await platform.api("acme", "PUT", "/v1/templates/cancelled/en", cancelled)
    for number, category in enumerate(("*", "reminder")):
        suppression = {
            "email": f"silent{number}@example.org",
            "category": category,
            "detail": "asked by phone",
        }
        await platform.api("acme", "POST", "/v1/suppressions", suppression)


async def _webhooks(platform: RemotePlatform) -> list[str]:
    """Create a plain endpoint, one with all options, and one that responds with 410 Gone."""
    external_url = platform.external_url
    kinds = ["registration.confirmed", "registration.cancelled"]
    options = {"ordered": True, "on_unknown": "hold", "rate_per_s": 50, "scheme": "v2a", "kinds": kinds}
    endpoints = [
        {"url": f"{external_url}/hooks", "description": "The CRM"},
        {"url": f"{external_url}/hooks", **options},
        {"url": f"{external_url}/gone", "kinds": ["event.opened"], "scheme": "v1a"},
    ]
    ids = [
        (await platform.api("acme", "POST", "/v1/endpoints", body))["endpoint"]["id"] for body in endpoints
    ]
    await platform.api("acme", "POST", f"/v1/endpoints/{ids[0]}/secrets", {"overlap_s": 30 * 24 * 3600})
    await platform.api("acme", "POST", f"/v1/endpoints/{ids[0]}/ping")
    return ids


async def create_team(platform: RemotePlatform, event: str) -> None:
    """Add a manager, a viewer and a door helper, and two pending invitations. Some are limited to `event`."""
    for role, limited in (("manager", False), ("viewer", True), ("door", True)):
        await platform.sign_in_new_member("acme", role, **_profile(role, limited, event))
    for role, limited in (("owner", False), ("manager", True)):
        await platform.api("acme", "POST", "/v1/members", _profile(role, limited, event))


def _profile(role: str, limited: bool, event: str) -> dict[str, object]:
    name = f"{role.title()} {'Limited' if limited else 'Free'}"
    email = f"{name.replace(' ', '.').lower()}@example.org"
    return {"name": name, "role": role, "email": email, "events": [event] if limited else []}
