"""Calls every route as every kind of visitor, and checks who has access and whose data they see.

Expected access is derived from the declarations in `foundation/web/authorization.py`, so new routes are
covered automatically. Each sample person has a unique name, which makes a leak detectable in any response.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from io import BytesIO
from urllib.parse import urlencode

import httpx
import pytest

from tests.support.console.browsing import Browser, running_console
from tests.support.platform import Platform, new_idempotency_key, order_body
from veltrix.adapters.memory import MemoryIsolation
from veltrix.domain.credentials import short_event
from veltrix.features.printing.typesetting import write_pdf
from veltrix.foundation.web.authentication import has_scope, new_api_key
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import Operation
from veltrix.pages.console.common.api import SCOPES_BY_ROLE
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES
from veltrix.ports.access import Scope
from veltrix.ports.errors import Unavailable
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

# The buyer, two attendees in the buyer's order, the recipient of a ticket transfer, and a staff note.
CONTACT, GUEST, OTHER_GUEST, RECEIVER, NOTE = "Adalind", "Gustave", "Halfdan", "Rosalba", "Notabene"
PEOPLE = {CONTACT, GUEST, OTHER_GUEST, RECEIVER}
RIGHTS_CHANGING_OPERATIONS = ("console_openDoor", "transferRegistration", "console_signOut")
"""Operations that change the caller's rights. They run last and are only checked for leaks."""
ACCESS_DENIED_CODES = {
    "organizer_must_change",
    "unauthorized",
    "forbidden",
    "organizers_only",
    "link_replaced",
    "unknown_registration",
    "offer_over",
    "unknown_invitation",
    "address_link_over",
    "sign_up_link_over",
    "tickets_link_over",
}
# Request bodies that replace an operation's documented example.
REQUEST_BODIES = {
    "replayNotices": {"statuses": ["dead"]},
    "releaseNotices": {"statuses": ["unknown"]},
    "register": order_body("Grace"),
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

    audience: Audience = Audience.NOBODY
    scopes: frozenset[Scope] = frozenset()
    client: httpx.AsyncClient | None = None
    path_params: dict[str, str] = field(default_factory=dict)
    visible_names: set[str] = field(default_factory=set)
    csrf: str = ""
    foreign: bool = False

    def is_allowed(self, operation: Operation) -> bool | None:
        """Return whether the declaration grants access, or None if that depends on the resource."""
        open_to = operation.open_to or Audience.NOBODY
        if Audience.EVERYBODY in open_to:  # a key that does not suffice may be refused
            return None if operation.scope is not None else True
        if self.foreign and operation.scope is not None:
            return None
        if Audience.MEMBER in open_to:
            return Audience.MEMBER in self.audience and (
                operation.scope is None or self._has(operation.scope)
            )
        if (
            operation.scope is not None
            and Audience.MEMBER not in self.audience
            and self._has(operation.scope)
        ):
            return True
        # Every visitor knows a ticket code, as if from a photo, and so counts as its finder.
        return bool((self.audience | Audience.TICKET_CODE) & open_to)

    def _has(self, scope: Scope) -> bool:
        key, _ = new_api_key("acme", self.scopes, ZeroEntropy(), ZeroClock())
        return has_scope(key, scope)


class UnavailableIdentityProvider:
    name = "Away"

    async def address(self, _: object) -> str:
        raise Unavailable("away")


class PosterlessIsolation(MemoryIsolation):
    """Task runner that skips poster images, which are slow to render and cannot be searched for names."""

    async def run(self, task, content, limits):
        payload = b"".join([chunk async for chunk in content])
        if task is write_pdf and json.loads(payload)["dpi"]:
            return BytesIO(b"a picture")

        async def replay_content():
            yield payload

        return await super().run(task, replay_content(), limits)


class ZeroEntropy:
    """Entropy source for API keys that are only used to evaluate scopes."""

    def token(self, size: int) -> bytes:
        return bytes(size)


class ZeroClock:
    def now_ms(self) -> int:
        return 0


class PathParams(dict):
    """Path parameters, with placeholder values for missing ones."""

    def __missing__(self, name: str) -> str:
        return {"kind": "reminder", "locale": "en", "name": "badges"}.get(name, "nobody")


def operations(platform: Platform) -> list[Operation]:
    """Return all operations, with reads first because writes may remove data that could leak."""
    all_operations = [
        operation
        for endpoint in platform.service.app.paths.routes
        for operation in endpoint.operations.values()
    ]
    return sorted(
        all_operations,
        key=lambda operation: (operation.name in RIGHTS_CHANGING_OPERATIONS, operation.method != "GET"),
    )


async def call_operation(platform: Platform, visitor: Visitor, operation: Operation) -> httpx.Response:
    path = operation.path.format_map(PathParams(visitor.path_params))
    client = visitor.client or platform.public
    method = "HEAD" if operation.streams else operation.method
    if method in ("GET", "HEAD"):
        return await client.request(method, path)
    if operation.page:
        fields = {
            "csrf": visitor.csrf,
            "key": new_idempotency_key(),
            "seat": "2",
            "version": "2",
            "action": "close",
        }
        return await client.post(
            path, content=urlencode(fields), headers={"content-type": FORM_MEDIA_TYPES[0]}
        )
    body = REQUEST_BODIES.get(operation.name, operation.body[0].example or {}) if operation.body else None
    headers = {"idempotency-key": new_idempotency_key()}
    return await client.request(method, path, json=body, headers=headers)


def is_access_denied(response: httpx.Response) -> bool:
    if response.headers.get("location", "").startswith("/console/sign-in"):
        return True
    if response.content and response.headers.get("content-type", "").startswith("application/problem"):
        return response.json()["type"].rpartition(":")[2] in ACCESS_DENIED_CODES
    return response.status_code in (401, 403)


class Scenario:
    """A platform with a three-person registration, a note, an export job and a helper link."""

    def __init__(self, platform: Platform, sign_ins, browser) -> None:
        self.platform, self.sign_ins, self.browser = platform, sign_ins, browser

    async def build(self) -> None:
        """Create the registration and the other resources that paths refer to."""
        platform = self.platform
        await platform.wait_for_rules_adoption()
        questions = {"questions": [{"key": "diet", "label": "Diet", "scope": "seat"}]}
        self.event = await platform.open_event(
            pools=[{"key": "main", "capacity": 90}], form=questions, passing_on=True
        )
        guest_tickets = [
            {"category": "std", "attendee": {"name": name, "email": f"{name}@example.org"},
             "answers": {"diet": name}}
            for name in (GUEST, OTHER_GUEST)
        ]  # fmt: skip
        body = order_body(CONTACT, metadata={"from": CONTACT}) | {
            "seats": [{"category": "std"}, *guest_tickets]
        }
        created = (await platform.register(self.event, body, prefer="wait=10")).json()
        self.link, self.ref = created["link"], created["registration"]["id"]
        ticket_code_params = {
            "code": short_event(self.event),
            "ticket": created["registration"]["seats"][0]["ticket"],
        }
        path = f"/v1/registrations/{self.ref}"
        await platform.organizer.patch(f"{path}/note", json={"text": NOTE, "tags": [NOTE]})
        job = await platform.organizer.post(f"/v1/events/{self.event}/exports", json={"format": "csv"})
        door = await platform.organizer.post(f"/v1/events/{self.event}/doors", json={"label": "Door"})
        self.helper_link = door.json()["url"].rpartition("/")[2]
        self.path_params = {
            "event": self.event,
            "registration": self.ref,
            "ref": self.ref,
            "job": job.json()["id"],
            "organizer": "acme",
            "door": door.json()["id"],
        } | ticket_code_params
        self.public_params = {"event": self.event} | ticket_code_params

    def holder(self, link: str, audience: Audience, *visible_names: str) -> Visitor:
        """Return a visitor who has the link of a registration or ticket."""
        return Visitor(
            audience,
            path_params=self.public_params | {"ref": link, "link": link, "seat": "2"},
            visible_names={*visible_names},
        )

    async def with_key(self, *scopes: Scope, organizer: str = "acme") -> Visitor:
        """Return a visitor who has an API key with these scopes."""
        client = self.platform.client(await self.platform.new_key(*scopes, organizer=organizer))
        visible_names = PEOPLE | {NOTE} if has_any(scopes, Scope.READ, Scope.WRITE) else PEOPLE
        return Visitor(
            scopes=frozenset(scopes), client=client, path_params=self.path_params, visible_names=visible_names
        )

    async def member(self, role: Role, organizer: str = "acme") -> Visitor:
        """Return a visitor who is signed in to the console with this role."""
        browser: Browser = await self.browser(role, organizer)
        await browser.open("/console/account")
        csrf = browser.hidden_fields()["csrf"]
        visible_names = PEOPLE | ({NOTE} if role is not Role.DOOR else set())
        return Visitor(
            Audience.MEMBER, SCOPES_BY_ROLE[role], browser.client, self.path_params, visible_names, csrf
        )


def has_any(scopes: tuple[Scope, ...], *wanted: Scope) -> bool:
    return bool({*scopes} & {*wanted})


async def contact(scenario: Scenario) -> Visitor:
    """Return the person who registered the group and entered all its names."""
    return scenario.holder(scenario.link, Audience.CONTACT, CONTACT, GUEST, OTHER_GUEST)


async def guest(scenario: Scenario) -> Visitor:
    """Return an attendee whom the contact registered, and who may see only their own data."""
    # The link is for ticket number 2 and its first holder.
    return scenario.holder(scenario.platform.signer.ticket_link(scenario.ref, 2, 1), Audience.GUEST, GUEST)


async def stranger(scenario: Scenario) -> Visitor:
    """Return a visitor who knows all ids but has no credential."""
    forged = scenario.link[:-1] + ("a" if scenario.link[-1] != "a" else "b")
    return Visitor(path_params=scenario.path_params | {"link": forged})


async def former_ticket_holder(scenario: Scenario) -> Visitor:
    """Return a visitor with the old link of a transferred ticket."""
    link = scenario.platform.signer.ticket_link(scenario.ref, 2, 1)
    transfer = {"seat": 2, "contact": {"name": RECEIVER, "email": f"{RECEIVER}@example.org"}}
    response = await scenario.platform.public.post(
        f"/v1/registrations/{scenario.link}/transfer", json=transfer
    )
    assert response.status_code == 200, response.text
    return scenario.holder(link, Audience.NOBODY)


async def contact_after_ticket_transfer(scenario: Scenario) -> Visitor:
    """Return a contact who transferred one ticket and must not see the recipient's data."""
    await former_ticket_holder(scenario)
    return scenario.holder(scenario.link, Audience.CONTACT, CONTACT, GUEST, OTHER_GUEST)


async def former_contact(scenario: Scenario) -> Visitor:
    """Return a contact who transferred the whole registration."""
    transfer = {"contact": {"name": RECEIVER, "email": f"{RECEIVER}@example.org"}}
    response = await scenario.platform.public.post(
        f"/v1/registrations/{scenario.link}/transfer", json=transfer
    )
    assert response.status_code == 200, response.text
    return scenario.holder(scenario.link, Audience.NOBODY)


async def cancelled_contact(scenario: Scenario) -> Visitor:
    """Return a contact who cancelled the registration and may still view it."""
    response = await scenario.platform.public.post(f"/v1/registrations/{scenario.link}/cancel", json={})
    assert response.status_code == 200, response.text
    return scenario.holder(scenario.link, Audience.CONTACT, CONTACT, GUEST, OTHER_GUEST)


async def erased_contact(scenario: Scenario) -> Visitor:
    """Return a contact whose data was erased. The guests' data remains."""
    body = {"email": f"{CONTACT}@example.org"}
    response = await scenario.platform.organizer.post(f"/v1/events/{scenario.event}/erasures", json=body)
    assert response.status_code == 200, response.text
    return scenario.holder(scenario.link, Audience.CONTACT, GUEST, OTHER_GUEST)


async def revoked_key(scenario: Scenario) -> Visitor:
    key = (await scenario.platform.organizer.post("/v1/keys", json={"scopes": ["write", "admin"]})).json()
    await scenario.platform.organizer.delete(f"/v1/keys/{key['key']['id']}")
    return Visitor(client=scenario.platform.client(key["secret"]), path_params=scenario.path_params)


async def foreign_key(scenario: Scenario) -> Visitor:
    """Return a visitor with another organizer's API key, which has all scopes."""
    visitor = await scenario.with_key(*Scope, organizer="other")
    visitor.foreign, visitor.visible_names = True, set()
    return visitor


async def foreign_member(scenario: Scenario) -> Visitor:
    """Return an owner of another organizer."""
    visitor = await scenario.member(Role.OWNER, "other")
    visitor.foreign, visitor.visible_names = True, set()
    return visitor


async def removed_member(scenario: Scenario) -> Visitor:
    """Return a manager who was removed while signed in."""
    visitor = await scenario.member(Role.MANAGER)
    (manager,) = [
        colleague
        for colleague in await scenario.sign_ins.members.members("acme")
        if colleague.role is Role.MANAGER
    ]
    assert (await scenario.platform.organizer.delete(f"/v1/members/{manager.id}")).status_code == 204
    return Visitor(client=visitor.client, path_params=scenario.path_params, csrf=visitor.csrf)


async def signed_out_member(scenario: Scenario) -> Visitor:
    """Return an owner who signed out but kept the session cookie."""
    visitor = await scenario.member(Role.OWNER)
    cookies = dict(visitor.client.cookies)
    await visitor.client.post(
        "/console/sign-out",
        content=urlencode({"csrf": visitor.csrf}),
        headers={"content-type": FORM_MEDIA_TYPES[0]},
    )
    client = scenario.platform.client()
    client.cookies.update(cookies)
    return Visitor(client=client, path_params=scenario.path_params, csrf=visitor.csrf)


async def demoted_member(scenario: Scenario) -> Visitor:
    """Return a manager who was demoted to viewer while signed in."""
    visitor = await scenario.member(Role.MANAGER)
    (manager,) = [
        colleague
        for colleague in await scenario.sign_ins.members.members("acme")
        if colleague.role is Role.MANAGER
    ]
    await scenario.platform.organizer.patch(f"/v1/members/{manager.id}", json={"role": "viewer"})
    visitor.scopes = SCOPES_BY_ROLE[Role.VIEWER]
    return visitor


async def helper(scenario: Scenario) -> Visitor:
    """Return a helper whose phone is authorized to check people in."""
    phone = Browser(scenario.platform.client())
    await phone.open(f"/door/{scenario.event}/join/{scenario.helper_link}")
    text = await phone.send({"name": "Tom"})
    phone.client.headers["x-door"] = re.search(r"csrf&#34;: ?&#34;(\w+)|csrf&#34;:&#34;(\w+)", text)[1]
    return Visitor(
        Audience.DOOR,
        client=phone.client,
        path_params=scenario.path_params,
        visible_names=PEOPLE,
        csrf=phone.client.headers["x-door"],
    )


async def revoked_helper(scenario: Scenario) -> Visitor:
    visitor = await helper(scenario)
    await scenario.platform.organizer.delete(
        f"/v1/events/{scenario.event}/doors/{scenario.path_params['door']}"
    )
    return Visitor(client=visitor.client, path_params=scenario.path_params)


def api_key_factory(*scopes: Scope):
    """Return a factory for a visitor whose API key has these scopes."""

    async def create_visitor(scenario: Scenario) -> Visitor:
        return await scenario.with_key(*scopes)

    create_visitor.__name__ = "key_" + "_".join(scopes)
    return create_visitor


def member_factory(role: Role):
    """Return a factory for a member with this role."""

    async def create_visitor(scenario: Scenario) -> Visitor:
        return await scenario.member(role)

    create_visitor.__name__ = f"member_{role}"
    return create_visitor


VISITOR_FACTORIES = [
    *(
        stranger,
        contact,
        guest,
        former_ticket_holder,
        contact_after_ticket_transfer,
        former_contact,
        cancelled_contact,
        erased_contact,
    ),
    *(api_key_factory(scope) for scope in Scope),
    *(revoked_key, foreign_key),
    *(member_factory(role) for role in Role),
    *(removed_member, signed_out_member, demoted_member, foreign_member, helper, revoked_helper),
]


@pytest.mark.parametrize("create_visitor", VISITOR_FACTORIES, ids=lambda factory: factory.__name__)
async def test_every_route_enforces_its_declared_access_and_leaks_no_names(create_visitor):
    async with running_console(provider=UnavailableIdentityProvider(), isolation=PosterlessIsolation()) as (
        platform,
        sign_ins,
        browser,
    ):
        scenario = Scenario(platform, sign_ins, browser)
        await scenario.build()
        visitor = await create_visitor(scenario)
        violations = []
        for operation in operations(platform):
            response = await call_operation(platform, visitor, operation)
            should_allow = visitor.is_allowed(operation)
            was_denied = is_access_denied(response)
            if operation.name in ("seatsRegistration", "companionForm") and create_visitor in (
                contact,
                contact_after_ticket_transfer,
                cancelled_contact,
                erased_contact,
            ):
                should_allow = False  # they have no invitation
            if (
                should_allow == was_denied
                and operation.name not in RIGHTS_CHANGING_OPERATIONS
                and response.status_code not in (404, 410)
            ):
                violations.append(
                    (
                        operation.name,
                        "should be allowed" if should_allow else "should be denied",
                        response.status_code,
                    )
                )
            response_text = response.text + json.dumps(dict(response.headers))
            shown_names = {name for name in (*PEOPLE, NOTE) if name.lower() in response_text.lower()}
            if shown_names - visitor.visible_names:
                violations.append((operation.name, "shows", sorted(shown_names - visitor.visible_names)))
        assert not violations, "\n".join(map(str, violations))
