"""Tests reading and changing a registration through the API, with its secret link or an organizer's API key.

A transfer gives the registration to a new holder and revokes the old link; `signer.link(id, 2)` builds the
second holder's link. A hold is a reservation that must be confirmed before a deadline. A receipt is the URL
at which the result of an asynchronous request can be read.
"""

from __future__ import annotations

import asyncio
import json

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import fast_settings, new_idempotency_key, order_body, running_platform

HOLDS = {"holds": {"ttl_s": 600}}
FORM = {
    "version": 2,
    "questions": [
        {"key": "diet", "label": "Diet?", "scope": "seat"},
        {"key": "how", "label": "How?", "kind": "choice", "required": True, "choices": {"a": "A", "b": "B"}},
        {"key": "news", "label": "News?", "kind": "boolean"},
    ],
}


async def create_registration(platform, event, **body):
    """Register Ada with two tickets and return the response body."""
    response = await platform.register(event, order_body("Ada", 2) | body)
    assert response.status_code == 201, response.text
    return response.json()


async def test_reading_by_link_returns_personal_data_and_appends_no_command():
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        created = await create_registration(
            platform,
            event,
            seats=[
                {"category": "std", "answers": {"diet": "nuts"}},
                {"category": "vip", "attendee": {"name": "Byron"}},
            ],
            answers={"how": "a", "news": True},
            metadata={"campaign": "x"},
            consents=[
                {"key": "terms", "version": "1", "time": "2031-01-01T00:00:00Z"},
                {"key": "mail", "version": "2"},
            ],
        )
        before = await platform.log.bounds(0)
        read = await platform.public.get(f"/v1/registrations/{created['link']}")
        view = read.json()
        assert read.status_code == 200
        assert read.headers["etag"] == '"1"'
        assert view["contact"] == {"name": "Ada", "email": "ada@example.org", "locale": "en"}
        assert view["erased"] is False
        assert view["answers"] == {"how": "a", "news": True}
        assert view["metadata"] == {"campaign": "x"}
        assert view["consents"][0]["time"] == "2031-01-01T00:00:00Z"
        assert view["consents"][1]["time"] == view["registration"]["decided_at"]
        assert view["link"] == created["link"]
        tickets = view["registration"]["seats"]
        assert [ticket["answers"] for ticket in tickets] == [{"diet": "nuts"}, {}]
        assert [ticket["attendee"] for ticket in tickets] == [None, {"name": "Byron", "email": None}]
        assert [ticket["ticket"] for ticket in tickets] == [
            ticket["ticket"] for ticket in created["registration"]["seats"]
        ]
        head = await platform.public.head(f"/v1/registrations/{created['link']}")
        assert (head.status_code, head.content) == (200, b"")
        assert await platform.log.bounds(0) == before


async def test_access_by_id_needs_the_organizers_key_and_omits_link_and_ticket_codes():
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        path = f"/v1/registrations/{created['registration']['id']}"
        view = (await platform.organizer.get(path)).json()
        assert view["contact"]["name"] == "Ada"
        assert "link" not in view
        assert "ticket" not in view["registration"]["seats"][0]
        other = platform.client(await platform.new_key("write", organizer="other"))
        assert (await other.get(path)).status_code == 404
        assert (await other.post(f"{path}/cancel")).status_code == 404
        assert (await platform.public.get(path)).status_code == 401
        door = platform.client(await platform.new_key("check-in"))
        assert (await door.get(path)).status_code == 403
        reader = platform.client(await platform.new_key("read"))
        assert (await reader.post(f"{path}/cancel")).status_code == 403


async def test_waitlisted_registration_reports_its_position():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 2}])
        await create_registration(platform, event)
        first = await platform.register(event, order_body("Eve"))
        second = await platform.register(event, order_body("Eva"))
        read = await platform.public.get(f"/v1/registrations/{second.json()['link']}")
        assert read.json()["registration"]["waitlist_ahead"] == 1
        assert first.json()["registration"]["waitlist_ahead"] == 0


async def test_erasure_hides_personal_data_but_keeps_the_registration():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = await create_registration(platform, event)
        erased = await platform.organizer.post(
            f"/v1/events/{event}/erasures", json={"email": "ADA@example.org"}
        )
        assert erased.json()["erased"] is True
        await platform.stop_processing()  # the processor destroys the keys before it stops
        view = (await platform.public.get(f"/v1/registrations/{created['link']}")).json()
        assert (view["contact"], view["erased"], view["answers"]) == (None, True, {})
        assert view["registration"]["status"] == "confirmed"
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (row["contact"], row["erased"]) == (None, True)
        page = await platform.public.get(f"/r/{created['link']}")
        assert "erased" in page.text


async def test_holds_are_confirmed_extended_and_released():
    """A registrant confirms a hold; an organizer confirms with a reference, extends, and releases."""
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}], **HOLDS)
        first = await create_registration(platform, event)
        assert first["registration"]["status"] == "held"
        assert "ticket" not in first["registration"]["seats"][0]
        confirmed = await platform.public.post(f"/v1/registrations/{first['link']}/confirm")
        assert confirmed.json()["registration"]["status"] == "confirmed"
        assert confirmed.json()["registration"]["seats"][0]["ticket"].startswith("T1")
        repeated = await platform.public.post(f"/v1/registrations/{first['link']}/confirm")
        assert (repeated.status_code, repeated.json()["registration"]["version"]) == (200, 2)

        second = (await create_registration(platform, event))["registration"]
        path = f"/v1/registrations/{second['id']}"
        extended = await platform.organizer.post(f"{path}/extend", json={"ttl_s": 9_000})
        assert extended.json()["registration"]["hold_deadline"] > second["hold_deadline"]
        paid = await platform.organizer.post(f"{path}/confirm", json={"external_ref": "invoice 1"})
        assert paid.json()["registration"]["external_ref"] == "invoice 1"

        third = await create_registration(platform, event)
        released = await platform.public.post(f"/v1/registrations/{third['link']}/release")
        assert released.json()["registration"]["status"] == "cancelled"


async def test_link_cannot_extend_a_hold_or_set_an_external_reference():
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event(**HOLDS))
        path = f"/v1/registrations/{created['link']}"
        assert (await platform.public.post(f"{path}/extend", json={"ttl_s": 900})).status_code == 403
        reference = {"external_ref": "paid"}
        assert (await platform.public.post(f"{path}/confirm", json=reference)).status_code == 403
        # A request by link has only the link's permissions, even with an API key.
        assert (await platform.organizer.post(f"{path}/extend", json={"ttl_s": 900})).status_code == 403


async def test_single_tickets_can_be_cancelled_or_changed_to_another_type():
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        path = f"/v1/registrations/{created['link']}"
        numbers = [ticket["number"] for ticket in created["registration"]["seats"]]
        partly_cancelled = await platform.public.post(f"{path}/cancel", json={"seat": numbers[0]})
        assert [ticket["status"] for ticket in partly_cancelled.json()["registration"]["seats"]] == [
            "cancelled",
            "active",
        ]
        moved = await platform.public.post(f"{path}/move", json={"seat": numbers[1], "category": "vip"})
        assert moved.json()["registration"]["seats"][1]["price"]["amount_minor"] == 9900
        cancelled = await platform.public.post(f"{path}/cancel")
        assert cancelled.json()["registration"]["status"] == "cancelled"
        repeated = await platform.public.post(f"{path}/cancel")
        assert repeated.status_code == 200


async def test_transfer_revokes_the_old_link_and_hides_the_new_holder():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = await create_registration(platform, event)
        path = f"/v1/registrations/{created['link']}"
        body = {"contact": {"name": "Mary", "email": "mary@example.org"}, "metadata": {"k": "v"}}
        transferred = await platform.public.post(f"{path}/transfer", json=body)
        assert transferred.status_code == 200
        assert "ticket" not in transferred.json()["registration"]["seats"][0]
        for method, url in (("GET", path), ("POST", f"{path}/cancel"), ("GET", f"/r/{created['link']}")):
            response = await platform.public.request(method, url)
            assert response.status_code == 410
            assert "Mary" not in response.text
            assert "mary@" not in response.text
        new_link = platform.signer.link(created["registration"]["id"], 2)
        view = (await platform.public.get(f"/v1/registrations/{new_link}")).json()
        assert view["contact"]["name"] == "Mary"
        assert view["metadata"] == {"k": "v"}
        old = created["registration"]["seats"][0]["ticket"]
        new = view["registration"]["seats"][0]["ticket"]
        assert old != new


async def test_retried_transfer_is_replayed_although_its_link_is_revoked():
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        path = f"/v1/registrations/{created['link']}/transfer"
        key = {"idempotency-key": new_idempotency_key()}
        body = {"contact": {"name": "Mary", "email": "mary@example.org"}}
        first = await platform.public.post(path, json=body, headers=key)
        repeated = await platform.public.post(path, json=body, headers=key)
        assert (repeated.status_code, repeated.json()) == (200, first.json())
        assert repeated.headers["idempotent-replayed"] == "true"
        other = await platform.public.post(
            path, json=body, headers={"idempotency-key": new_idempotency_key()}
        )
        assert (other.status_code, other.json()["refusal"]) == (410, "link_replaced")


async def test_transferring_one_ticket_creates_a_separate_registration():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = await create_registration(platform, event)
        number = created["registration"]["seats"][1]["number"]
        body = {"contact": {"name": "Mary", "email": "mary@example.org"}, "seat": number}
        await platform.public.post(f"/v1/registrations/{created['link']}/transfer", json=body)
        tickets = (await platform.public.get(f"/v1/registrations/{created['link']}")).json()["registration"][
            "seats"
        ]
        assert ["ticket" in ticket for ticket in tickets] == [True, False]
        assert (tickets[1]["status"], tickets[1]["passed_on"]) == ("cancelled", True)
        assert "Mary" not in json.dumps(tickets)
        both = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [item["contact"]["name"] for item in both] == ["Ada", "Mary"]
        page = await platform.public.get(f"/r/{created['link']}")
        assert page.text.count('class="qr"') == 1


async def test_forged_links_are_rejected():
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        link = created["link"]
        forged = link[:-1] + ("a" if link[-1] != "a" else "b")
        future_holder_link = platform.signer.link(created["registration"]["id"], 9)
        for text in (
            forged,
            future_holder_link,
            link[:-1],
            link + "a",
            "r1",
            "reg_x",
            "x",
            "%00",
            link + "%0a",
        ):
            response = await platform.public.get(f"/v1/registrations/{text}")
            assert response.status_code in (401, 404), text
        assert (await platform.public.get(f"/v1/registrations/{link.upper()}")).status_code == 200


async def test_patch_changes_only_the_given_fields():
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        created = await create_registration(
            platform, event, answers={"how": "a"}, metadata={"a": "1", "b": "2"}
        )
        path = f"/v1/registrations/{created['link']}"
        number = created["registration"]["seats"][1]["number"]
        change = {
            "contact": {"name": "Ada King", "email": "ADA@example.org"},
            "answers": {"how": "b", "news": False},
            "metadata": {"a": None, "c": "3"},
            "seats": [{"number": number, "attendee": {"name": "Byron"}, "answers": {"diet": "none"}}],
            "consents": [{"key": "terms", "version": "2"}],
        }
        key = new_idempotency_key()
        changed = await platform.public.patch(path, json=change, headers={"idempotency-key": key})
        assert changed.status_code == 200, changed.text
        view = (await platform.public.get(path)).json()
        assert view["contact"]["name"] == "Ada King"
        assert view["contact"]["email"] == "ada@example.org"
        assert view["answers"] == {"how": "b", "news": False}
        assert view["metadata"] == {"b": "2", "c": "3"}
        assert view["registration"]["seats"][1]["attendee"]["name"] == "Byron"
        assert view["registration"]["seats"][1]["answers"] == {"diet": "none"}
        assert view["consents"][0]["version"] == "2"
        repeated = await platform.public.patch(path, json=change, headers={"idempotency-key": key})
        assert repeated.headers["idempotent-replayed"] == "true"
        undone = {"seats": [{"number": number, "attendee": None, "answers": {"diet": None}}]}
        await platform.public.patch(path, json=undone)
        tickets = (await platform.public.get(path)).json()["registration"]["seats"]
        assert (tickets[1]["attendee"], tickets[1]["answers"]) == (None, {})


async def test_newer_form_version_applies_only_when_answers_change():
    shoe = {"key": "shoe", "label": "Size?", "required": True}
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        created = await create_registration(platform, event, answers={"how": "a"})
        path = f"/v1/registrations/{created['link']}"
        form = {"version": 3, "min_version": 3, "questions": [shoe]}
        await platform.organizer.patch(f"/v1/events/{event}", json={"form": form})
        corrected = await platform.public.patch(path, json={"contact": {"name": "Ada King"}})
        assert corrected.status_code == 200, corrected.text
        view = (await platform.public.get(path)).json()
        assert (view["contact"]["name"], view["answers"], view["form_version"]) == (
            "Ada King", {"how": "a"}, 2,
        )  # fmt: skip
        answered = await platform.public.patch(path, json={"answers": {"shoe": "39"}})
        assert answered.status_code == 200, answered.text
        view = (await platform.public.get(path)).json()
        assert (view["answers"], view["form_version"]) == ({"shoe": "39"}, 3)


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"contact": {"email": "eve@example.org"}}, "/contact/email"),
        ({"contact": {"name": " "}}, "/contact/name"),
        ({"contact": {"name": ""}}, "/contact/name"),
        ({"answers": {"how": "z"}}, "/answers/how"),
        ({"answers": {"how": None}}, "/answers/how"),
        ({"answers": {"other": "z"}}, "/answers/other"),
        ({"answers": {"news": "yes"}}, "/answers/news"),
        ({"seats": [{"number": 99}]}, "/seats/0/number"),
        ({"seats": [{"number": 1, "attendee": {"name": "\t"}}]}, "/seats/0/attendee/name"),
        ({"metadata": {f"k{n}": "v" for n in range(19)} | {"new": "v"}}, "/metadata"),
        ({"consents": [{"key": "k", "version": "1", "time": "x"}]}, "/consents/0/time"),
        ({"form_version": 0}, "/form_version"),
    ],
)
async def test_invalid_patch_returns_422_naming_the_field(change, field):
    async with running_platform() as platform:
        created = await create_registration(
            platform, await platform.open_event(form=FORM), answers={"how": "a"}, metadata={"a": "1"}
        )
        response = await platform.public.patch(f"/v1/registrations/{created['link']}", json=change)
        assert response.status_code == 422
        assert [error["field"] for error in response.json()["errors"]] == [field]


async def test_stale_if_match_returns_412_unless_the_request_is_a_replay():
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        path = f"/v1/registrations/{created['link']}"
        headers = {"if-match": '"1"', "idempotency-key": new_idempotency_key()}
        first = await platform.public.patch(path, json={"contact": {"name": "Eva"}}, headers=headers)
        assert (first.status_code, first.headers["etag"]) == (200, '"2"')
        repeated = await platform.public.patch(path, json={"contact": {"name": "Eva"}}, headers=headers)
        assert (repeated.status_code, repeated.headers["etag"]) == (200, '"2"')
        stale = await platform.public.post(f"{path}/cancel", headers={"if-match": '"1"'})
        assert stale.status_code == 412
        matching = await platform.public.post(f"{path}/cancel", headers={"if-match": '"2", "7"'})
        assert matching.status_code == 200


async def test_idempotency_key_reused_for_another_registration_is_refused():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        first, second = await create_registration(platform, event), await create_registration(platform, event)
        key = {"idempotency-key": new_idempotency_key()}
        path = "/v1/registrations/{}/cancel"
        assert (
            await platform.organizer.post(path.format(first["registration"]["id"]), headers=key)
        ).is_success
        other = await platform.organizer.post(path.format(second["registration"]["id"]), headers=key)
        assert other.json()["type"].endswith("key_reused")


async def test_strongly_consistent_reads_call_the_ledger_barrier():
    """The ledger stores the decided state. Its barrier waits until reads include all earlier writes."""
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        barrier_calls = []
        barrier = platform.ledger.sync_reads

        async def counting_barrier():
            barrier_calls.append(1)
            await barrier()

        platform.ledger.sync_reads = counting_barrier
        for path in (
            f"/v1/registrations/{created['link']}",
            f"/v1/events/{created['registration']['event']}/seats",
        ):
            assert (await platform.public.get(f"{path}?consistency=strong")).status_code == 200
        assert len(barrier_calls) == 2
        assert (
            await platform.public.get(f"/v1/registrations/{created['link']}?consistency=weak")
        ).status_code == 400


async def test_log_contains_no_links_ticket_codes_or_names():
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        await platform.public.post(f"/v1/registrations/{created['link']}/cancel")
        records = await platform.log.read(partition=0, offset=0, max_records=100, wait_s=0.0)
        link = platform.signer.read_link(created["link"])
        assert link is not None
        assert records
        for record in records:
            assert created["link"].encode() not in record.value
            assert created["registration"]["seats"][0]["ticket"].encode() not in record.value
            assert link.tag not in record.value
            assert b"Ada" not in record.value


async def test_patch_racing_with_a_transfer_gets_a_version_conflict():
    """A patch re-encrypts all personal data, so it would undo the transfer.

    The clock is frozen to check that equal timestamps do not hide the refusal.
    """
    async with running_platform() as platform:
        wall_clock.freeze()
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        async_headers = {"prefer": "respond-async"}
        await platform.stop_processing()
        contact = {"name": "Mary", "email": "mary@example.org"}
        pending = [
            await platform.public.post(
                f"/v1/registrations/{created['link']}/transfer",
                json={"contact": contact},
                headers=async_headers,
            ),
            await platform.organizer.patch(path, json={"metadata": {"table": "7"}}, headers=async_headers),
        ]
        await platform.start_processing()
        decided = [await platform.organizer.get(response.headers["location"]) for response in pending]
        assert [response.status_code for response in decided] == [200, 409]
        assert decided[1].json()["refusal"] == "version_conflict"
        assert (await platform.organizer.get(path)).json()["contact"]["name"] == "Mary"


async def test_only_the_first_concurrent_request_with_the_same_if_match_succeeds():
    async with running_platform() as platform:
        created = (await platform.register(await platform.open_event(), order_body("Ada", 3))).json()
        path = f"/v1/registrations/{created['link']}/cancel"
        tickets = created["registration"]["seats"]
        headers = {"prefer": "respond-async", "if-match": '"1"'}
        await platform.stop_processing()
        pending = [
            await platform.public.post(path, json={"seat": ticket["number"]}, headers=headers)
            for ticket in tickets
        ]
        await platform.start_processing()
        decided = [
            (await platform.public.get(response.headers["location"])).status_code for response in pending
        ]
        assert decided == [200, 409, 409]


async def test_patch_racing_with_an_erasure_does_not_restore_personal_data():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event)).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        async_headers = {"prefer": "respond-async"}
        other = (await platform.register(event, order_body("Eve"))).json()["registration"]["id"]
        await platform.organizer.patch(f"/v1/registrations/{other}", json={"metadata": {"table": "1"}})
        await platform.stop_processing()
        await platform.organizer.post(
            f"/v1/events/{event}/erasures", json={"email": "ada@example.org"}, headers=async_headers
        )
        change = await platform.organizer.patch(
            path, json={"metadata": {"table": "7"}}, headers=async_headers
        )
        await platform.start_processing()
        assert (await platform.organizer.get(change.headers["location"])).status_code == 200
        async with asyncio.timeout(30):
            while not (await platform.organizer.get(path)).json()["erased"]:  # noqa: ASYNC110 - a moment later
                await asyncio.sleep(0.01)
        assert (await platform.organizer.get(f"/v1/registrations/{other}")).json()["metadata"] == {
            "table": "1"
        }


async def test_a_refusal_keeps_its_reason_after_a_transfer():
    """A refusal shows no registration, so its receipt has nothing to hide from a former holder."""
    async with running_platform() as platform:
        created = await create_registration(platform, await platform.open_event())
        path = f"/v1/registrations/{created['link']}"
        refused = await platform.public.post(f"{path}/confirm", headers={"prefer": "respond-async"})
        receipt = refused.headers["location"]
        assert (await platform.public.get(receipt)).json()["refusal"] == "not_held"
        transfer = await platform.public.post(
            f"{path}/transfer", json={"contact": order_body("Mary")["contact"]}
        )
        assert transfer.status_code == 200
        assert (await platform.public.get(receipt)).json()["refusal"] == "not_held"


@pytest.mark.parametrize("frozen", [False, True])
async def test_new_holders_no_op_receipt_is_valid_until_the_next_transfer(frozen):
    async with running_platform() as platform:
        if frozen:
            wall_clock.freeze()
        created = await create_registration(platform, await platform.open_event(holds={"ttl_s": 600}))
        await platform.public.post(f"/v1/registrations/{created['link']}/confirm")
        mary, eve = ({"contact": order_body(name)["contact"]} for name in ("Mary", "Eve"))
        await platform.public.post(f"/v1/registrations/{created['link']}/transfer", json=mary)
        path = f"/v1/registrations/{platform.signer.link(created['registration']['id'], 2)}"
        unchanged = await platform.public.post(f"{path}/confirm", headers={"prefer": "respond-async"})
        receipt = unchanged.headers["location"]
        assert (await platform.public.get(receipt)).status_code == 200
        move = {"seat": created["registration"]["seats"][0]["number"], "category": "vip"}
        assert (await platform.public.post(f"{path}/move", json=move)).status_code == 200
        assert (await platform.public.get(receipt)).status_code == 200
        assert (await platform.public.post(f"{path}/transfer", json=eve)).status_code == 200
        assert (await platform.public.get(receipt)).status_code == 410


async def test_former_holder_learns_nothing_from_old_receipts_or_if_match():
    """The receipt of a no-op command shows the current state, and If-Match could reveal the current
    version.
    """
    async with running_platform() as platform:
        created = (await platform.register(await platform.open_event(holds={"ttl_s": 600}))).json()
        path = f"/v1/registrations/{created['link']}"
        await platform.public.post(f"{path}/confirm")
        repeated = await platform.public.post(f"{path}/confirm", headers={"prefer": "respond-async"})
        receipt = repeated.headers["location"]
        assert (await platform.public.get(receipt)).status_code == 200
        contact = {"name": "Mary", "email": "mary@example.org"}
        assert (await platform.public.post(f"{path}/transfer", json={"contact": contact})).status_code == 200
        assert (await platform.public.get(receipt)).status_code == 410
        for version in range(1, 5):
            response = await platform.public.post(
                f"{path}/transfer", json={"contact": contact}, headers={"if-match": f'"{version}"'}
            )
            assert response.status_code == 410


async def test_private_email_domain_is_accepted_only_if_configured():
    for domains, status in (((), 422), (("office.local",), 201)):
        async with running_platform(fast_settings(private_domains=domains)) as platform:
            event = await platform.open_event()
            body = order_body() | {"contact": {"name": "Ada", "email": "ada@office.local"}}
            response = await platform.register(event, body)
            assert response.status_code == status
            if status == 422:
                [error] = response.json()["errors"]
                assert error["fault"] == "ends in '.local', which does not exist on the internet"


async def test_pasted_email_addresses_are_stripped_of_surrounding_text():
    async with running_platform() as platform:
        event = await platform.open_event()
        body = order_body() | {"contact": {"name": "Ada", "email": "\u200bAda <Ada@example.org>"}}
        body["seats"][0]["attendee"] = {"name": "Bob", "email": "mailto:bob@example.org"}
        created = (await platform.register(event, body)).json()
        shown = (await platform.public.get(f"/v1/registrations/{created['link']}")).json()
        assert shown["contact"]["email"] == "Ada@example.org"
        assert shown["registration"]["seats"][0]["attendee"]["email"] == "bob@example.org"
