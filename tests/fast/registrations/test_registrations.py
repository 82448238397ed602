"""One registration over its life: by its link, and by its organizer."""

from __future__ import annotations

import asyncio
import json

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house, person, quick, strong_key
from veltrix.domain.identifiers import raw_of

HOLDS = {"holds": {"ttl_s": 600}}
FORM = {
    "version": 2,
    "questions": [
        {"key": "diet", "label": "Diet?", "scope": "seat"},
        {"key": "how", "label": "How?", "kind": "choice", "required": True, "choices": {"a": "A", "b": "B"}},
        {"key": "news", "label": "News?", "kind": "boolean"},
    ],
}


async def registered(house, event, **body):
    """The answer to a new registration, as JSON."""
    answer = await house.register(event, person("Ada", 2) | body)
    assert answer.status_code == 201, answer.text
    return answer.json()


async def test_a_link_shows_everything_and_changes_nothing():
    """Whoever has the link sees the registration with its personal data; looking leaves no trace."""
    async with a_house() as house:
        event = await house.open_event(form=FORM)
        made = await registered(
            house,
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
        before = await house.log.bounds(0)
        read = await house.public.get(f"/v1/registrations/{made['link']}")
        view = read.json()
        assert read.status_code == 200
        assert read.headers["etag"] == '"1"'
        assert view["contact"] == {"name": "Ada", "email": "ada@example.org", "locale": "en"}
        assert view["erased"] is False
        assert view["answers"] == {"how": "a", "news": True}
        assert view["metadata"] == {"campaign": "x"}
        assert view["consents"][0]["time"] == "2031-01-01T00:00:00Z"
        assert view["consents"][1]["time"] == view["registration"]["decided_at"]
        assert view["link"] == made["link"]
        seats = view["registration"]["seats"]
        assert [seat["answers"] for seat in seats] == [{"diet": "nuts"}, {}]
        assert [seat["attendee"] for seat in seats] == [None, {"name": "Byron", "email": None}]
        assert [seat["ticket"] for seat in seats] == [
            seat["ticket"] for seat in made["registration"]["seats"]
        ]
        head = await house.public.head(f"/v1/registrations/{made['link']}")
        assert (head.status_code, head.content) == (200, b"")
        assert await house.log.bounds(0) == before


async def test_an_organizer_sees_theirs_without_the_link():
    """By its id and a key with the scope read; neither the link nor tickets are given out, and no
    other organizer sees that it exists."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        path = f"/v1/registrations/{made['registration']['id']}"
        view = (await house.organizer.get(path)).json()
        assert view["contact"]["name"] == "Ada"
        assert "link" not in view
        assert "ticket" not in view["registration"]["seats"][0]
        other = house.client(await house.new_key("write", organizer="other"))
        assert (await other.get(path)).status_code == 404
        assert (await other.post(f"{path}/cancel")).status_code == 404
        assert (await house.public.get(path)).status_code == 401
        door = house.client(await house.new_key("check-in"))
        assert (await door.get(path)).status_code == 403
        reader = house.client(await house.new_key("read"))
        assert (await reader.post(f"{path}/cancel")).status_code == 403


async def test_a_waiting_registration_says_how_many_are_ahead():
    """The place on the waitlist is told while one waits."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 2}])
        await registered(house, event)
        first = await house.register(event, person("Eve"))
        second = await house.register(event, person("Eva"))
        read = await house.public.get(f"/v1/registrations/{second.json()['link']}")
        assert read.json()["registration"]["waitlist_ahead"] == 1
        assert first.json()["registration"]["waitlist_ahead"] == 0


async def test_an_erased_person_is_not_shown():
    """Once the keys are gone, the registration stands and nobody can be read in it."""
    async with a_house() as house:
        event = await house.open_event()
        made = await registered(house, event)
        erased = await house.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ADA@example.org"})
        assert erased.json()["erased"] is True
        await house.pause()  # whoever decides also destroys the keys, at the latest before it stops
        view = (await house.public.get(f"/v1/registrations/{made['link']}")).json()
        assert (view["contact"], view["erased"], view["answers"]) == (None, True, {})
        assert view["registration"]["status"] == "confirmed"
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (row["contact"], row["erased"]) == (None, True)
        page = await house.public.get(f"/r/{made['link']}")
        assert "erased" in page.text


async def test_holds_are_confirmed_extended_and_released():
    """A registrant confirms a hold; an organizer confirms with a reference, extends, and releases."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 9}], **HOLDS)
        first = await registered(house, event)
        assert first["registration"]["status"] == "held"
        assert "ticket" not in first["registration"]["seats"][0]
        confirmed = await house.public.post(f"/v1/registrations/{first['link']}/confirm")
        assert confirmed.json()["registration"]["status"] == "confirmed"
        assert confirmed.json()["registration"]["seats"][0]["ticket"].startswith("T1")
        again = await house.public.post(f"/v1/registrations/{first['link']}/confirm")
        assert (again.status_code, again.json()["registration"]["version"]) == (200, 2)

        second = (await registered(house, event))["registration"]
        path = f"/v1/registrations/{second['id']}"
        extended = await house.organizer.post(f"{path}/extend", json={"ttl_s": 9_000})
        assert extended.json()["registration"]["hold_deadline"] > second["hold_deadline"]
        paid = await house.organizer.post(f"{path}/confirm", json={"external_ref": "invoice 1"})
        assert paid.json()["registration"]["external_ref"] == "invoice 1"

        third = await registered(house, event)
        released = await house.public.post(f"/v1/registrations/{third['link']}/release")
        assert released.json()["registration"]["status"] == "cancelled"


async def test_what_only_organizers_may_do():
    """A link gives neither more time nor a reference of its own."""
    async with a_house() as house:
        made = await registered(house, await house.open_event(**HOLDS))
        path = f"/v1/registrations/{made['link']}"
        assert (await house.public.post(f"{path}/extend", json={"ttl_s": 900})).status_code == 403
        reference = {"external_ref": "paid"}
        assert (await house.public.post(f"{path}/confirm", json=reference)).status_code == 403
        # A key beside a link adds nothing: the link is what counts.
        assert (await house.organizer.post(f"{path}/extend", json={"ttl_s": 900})).status_code == 403


async def test_seats_are_cancelled_and_moved():
    """One seat goes and the rest stays; a seat moves to another category at its price; then all goes."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        path = f"/v1/registrations/{made['link']}"
        numbers = [seat["number"] for seat in made["registration"]["seats"]]
        one = await house.public.post(f"{path}/cancel", json={"seat": numbers[0]})
        assert [seat["status"] for seat in one.json()["registration"]["seats"]] == ["cancelled", "active"]
        moved = await house.public.post(f"{path}/move", json={"seat": numbers[1], "category": "vip"})
        assert moved.json()["registration"]["seats"][1]["price"]["amount_minor"] == 9900
        gone = await house.public.post(f"{path}/cancel")
        assert gone.json()["registration"]["status"] == "cancelled"
        again = await house.public.post(f"{path}/cancel")
        assert again.status_code == 200


async def test_a_transfer_ends_the_old_link():
    """The giver's link is answered 410 and tells nothing; the answer to them holds no new ticket."""
    async with a_house() as house:
        event = await house.open_event()
        made = await registered(house, event)
        path = f"/v1/registrations/{made['link']}"
        body = {"contact": {"name": "Mary", "email": "mary@example.org"}, "metadata": {"k": "v"}}
        given = await house.public.post(f"{path}/transfer", json=body)
        assert given.status_code == 200
        assert "ticket" not in given.json()["registration"]["seats"][0]
        for method, where in (("GET", path), ("POST", f"{path}/cancel"), ("GET", f"/r/{made['link']}")):
            answer = await house.public.request(method, where)
            assert answer.status_code == 410
            assert "Mary" not in answer.text
            assert "mary@" not in answer.text
        new_link = house.signer.link(made["registration"]["id"], 2)
        view = (await house.public.get(f"/v1/registrations/{new_link}")).json()
        assert view["contact"]["name"] == "Mary"
        assert view["metadata"] == {"k": "v"}
        old, new = made["registration"]["seats"][0]["ticket"], view["registration"]["seats"][0]["ticket"]
        assert old != new


async def test_a_transfer_may_be_repeated():
    """Who got no answer asks again by the link that the transfer ended, and gets the answer."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        path, key = f"/v1/registrations/{made['link']}/transfer", {"idempotency-key": strong_key()}
        body = {"contact": {"name": "Mary", "email": "mary@example.org"}}
        first = await house.public.post(path, json=body, headers=key)
        again = await house.public.post(path, json=body, headers=key)
        assert (again.status_code, again.json()) == (200, first.json())
        assert again.headers["idempotent-replayed"] == "true"
        other = await house.public.post(path, json=body, headers={"idempotency-key": strong_key()})
        assert (other.status_code, other.json()["refusal"]) == (410, "link_replaced")


async def test_a_seat_is_handed_on_alone():
    """It becomes a registration of its own: the giver sees only that it was passed on."""
    async with a_house() as house:
        event = await house.open_event()
        made = await registered(house, event)
        number = made["registration"]["seats"][1]["number"]
        body = {"contact": {"name": "Mary", "email": "mary@example.org"}, "seat": number}
        await house.public.post(f"/v1/registrations/{made['link']}/transfer", json=body)
        seats = (await house.public.get(f"/v1/registrations/{made['link']}")).json()["registration"]["seats"]
        assert ["ticket" in seat for seat in seats] == [True, False]
        assert (seats[1]["status"], seats[1]["passed_on"]) == ("cancelled", True)
        assert "Mary" not in json.dumps(seats)
        both = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [each["contact"]["name"] for each in both] == ["Ada", "Mary"]
        page = await house.public.get(f"/r/{made['link']}")
        assert page.text.count('class="qr"') == 1


async def test_forged_links_are_unknown():
    """Whatever is no link of ours is 404, whether its registration exists or not."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        link = made["link"]
        forged = link[:-1] + ("a" if link[-1] != "a" else "b")
        shifted = house.signer.link(made["registration"]["id"], 9)
        for text in (forged, shifted, link[:-1], link + "a", "r1", "reg_x", "x", "%00", link + "%0a"):
            answer = await house.public.get(f"/v1/registrations/{text}")
            assert answer.status_code in (401, 404), text
        assert (await house.public.get(f"/v1/registrations/{link.upper()}")).status_code == 200


async def test_answers_and_names_are_changed():
    """What is named changes and the rest stays; the e-mail address cannot."""
    async with a_house() as house:
        event = await house.open_event(form=FORM)
        made = await registered(house, event, answers={"how": "a"}, metadata={"a": "1", "b": "2"})
        path = f"/v1/registrations/{made['link']}"
        number = made["registration"]["seats"][1]["number"]
        change = {
            "contact": {"name": "Ada King", "email": "ADA@example.org"},
            "answers": {"how": "b", "news": False},
            "metadata": {"a": None, "c": "3"},
            "seats": [{"number": number, "attendee": {"name": "Byron"}, "answers": {"diet": "none"}}],
            "consents": [{"key": "terms", "version": "2"}],
        }
        key = strong_key()
        changed = await house.public.patch(path, json=change, headers={"idempotency-key": key})
        assert changed.status_code == 200, changed.text
        view = (await house.public.get(path)).json()
        assert view["contact"]["name"] == "Ada King"
        assert view["contact"]["email"] == "ada@example.org"
        assert view["answers"] == {"how": "b", "news": False}
        assert view["metadata"] == {"b": "2", "c": "3"}
        assert view["registration"]["seats"][1]["attendee"]["name"] == "Byron"
        assert view["registration"]["seats"][1]["answers"] == {"diet": "none"}
        assert view["consents"][0]["version"] == "2"
        again = await house.public.patch(path, json=change, headers={"idempotency-key": key})
        assert again.headers["idempotent-replayed"] == "true"
        undone = {"seats": [{"number": number, "attendee": None, "answers": {"diet": None}}]}
        await house.public.patch(path, json=undone)
        seats = (await house.public.get(path)).json()["registration"]["seats"]
        assert (seats[1]["attendee"], seats[1]["answers"]) == (None, {})


async def test_another_form_does_not_stand_in_the_way_of_a_change():
    """A name can be corrected whatever is asked by now; who answers anew answers the present questions."""
    shoe = {"key": "shoe", "label": "Size?", "required": True}
    async with a_house() as house:
        event = await house.open_event(form=FORM)
        made = await registered(house, event, answers={"how": "a"})
        path = f"/v1/registrations/{made['link']}"
        form = {"version": 3, "min_version": 3, "questions": [shoe]}
        await house.organizer.patch(f"/v1/events/{event}", json={"form": form})
        corrected = await house.public.patch(path, json={"contact": {"name": "Ada King"}})
        assert corrected.status_code == 200, corrected.text
        view = (await house.public.get(path)).json()
        assert (view["contact"]["name"], view["answers"], view["form_version"]) == (
            "Ada King", {"how": "a"}, 2,
        )  # fmt: skip
        answered = await house.public.patch(path, json={"answers": {"shoe": "39"}})
        assert answered.status_code == 200, answered.text
        view = (await house.public.get(path)).json()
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
async def test_faulty_changes_are_named(change, field):
    """A change that does not fit is 422 and names its field."""
    async with a_house() as house:
        made = await registered(
            house, await house.open_event(form=FORM), answers={"how": "a"}, metadata={"a": "1"}
        )
        answer = await house.public.patch(f"/v1/registrations/{made['link']}", json=change)
        assert answer.status_code == 422
        assert [error["field"] for error in answer.json()["errors"]] == [field]


async def test_if_match_guards_a_change():
    """A change for an older version is 412; the same request repeated is its own answer, not a conflict."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        path = f"/v1/registrations/{made['link']}"
        headers = {"if-match": '"1"', "idempotency-key": strong_key()}
        first = await house.public.patch(path, json={"contact": {"name": "Eva"}}, headers=headers)
        assert (first.status_code, first.headers["etag"]) == (200, '"2"')
        again = await house.public.patch(path, json={"contact": {"name": "Eva"}}, headers=headers)
        assert (again.status_code, again.headers["etag"]) == (200, '"2"')
        late = await house.public.post(f"{path}/cancel", headers={"if-match": '"1"'})
        assert late.status_code == 412
        fine = await house.public.post(f"{path}/cancel", headers={"if-match": '"2", "7"'})
        assert fine.status_code == 200


async def test_the_same_key_elsewhere_is_another_request():
    """A key belongs to one registration and one route: used for another registration it is refused."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 9}])
        first, second = await registered(house, event), await registered(house, event)
        key = {"idempotency-key": strong_key()}
        path = "/v1/registrations/{}/cancel"
        assert (await house.organizer.post(path.format(first["registration"]["id"]), headers=key)).is_success
        other = await house.organizer.post(path.format(second["registration"]["id"]), headers=key)
        assert other.json()["type"].endswith("key_reused")


async def test_strong_reads_pass_a_barrier():
    """`consistency=strong` goes through the ledger's barrier before it reads."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        passed = []
        barrier = house.ledger.barrier

        async def counted():
            passed.append(1)
            await barrier()

        house.ledger.barrier = counted
        for path in (
            f"/v1/registrations/{made['link']}",
            f"/v1/events/{made['registration']['event']}/seats",
        ):
            assert (await house.public.get(f"{path}?consistency=strong")).status_code == 200
        assert len(passed) == 2
        assert (
            await house.public.get(f"/v1/registrations/{made['link']}?consistency=weak")
        ).status_code == 400


async def test_links_are_not_in_the_log():
    """Neither commands nor facts hold a link, a ticket code, or what they are made of."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        await house.public.post(f"/v1/registrations/{made['link']}/cancel")
        records = await house.log.read(0, 0, 100, 0.0)
        link = house.signer.read_link(made["link"])
        assert link is not None
        for record in records:
            assert made["link"].encode() not in record.value
            assert made["registration"]["seats"][0]["ticket"].encode() not in record.value
            assert link.tag not in record.value
            assert b"Ada" not in record.value
        assert raw_of(made["registration"]["id"])


async def test_a_change_of_personal_data_is_made_from_what_still_stands():
    """It is sealed anew as a whole: what was decided since it was read would be undone. The refusal is
    reported even if it has the same timestamp as the transfer."""
    async with a_house() as house:
        wall_clock.freeze()
        event = await house.open_event()
        made = (await house.register(event)).json()
        path, at_once = f"/v1/registrations/{made['registration']['id']}", {"prefer": "respond-async"}
        await house.pause()
        contact = {"name": "Mary", "email": "mary@example.org"}
        asked = [
            await house.public.post(
                f"/v1/registrations/{made['link']}/transfer", json={"contact": contact}, headers=at_once
            ),
            await house.organizer.patch(path, json={"metadata": {"table": "7"}}, headers=at_once),
        ]
        await house.decide()
        decided = [await house.organizer.get(each.headers["location"]) for each in asked]
        assert [each.status_code for each in decided] == [200, 409]
        assert decided[1].json()["refusal"] == "version_conflict"
        assert (await house.organizer.get(path)).json()["contact"]["name"] == "Mary"


async def test_if_match_holds_until_the_decision():
    """Of two who saw the same version, one is first, however close they are."""
    async with a_house() as house:
        made = (await house.register(await house.open_event(), person("Ada", 3))).json()
        path, seats = f"/v1/registrations/{made['link']}/cancel", made["registration"]["seats"]
        headers = {"prefer": "respond-async", "if-match": '"1"'}
        await house.pause()
        asked = [
            await house.public.post(path, json={"seat": seat["number"]}, headers=headers) for seat in seats
        ]
        await house.decide()
        decided = [(await house.public.get(each.headers["location"])).status_code for each in asked]
        assert decided == [200, 409, 409]


async def test_a_change_does_not_outlive_the_erasure_that_it_met():
    """It was read before the person was erased, and decided after: what it sealed anew is gone too."""
    async with a_house() as house:
        event = await house.open_event()
        made = (await house.register(event)).json()
        path, at_once = f"/v1/registrations/{made['registration']['id']}", {"prefer": "respond-async"}
        other = (await house.register(event, person("Eve"))).json()["registration"]["id"]
        await house.organizer.patch(f"/v1/registrations/{other}", json={"metadata": {"table": "1"}})
        await house.pause()
        await house.organizer.post(
            f"/v1/events/{event}/erasures", json={"email": "ada@example.org"}, headers=at_once
        )
        change = await house.organizer.patch(path, json={"metadata": {"table": "7"}}, headers=at_once)
        await house.decide()
        assert (await house.organizer.get(change.headers["location"])).status_code == 200
        async with asyncio.timeout(30):
            while not (await house.organizer.get(path)).json()["erased"]:  # noqa: ASYNC110 - a moment later
                await asyncio.sleep(0.01)
        assert (await house.organizer.get(f"/v1/registrations/{other}")).json()["metadata"] == {"table": "1"}


async def test_a_refusal_keeps_its_reason_after_a_transfer():
    """A refusal shows no registration, so its receipt has nothing to hide from a former holder."""
    async with a_house() as house:
        made = await registered(house, await house.open_event())
        path = f"/v1/registrations/{made['link']}"
        refused = await house.public.post(f"{path}/confirm", headers={"prefer": "respond-async"})
        receipt = refused.headers["location"]
        assert (await house.public.get(receipt)).json()["refusal"] == "not_held"
        transfer = await house.public.post(f"{path}/transfer", json={"contact": person("Mary")["contact"]})
        assert transfer.status_code == 200
        assert (await house.public.get(receipt)).json()["refusal"] == "not_held"


@pytest.mark.parametrize("frozen", [False, True])
async def test_a_new_holder_s_receipt_stays_valid(frozen):
    """A command that changed nothing is answered until the next transfer, whatever else changes, and also if
    all decisions have the same timestamp."""
    async with a_house() as house:
        if frozen:
            wall_clock.freeze()
        made = await registered(house, await house.open_event(holds={"ttl_s": 600}))
        await house.public.post(f"/v1/registrations/{made['link']}/confirm")
        mary, eve = ({"contact": person(name)["contact"]} for name in ("Mary", "Eve"))
        await house.public.post(f"/v1/registrations/{made['link']}/transfer", json=mary)
        path = f"/v1/registrations/{house.signer.link(made['registration']['id'], 2)}"
        unchanged = await house.public.post(f"{path}/confirm", headers={"prefer": "respond-async"})
        receipt = unchanged.headers["location"]
        assert (await house.public.get(receipt)).status_code == 200
        move = {"seat": made["registration"]["seats"][0]["number"], "category": "vip"}
        assert (await house.public.post(f"{path}/move", json=move)).status_code == 200
        assert (await house.public.get(receipt)).status_code == 200
        assert (await house.public.post(f"{path}/transfer", json=eve)).status_code == 200
        assert (await house.public.get(receipt)).status_code == 410


async def test_an_old_receipt_shows_a_new_holder_s_registration_to_nobody():
    """A command that changed nothing is answered with how things stand: not after they were handed on. Nor
    does a former holder learn by If-Match how often the new one changes something."""
    async with a_house() as house:
        made = (await house.register(await house.open_event(holds={"ttl_s": 600}))).json()
        path = f"/v1/registrations/{made['link']}"
        await house.public.post(f"{path}/confirm")
        again = await house.public.post(f"{path}/confirm", headers={"prefer": "respond-async"})
        receipt = again.headers["location"]
        assert (await house.public.get(receipt)).status_code == 200
        contact = {"name": "Mary", "email": "mary@example.org"}
        assert (await house.public.post(f"{path}/transfer", json={"contact": contact})).status_code == 200
        assert (await house.public.get(receipt)).status_code == 410
        for version in range(1, 5):
            told = await house.public.post(
                f"{path}/transfer", json={"contact": contact}, headers={"if-match": f'"{version}"'}
            )
            assert told.status_code == 410


async def test_private_domains_are_the_installations_own():
    """An ending that the internet lacks is refused with the reason, and taken where mail gets there."""
    for domains, status in (((), 422), (("office.local",), 201)):
        async with a_house(quick(private_domains=domains)) as house:
            event = await house.open_event()
            body = person() | {"contact": {"name": "Ada", "email": "ada@office.local"}}
            answer = await house.register(event, body)
            assert answer.status_code == status
            if status == 422:
                [error] = answer.json()["errors"]
                assert error["fault"] == "ends in '.local', which does not exist on the internet"


async def test_an_address_is_kept_without_what_was_copied_along():
    """What is shown, exported and mailed to is the address alone, also for who comes along."""
    async with a_house() as house:
        event = await house.open_event()
        body = person() | {"contact": {"name": "Ada", "email": "\u200bAda <Ada@example.org>"}}
        body["seats"][0]["attendee"] = {"name": "Bob", "email": "mailto:bob@example.org"}
        made = (await house.register(event, body)).json()
        shown = (await house.public.get(f"/v1/registrations/{made['link']}")).json()
        assert shown["contact"]["email"] == "Ada@example.org"
        assert shown["registration"]["seats"][0]["attendee"]["email"] == "bob@example.org"
