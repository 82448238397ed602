"""Calls every route as every kind of visitor, and checks who has access and whose data they see.

Expected access is derived from the declarations in `web/authorization.py`, so new routes are covered
automatically. Each sample person has a unique name, which makes a leak detectable in any response.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from io import BytesIO
from urllib.parse import urlencode

import httpx
import pytest

from tests.support.console.browsing import Browser, a_console
from tests.support.house import House, person, strong_key
from veltrix.adapters.memory import MemoryIsolation
from veltrix.console.common.api import SCOPES
from veltrix.domain.credentials import short_event
from veltrix.ports.access import Scope
from veltrix.ports.errors import Unavailable
from veltrix.ports.members import Role
from veltrix.printing.typesetting import write_pdf
from veltrix.site.common.pages import FORM_MEDIA_TYPES
from veltrix.web.authentication import has_scope, new_api_key
from veltrix.web.authorization import Audience
from veltrix.web.operations import Operation

pytestmark = pytest.mark.timeout(300)  # so that this long file begins early
CONTACT, GUEST, OTHER_GUEST, RECEIVER, NOTE = "Adalind", "Gustave", "Halfdan", "Rosalba", "Notabene"
PEOPLE = {CONTACT, GUEST, OTHER_GUEST, RECEIVER}
LAST = ("console_openDoor", "transferRegistration", "console_signOut")
"""Operations that change the caller's rights. They run last and are only checked for leaks."""
KEPT_OUT = {
    "organizer_must_change",
    "unauthorized",
    "forbidden",
    "organizers_only",
    "link_replaced",
    "unknown_registration",
    "offer_over",
    "unknown_invitation",
    "address_link_over",
    "tickets_link_over",
}
BODIES = {
    "replayNotices": {"statuses": ["dead"]},
    "releaseNotices": {"statuses": ["unknown"]},
    "register": person("Grace"),
    "cancelRegistration": {"seat": 2},
    "transferRegistration": {"seat": 2, "contact": {"name": "Mary", "email": "mary@example.org"}},
    "offerTicket": {"seat": 2},
}


@dataclass
class Visitor:
    """A caller of all routes.

    `visible_names` are the names that responses may contain, and `path_params` the ids that the caller knows.
    A `foreign` caller belongs to another organizer.
    """

    who: Audience = Audience.NOBODY
    scopes: frozenset[Scope] = frozenset()
    client: httpx.AsyncClient | None = None
    places: dict[str, str] = field(default_factory=dict)
    knows: set[str] = field(default_factory=set)
    csrf: str = ""
    foreign: bool = False

    def may(self, operation: Operation) -> bool | None:
        """Return whether the declaration grants access, or None if that depends on the resource."""
        open_to = operation.open_to or Audience.NOBODY
        if Audience.EVERYBODY in open_to:  # a key that does not suffice may be refused
            return None if operation.scope is not None else True
        if self.foreign and operation.scope is not None:
            return None
        if Audience.MEMBER in open_to:
            return Audience.MEMBER in self.who and (operation.scope is None or self._has(operation.scope))
        if operation.scope is not None and Audience.MEMBER not in self.who and self._has(operation.scope):
            return True
        return bool((self.who | Audience.FINDER) & open_to)

    def _has(self, scope: Scope) -> bool:
        key, _ = new_api_key("acme", self.scopes, NoEntropy(), NoClock())
        return has_scope(key, scope)


class Away:
    name = "Away"

    async def address(self, _: object) -> str:
        raise Unavailable("away")


class NoPictures(MemoryIsolation):
    """Task runner that skips poster images, which are slow to render and cannot be searched for names."""

    async def run(self, task, content, limits):
        payload = b"".join([chunk async for chunk in content])
        if task is write_pdf and json.loads(payload)["dpi"]:
            return BytesIO(b"a picture")

        async def replay_content():
            yield payload

        return await super().run(task, replay_content(), limits)


class NoEntropy:
    """Entropy source for API keys that are only used to evaluate scopes."""

    def token(self, size: int) -> bytes:
        return bytes(size)


class NoClock:
    def now_ms(self) -> int:
        return 0


class Places(dict):
    """Path parameters, with placeholder values for missing ones."""

    def __missing__(self, name: str) -> str:
        return {"kind": "reminder", "locale": "en", "name": "badges"}.get(name, "nobody")


def operations(house: House) -> list[Operation]:
    """Return all operations, with reads first because writes may remove data that could leak."""
    all_operations = [
        operation
        for endpoint in house.service.app.paths.endpoints
        for operation in endpoint.operations.values()
    ]
    return sorted(all_operations, key=lambda operation: (operation.name in LAST, operation.method != "GET"))


async def tried(house: House, visitor: Visitor, operation: Operation) -> httpx.Response:
    path = operation.path.format_map(Places(visitor.places))
    client, method = visitor.client or house.public, "HEAD" if operation.streams else operation.method
    if method in ("GET", "HEAD"):
        return await client.request(method, path)
    if operation.page:
        fields = {"csrf": visitor.csrf, "key": strong_key(), "seat": "2", "version": "2", "action": "close"}
        return await client.post(
            path, content=urlencode(fields), headers={"content-type": FORM_MEDIA_TYPES[0]}
        )
    body = BODIES.get(operation.name, operation.body[0].example or {}) if operation.body else None
    headers = {"idempotency-key": strong_key()}
    return await client.request(method, path, json=body, headers=headers)


def is_refusal(response: httpx.Response) -> bool:
    if response.headers.get("location", "").startswith("/console/sign-in"):
        return True
    if response.content and response.headers.get("content-type", "").startswith("application/problem"):
        return response.json()["type"].rpartition(":")[2] in KEPT_OUT
    return response.status_code in (401, 403)


class Town:
    """A platform with a three-person registration, a note, an export job and a helper link."""

    def __init__(self, house: House, sign_ins, browser) -> None:
        self.house, self.sign_ins, self.browser = house, sign_ins, browser

    async def build(self) -> None:
        """Create the registration and the other resources that paths refer to."""
        house = self.house
        await house.adopted()
        questions = {"questions": [{"key": "diet", "label": "Diet", "scope": "seat"}]}
        self.event = await house.open_event(
            pools=[{"key": "main", "capacity": 90}], form=questions, passing_on=True
        )
        seats = [
            {"category": "std", "attendee": {"name": name, "email": f"{name}@example.org"},
             "answers": {"diet": name}}
            for name in (GUEST, OTHER_GUEST)
        ]  # fmt: skip
        body = person(CONTACT, metadata={"from": CONTACT}) | {"seats": [{"category": "std"}, *seats]}
        created = (await house.register(self.event, body, prefer="wait=10")).json()
        self.link, self.ref = created["link"], created["registration"]["id"]
        photo = {"code": short_event(self.event), "ticket": created["registration"]["seats"][0]["ticket"]}
        path = f"/v1/registrations/{self.ref}"
        await house.organizer.patch(f"{path}/note", json={"text": NOTE, "tags": [NOTE]})
        job = await house.organizer.post(f"/v1/events/{self.event}/exports", json={"format": "csv"})
        door = await house.organizer.post(f"/v1/events/{self.event}/doors", json={"label": "Door"})
        self.helper_link = door.json()["url"].rpartition("/")[2]
        self.places = {
            "event": self.event,
            "registration": self.ref,
            "ref": self.ref,
            "job": job.json()["id"],
            "organizer": "acme",
            "door": door.json()["id"],
        } | photo
        self.public = {"event": self.event} | photo

    def holder(self, link: str, audience: Audience, *visible_names: str) -> Visitor:
        """Return a visitor who has the link of a registration or ticket."""
        return Visitor(
            audience, places=self.public | {"ref": link, "link": link, "seat": "2"}, knows={*visible_names}
        )

    async def with_key(self, *scopes: Scope, organizer: str = "acme") -> Visitor:
        """Return a visitor who has an API key with these scopes."""
        client = self.house.client(await self.house.new_key(*scopes, organizer=organizer))
        visible_names = PEOPLE | {NOTE} if has_any(scopes, Scope.READ, Scope.WRITE) else PEOPLE
        return Visitor(scopes=frozenset(scopes), client=client, places=self.places, knows=visible_names)

    async def member(self, role: Role, organizer: str = "acme") -> Visitor:
        """Return a visitor who is signed in to the console with this role."""
        browser: Browser = await self.browser(role, organizer)
        await browser.open("/console/account")
        csrf = browser.hidden()["csrf"]
        visible_names = PEOPLE | ({NOTE} if role is not Role.DOOR else set())
        return Visitor(Audience.MEMBER, SCOPES[role], browser.client, self.places, visible_names, csrf)


def has_any(scopes: tuple[Scope, ...], *wanted: Scope) -> bool:
    return bool({*scopes} & {*wanted})


async def contact(scenario: Town) -> Visitor:
    """Return the person who registered the group and entered all its names."""
    return scenario.holder(scenario.link, Audience.CONTACT, CONTACT, GUEST, OTHER_GUEST)


async def guest(scenario: Town) -> Visitor:
    """Return an attendee whom the contact registered, and who may see only their own data."""
    return scenario.holder(scenario.house.signer.seat_link(scenario.ref, 2, 1), Audience.GUEST, GUEST)


async def stranger(scenario: Town) -> Visitor:
    """Return a visitor who knows all ids but has no credential."""
    forged = scenario.link[:-1] + ("a" if scenario.link[-1] != "a" else "b")
    return Visitor(places=scenario.places | {"link": forged})


async def passed_on(scenario: Town) -> Visitor:
    """Return a visitor with the old link of a transferred ticket."""
    link = scenario.house.signer.seat_link(scenario.ref, 2, 1)
    transfer = {"seat": 2, "contact": {"name": RECEIVER, "email": f"{RECEIVER}@example.org"}}
    response = await scenario.house.public.post(f"/v1/registrations/{scenario.link}/transfer", json=transfer)
    assert response.status_code == 200, response.text
    return scenario.holder(link, Audience.NOBODY)


async def giver(scenario: Town) -> Visitor:
    """Return a contact who transferred one ticket and must not see the recipient's data."""
    await passed_on(scenario)
    return scenario.holder(scenario.link, Audience.CONTACT, CONTACT, GUEST, OTHER_GUEST)


async def former_contact(scenario: Town) -> Visitor:
    """Return a contact who transferred the whole registration."""
    transfer = {"contact": {"name": RECEIVER, "email": f"{RECEIVER}@example.org"}}
    response = await scenario.house.public.post(f"/v1/registrations/{scenario.link}/transfer", json=transfer)
    assert response.status_code == 200, response.text
    return scenario.holder(scenario.link, Audience.NOBODY)


async def cancelled(scenario: Town) -> Visitor:
    """Return a contact who cancelled the registration and may still view it."""
    response = await scenario.house.public.post(f"/v1/registrations/{scenario.link}/cancel", json={})
    assert response.status_code == 200, response.text
    return scenario.holder(scenario.link, Audience.CONTACT, CONTACT, GUEST, OTHER_GUEST)


async def erased(scenario: Town) -> Visitor:
    """Return a contact whose data was erased. The guests' data remains."""
    body = {"email": f"{CONTACT}@example.org"}
    response = await scenario.house.organizer.post(f"/v1/events/{scenario.event}/erasures", json=body)
    assert response.status_code == 200, response.text
    return scenario.holder(scenario.link, Audience.CONTACT, GUEST, OTHER_GUEST)


async def revoked(scenario: Town) -> Visitor:
    key = (await scenario.house.organizer.post("/v1/keys", json={"scopes": ["write", "admin"]})).json()
    await scenario.house.organizer.delete(f"/v1/keys/{key['key']['id']}")
    return Visitor(client=scenario.house.client(key["secret"]), places=scenario.places)


async def foreign_key(scenario: Town) -> Visitor:
    """Return a visitor with another organizer's API key, which has all scopes."""
    visitor = await scenario.with_key(*Scope, organizer="other")
    visitor.foreign, visitor.knows = True, set()
    return visitor


async def foreign_member(scenario: Town) -> Visitor:
    """Return an owner of another organizer."""
    visitor = await scenario.member(Role.OWNER, "other")
    visitor.foreign, visitor.knows = True, set()
    return visitor


async def removed(scenario: Town) -> Visitor:
    """Return a manager who was removed while signed in."""
    visitor = await scenario.member(Role.MANAGER)
    (manager,) = [
        colleague
        for colleague in await scenario.sign_ins.members.members("acme")
        if colleague.role is Role.MANAGER
    ]
    assert (await scenario.house.organizer.delete(f"/v1/members/{manager.id}")).status_code == 204
    return Visitor(client=visitor.client, places=scenario.places, csrf=visitor.csrf)


async def signed_out(scenario: Town) -> Visitor:
    """Return an owner who signed out but kept the session cookie."""
    visitor = await scenario.member(Role.OWNER)
    cookies = dict(visitor.client.cookies)
    await visitor.client.post(
        "/console/sign-out",
        content=urlencode({"csrf": visitor.csrf}),
        headers={"content-type": FORM_MEDIA_TYPES[0]},
    )
    client = scenario.house.client()
    client.cookies.update(cookies)
    return Visitor(client=client, places=scenario.places, csrf=visitor.csrf)


async def demoted(scenario: Town) -> Visitor:
    """Return a manager who was demoted to viewer while signed in."""
    visitor = await scenario.member(Role.MANAGER)
    (manager,) = [
        colleague
        for colleague in await scenario.sign_ins.members.members("acme")
        if colleague.role is Role.MANAGER
    ]
    await scenario.house.organizer.patch(f"/v1/members/{manager.id}", json={"role": "viewer"})
    visitor.scopes = SCOPES[Role.VIEWER]
    return visitor


async def helper(scenario: Town) -> Visitor:
    """Return a helper whose phone is authorized to check people in."""
    phone = Browser(scenario.house.client())
    await phone.open(f"/door/{scenario.event}/join/{scenario.helper_link}")
    text = await phone.send({"name": "Tom"})
    phone.client.headers["x-door"] = re.search(r"csrf&#34;: ?&#34;(\w+)|csrf&#34;:&#34;(\w+)", text)[1]
    return Visitor(
        Audience.DOOR,
        client=phone.client,
        places=scenario.places,
        knows=PEOPLE,
        csrf=phone.client.headers["x-door"],
    )


async def locked_out(scenario: Town) -> Visitor:
    visitor = await helper(scenario)
    await scenario.house.organizer.delete(f"/v1/events/{scenario.event}/doors/{scenario.places['door']}")
    return Visitor(client=visitor.client, places=scenario.places)


def key(*scopes: Scope):
    """Return a factory for a visitor whose API key has these scopes."""

    async def create_visitor(scenario: Town) -> Visitor:
        return await scenario.with_key(*scopes)

    create_visitor.__name__ = "key_" + "_".join(scopes)
    return create_visitor


def member(role: Role):
    """Return a factory for a member with this role."""

    async def create_visitor(scenario: Town) -> Visitor:
        return await scenario.member(role)

    create_visitor.__name__ = f"member_{role}"
    return create_visitor


VISITORS = [
    *(stranger, contact, guest, passed_on, giver, former_contact, cancelled, erased),
    *(key(scope) for scope in Scope),
    *(revoked, foreign_key),
    *(member(role) for role in Role),
    *(removed, signed_out, demoted, foreign_member, helper, locked_out),
]


@pytest.mark.parametrize("create_visitor", VISITORS, ids=lambda factory: factory.__name__)
async def test_every_route_enforces_its_declared_access_and_leaks_no_names(create_visitor):
    async with a_console(provider=Away(), isolation=NoPictures()) as (house, sign_ins, browser):
        scenario = Town(house, sign_ins, browser)
        await scenario.build()
        visitor = await create_visitor(scenario)
        violations = []
        for operation in operations(house):
            response = await tried(house, visitor, operation)
            allowed, refused = visitor.may(operation), is_refusal(response)
            if operation.name in ("seatsRegistration", "companionForm") and create_visitor in (
                contact,
                giver,
                cancelled,
                erased,
            ):
                allowed = False  # they have no invitation
            if allowed == refused and operation.name not in LAST and response.status_code not in (404, 410):
                violations.append(
                    (
                        operation.name,
                        "should be allowed" if allowed else "should be denied",
                        response.status_code,
                    )
                )
            response_text = response.text + json.dumps(dict(response.headers))
            seen = {name for name in (*PEOPLE, NOTE) if name.lower() in response_text.lower()}
            if seen - visitor.knows:
                violations.append((operation.name, "shows", sorted(seen - visitor.knows)))
        assert not violations, "\n".join(map(str, violations))
