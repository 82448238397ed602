"""Grants each kind of access and consent over HTTP, so that tests can take it away and restore a backup."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from itertools import count
from typing import Any, NamedTuple

import httpx

from tests.support.platform import new_idempotency_key

EVENT = {
    "title": "Evening",
    "time_zone": "UTC",
    "starts_at": "2031-10-04T19:00",
    "ends_at": "2031-10-04T22:00",
    "pools": [{"key": "main", "capacity": 1_000}],
    "categories": [{"key": "std", "title": "Standard", "pools": ["main"]}],
    "form": {
        "version": 1,
        "questions": [
            {"key": "news", "label": "News", "kind": "permission"},
            {"key": "photos", "label": "Photos", "kind": "permission", "scope": "seat"},
        ],
    },
}
_numbers = count(1)


@dataclass
class Site:
    """An organizer of a server that may be restarted. `connect` returns a new client without credentials."""

    connect: Callable[[], httpx.AsyncClient]
    key: str
    webhook_url: str = "https://crm.example.org/hooks"
    event: str = ""

    async def send(
        self, method: str, url: str, key: str = "", cookie: str = "", **body: Any
    ) -> httpx.Response:
        headers = {"sec-fetch-site": "same-origin", "cookie": cookie}
        headers |= {"authorization": f"Bearer {key}"} if key else {}
        headers |= {} if method == "GET" else {"idempotency-key": new_idempotency_key()}
        async with self.connect() as client:
            return await client.request(method, httpx.URL(url).raw_path.decode(), headers=headers, **body)

    async def api(self, method: str, path: str, body: Any = None) -> Any:
        response = await self.send(method, f"/v1{path}", self.key, json=body)
        assert response.is_success, f"{method} {path}: {response.text}"
        return response.json() if response.content else None

    async def answers(self, url: str, key: str = "", cookie: str = "") -> bool:
        return (await self.send("GET", url, key, cookie)).status_code == 200

    async def submit(self, url: str, **fields: str) -> str:
        """Submit a form, and return the cookies that it sets."""
        response = await self.send("POST", url, data=fields or {"member": ""})
        return "; ".join(cookie.partition(";")[0] for cookie in response.headers.get_list("set-cookie"))

    async def create_event(self, **changes: Any) -> str:
        return (await self.api("POST", "/events", EVENT | {"slug": f"evening-{next(_numbers)}"} | changes))[
            "id"
        ]

    async def open_event(self, **changes: Any) -> None:
        self.event = await self.create_event(**changes)
        await self.api("POST", f"/events/{self.event}/open")

    async def invite(self, role: str = "manager", **more: Any) -> tuple[str, str]:
        """Return a new member's path and sign-in link."""
        made = await self.api("POST", "/members", {"name": f"Member {next(_numbers)}", "role": role, **more})
        return f"/members/{made['member']['id']}", made["url"]

    async def order(self, **more: Any) -> tuple[str, str]:
        """Return a new order's path and address."""
        email = new_address()
        body = {"contact": {"name": "Buyer", "email": email}, "seats": [{"category": "std"}], **more}
        made = await self.api("POST", f"/events/{self.event}/registrations", body)
        return f"/registrations/{made['registration']['id']}", email


class Grant(NamedTuple):
    works: Callable[[], Awaitable[bool]]
    take_away: Callable[[], Awaitable[object]]


def new_address() -> str:
    return f"person{next(_numbers)}@example.org"


def _readable(site: Site, path: str, holds: Callable[[Any], bool], *change: Any) -> Grant:
    """Return a grant that works while the resource exists and `holds`. The request `change` ends it."""

    async def works() -> bool:
        response = await site.send("GET", f"/v1{path}", site.key)
        assert response.status_code in (200, 404), response.text
        return response.is_success and holds(response.json())

    return Grant(works, lambda: site.api(*change))


async def api_key(site: Site) -> Grant:
    made = await site.api("POST", "/keys", {"scopes": ["admin", "write"], "label": "Laptop"})
    return Grant(
        lambda: site.answers("/v1/keys", made["secret"]),
        lambda: site.api("DELETE", f"/keys/{made['key']['id']}"),
    )


async def member(site: Site) -> Grant:
    path, _ = await site.invite(email=new_address())
    return _readable(site, path, bool, "DELETE", path)


async def role(site: Site) -> Grant:
    path, _ = await site.invite()
    return _readable(site, path, lambda found: found["role"] == "manager", "PATCH", path, {"role": "viewer"})


async def all_events(site: Site) -> Grant:
    path, _ = await site.invite()
    return _readable(site, path, lambda found: not found["events"], "PATCH", path, {"events": [site.event]})


async def session(site: Site) -> Grant:
    cookie = await site.submit((await site.invite())[1])
    return Grant(
        lambda: site.answers("/console/team", cookie=cookie),
        lambda: site.send("POST", "/console/sign-out", cookie=cookie, data={"csrf": ""}),
    )


async def sign_in_link(site: Site) -> Grant:
    _, url = await site.invite()
    return Grant(lambda: site.answers(url), lambda: site.submit(url))


async def helpers_link(site: Site) -> Grant:
    doors = f"/events/{site.event}/doors"
    link = await site.api("POST", doors, {"label": "Main entrance"})
    return Grant(lambda: site.answers(link["url"]), lambda: site.api("DELETE", f"{doors}/{link['id']}"))


async def device(site: Site) -> Grant:
    doors, page, name = f"/events/{site.event}/doors", f"/door/{site.event}", f"Phone {next(_numbers)}"
    cookie = await site.submit((await site.api("POST", doors))["url"], name=name)
    (phone,) = [each["id"] for each in (await site.api("GET", doors))["devices"] if each["name"] == name]
    return Grant(lambda: site.answers(page, cookie=cookie), lambda: site.api("DELETE", f"{doors}/{phone}"))


async def preview_link(site: Site) -> Grant:
    """The link is replaced, so the later state has a link too."""
    path = f"/events/{await site.create_event()}/preview"
    url = (await site.api("POST", path))["url"]

    async def replace() -> None:
        await site.api("DELETE", path)
        await site.api("POST", path)

    return Grant(lambda: site.answers(url), replace)


async def invitation(site: Site) -> Grant:
    path, email = f"/events/{site.event}/invitations", new_address()
    await site.api("POST", path, {"addresses": email})
    (number,) = [each["number"] for each in (await site.api("GET", path))["items"] if each["email"] == email]
    return _readable(site, path, lambda page: email in str(page), "DELETE", f"{path}/{number}")


async def _membership_list(site: Site) -> str:
    made = await site.api("POST", "/membership-lists", {"name": "Club", "domains": ["uni.example.org"]})
    return f"/membership-lists/{made['id']}"


async def _membership(site: Site) -> str:
    path = f"{await _membership_list(site)}/memberships"
    return f"{path}/{(await site.api('POST', path, {'email': new_address()}))['id']}"


async def membership_list(site: Site) -> Grant:
    path = await _membership_list(site)
    return _readable(site, path, bool, "DELETE", path)


async def membership_domain(site: Site) -> Grant:
    path = await _membership_list(site)
    return _readable(site, path, lambda found: bool(found["domains"]), "PUT", path, {"name": "Club"})


async def membership(site: Site) -> Grant:
    path = await _membership(site)
    return _readable(site, path, bool, "DELETE", path)


async def current_membership(site: Site) -> Grant:
    path = await _membership(site)
    return _readable(site, path, lambda found: found["current"], "PATCH", path, {"ended": True})


async def unlimited_membership(site: Site) -> Grant:
    path = await _membership(site)
    return _readable(
        site, path, lambda found: not found["last_day"], "PATCH", path, {"last_day": "2031-01-01"}
    )


async def _endpoint(site: Site) -> tuple[str, str]:
    """Return a new endpoint's path, and the id of its secret."""
    made = await site.api("POST", "/endpoints", {"url": site.webhook_url, "kinds": ["event.cancelled"]})
    return f"/endpoints/{made['endpoint']['id']}", made["endpoint"]["secrets"][0]["id"]


async def endpoint(site: Site) -> Grant:
    path, _ = await _endpoint(site)
    return _readable(site, path, lambda found: found["enabled"], "DELETE", path)


async def enabled_endpoint(site: Site) -> Grant:
    path, _ = await _endpoint(site)
    return _readable(site, path, lambda found: found["enabled"], "PATCH", path, {"enabled": False})


async def endpoint_url(site: Site) -> Grant:
    path, _ = await _endpoint(site)
    posts_there = {"enabled": True, "url": site.webhook_url}.items()
    change = {"url": f"{site.webhook_url}/other"}
    return _readable(site, path, lambda found: posts_there <= found.items(), "PATCH", path, change)


async def signing_secret(site: Site) -> Grant:
    path, secret = await _endpoint(site)

    def signs(found: Any) -> bool:
        assert found["secrets"], "an endpoint always has a secret"
        return secret in str(found)

    return _readable(site, path, signs, "POST", f"{path}/secrets", {"overlap_s": 0})


async def mail_to_address(site: Site) -> Grant:
    email = new_address()
    path = f"/suppressions?email={email}"
    return _readable(site, path, lambda page: not page["items"], "POST", "/suppressions", {"email": email})


async def permission(site: Site) -> Grant:
    path, _ = await site.order(answers={"news": True})
    change = {"answers": {"news": False}}
    return _readable(site, path, lambda found: found["answers"]["news"], "PATCH", path, change)


async def permission_of_ticket(site: Site) -> Grant:
    path, _ = await site.order(seats=[{"category": "std", "answers": {"photos": True}}] * 2)
    ticket = (await site.api("GET", path))["registration"]["seats"][1]["number"]

    def is_given(found: Any) -> bool:
        given = [consent["key"] for consent in found["consents"] if not consent.get("withdrawn_at")]
        assert "photos.1" in given, "the other ticket keeps its permission"
        return "photos.2" in given

    change = {"seats": [{"number": ticket, "answers": {"photos": False}}]}
    return _readable(site, path, is_given, "PATCH", path, change)


async def consent(site: Site) -> Grant:
    path, _ = await site.order(consents=[{"key": "partners", "version": "1"}])

    def is_given(found: Any) -> bool:
        return any(not each.get("withdrawn_at") for each in found["consents"])

    return _readable(site, path, is_given, "PATCH", path, {"consents": []})


async def personal_data(site: Site) -> Grant:
    path, email = await site.order()
    erasures = f"/events/{site.event}/erasures"
    return _readable(site, path, lambda found: email in str(found), "POST", erasures, {"email": email})


REVOCATIONS = (
    *(api_key, session, sign_in_link, helpers_link, device, preview_link),
    *(permission, permission_of_ticket, consent),
)
"""Taking these away is always repeated."""
REMOVALS = (
    *(member, role, all_events, invitation, mail_to_address, personal_data),
    *(membership_list, membership_domain, membership, current_membership, unlimited_membership),
    *(endpoint, enabled_endpoint, endpoint_url, signing_secret),
)
"""Taking these away is skipped after the time that the operator gives."""
KINDS = (*REVOCATIONS, *REMOVALS)
