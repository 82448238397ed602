"""Who may write which keys of a registration's metadata, and whose word the console takes them for."""

from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key, order_body, running_platform
from veltrix.domain.commands import Actor
from veltrix.features.registrations.metadata import write_metadata
from veltrix.formats.encoding.encryption import Person

KEYS = st.sampled_from(["crm", "seat", "paid_elsewhere", "order_elsewhere"])
PATCHES = st.dictionaries(KEYS, st.sampled_from(["1", "2", None]))


class Order:
    """A registration, as its buyer and its organizer reach it."""

    def __init__(self, platform, created):
        self.platform = platform
        self.id, self.link = created["registration"]["id"], created["link"]
        self.page = f"/console/events/{created['registration']['event']}/people/{self.id}"

    @classmethod
    async def create(cls, platform, client, metadata, **fields):
        await platform.wait_for_rules_adoption()
        response = await client.post(
            f"/v1/events/{await platform.open_event()}/registrations",
            json=order_body() | {"metadata": metadata, **fields},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert response.is_success, response.text
        return cls(platform, response.json())

    async def read(self):
        return (await self.platform.organizer.get(f"/v1/registrations/{self.id}")).json()["registration"]

    async def by_buyer(self, body, method="PATCH", action=""):
        path, headers = f"/v1/registrations/{self.link}{action}", {"idempotency-key": new_idempotency_key()}
        return await self.platform.public.request(method, path, json=body, headers=headers)

    async def by_organizer(self, body):
        response = await self.platform.organizer.patch(f"/v1/registrations/{self.id}", json=body)
        assert response.is_success, response.text


@given(st.lists(st.tuples(st.sampled_from([Actor.ORGANIZER, Actor.REGISTRANT]), PATCHES)))
def test_no_patch_of_a_buyer_changes_what_counts_as_the_organizers(patches):
    person = Person("Ada", "ada@example.org")

    def organizers_entries():
        authors = person.metadata_authors
        return {key: text for key, text in person.metadata.items() if authors[key] is Actor.ORGANIZER}

    for actor, patch in patches:
        before = organizers_entries()
        faults = write_metadata(person, patch, actor)
        assert person.metadata_authors.keys() == person.metadata.keys()
        assert faults or all(person.metadata.get(key) == text for key, text in patch.items())
        assert not faults if actor is Actor.ORGANIZER else organizers_entries() == before


@pytest.mark.parametrize("at_creation", [True, False])
async def test_a_buyer_writes_own_keys_and_sends_back_the_organizers(at_creation):
    async with running_platform() as platform:
        client = platform.organizer if at_creation else platform.public
        order = await Order.create(platform, client, {"crm": "17"})
        if not at_creation:
            await order.by_organizer({"metadata": {"crm": "17"}})
        assert (await order.by_buyer({"contact": {"name": "Ada King"}})).is_success
        assert (await order.by_buyer({"metadata": {"crm": "17", "app": "a"}})).is_success
        for value in "18", None:
            refused = await order.by_buyer({"metadata": {"crm": value}})
            assert [fault["field"] for fault in refused.json()["errors"]] == ["/metadata/crm"]
        copy = await order.read()
        await order.by_organizer(copy | {"metadata": copy["metadata"] | {"crm": "19"}})
        copy = await order.read()
        assert copy["metadata_authors"] == {"crm": "organizer", "app": "registrant"}
        assert (await order.by_buyer(copy | {"metadata": {"crm": "19", "app": None}})).is_success
        assert (await order.read())["metadata"] == {"crm": "19"}


async def test_a_transfer_has_only_the_metadata_of_its_request():
    async with running_platform() as platform:
        order = await Order.create(platform, platform.organizer, {"crm": "17", "paid_elsewhere": "40"})
        body = {"contact": {"name": "Bo", "email": "bo@example.org"}, "metadata": {"paid_elsewhere": "400"}}
        assert (await order.by_buyer(body, "POST", "/transfer")).is_success
        after = await order.read()
        assert after["metadata"] == {"paid_elsewhere": "400"}
        assert after["metadata_authors"] == {"paid_elsewhere": "registrant"}


async def test_the_console_shows_only_the_organizers_amount_as_paid():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        order = await Order.create(platform, platform.public, {"paid_elsewhere": "400.00"})
        await order.by_buyer({"metadata": {"order_elsewhere": "AB3CD"}})
        await order.by_organizer({"metadata": (await order.read())["metadata"] | {"crm": "17"}})
        page = await owner.open(order.page)
        assert "From the buyer: paid_elsewhere" in page and "From the buyer: crm" not in page
        assert "Paid elsewhere" not in page and "Earlier order" not in page
        await order.by_organizer({"metadata": {"paid_elsewhere": "40.00"}})
        assert "Paid elsewhere" in await owner.open(order.page)


@pytest.mark.parametrize("was_paid_elsewhere", [True, False])
async def test_keys_from_before_the_update_stay_writable_except_those_of_imports(
    monkeypatch, was_paid_elsewhere
):
    def write_without_authors(person, changes, _author):
        person.metadata = changes

    monkeypatch.setattr("veltrix.features.registrations.register.write_metadata", write_without_authors)
    async with running_console() as (platform, _, sign_in):
        metadata = {"crm": "17", "paid_elsewhere": "40.00", "order_elsewhere": "AB3CD"}
        fields = {"arrangement": "paid_elsewhere"} if was_paid_elsewhere else {}
        order = await Order.create(platform, platform.organizer, metadata, **fields)
        assert (await order.by_buyer({"metadata": metadata})).is_success
        for key in metadata:
            assert (await order.by_buyer({"metadata": {key: "400"}})).is_success == (key == "crm")
        page = await (await sign_in()).open(order.page)
        assert ("Paid elsewhere" in page) == ("Earlier order" in page) == was_paid_elsewhere
        assert ("Author unknown: paid_elsewhere" in page) != was_paid_elsewhere


async def test_exports_have_only_the_organizers_word_on_payments_elsewhere():
    async with running_platform() as platform:
        claims = {"paid_elsewhere": "400.00 EUR", "order_elsewhere": "Order A", "app": "Own note"}
        order = await Order.create(platform, platform.public, claims)
        path = f"/v1/events/{(await order.read())['event']}/export"

        async def assert_exported(expected):
            for by, file_format in product(("registration", "seat"), ("csv", "ndjson")):
                query = {"by": by, "format": file_format, "metadata": ",".join(claims)}
                export = (await platform.organizer.get(path, params=query)).text
                assert {text for text in (*claims.values(), *expected) if text in export} == expected

        await assert_exported({"Own note"})
        await order.by_organizer({"metadata": {"paid_elsewhere": "35.00 EUR"}})
        await assert_exported({"Own note", "35.00 EUR"})
