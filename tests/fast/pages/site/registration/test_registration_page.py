"""Tests the pages of registrations, single tickets and ticket transfer offers, without JavaScript.

`conference` registers Ada, by default for a €100 ticket (`conf`), a €25 dinner (`eat`) and the full Rust
workshop. A ticket link shows a guest only their own ticket. An offer (`/o/…`) is a link with which another
person takes over a ticket. The form field `s0.q.<key>` is an answer for the first ticket.
"""

from __future__ import annotations

import html
import re
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.support.platform import Platform, new_idempotency_key, order_body, running_platform
from tests.support.site.conference import ACCOUNT, BOB, conference
from tests.support.site.order_page import amounts_by_kind, main_text
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import CONFERENCE
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.errors import OutcomeUnknown


async def read(platform: Platform, path: str) -> str:
    """Return a page with HTML entities and non-breaking spaces decoded."""
    return html.unescape((await platform.public.get(path)).text).replace("\u00a0", " ")


async def submit_form(platform: Platform, path: str, **fields: Any) -> str:
    """Submit a form and return the resulting page."""
    response = await platform.public.post(path, data={"key": new_idempotency_key()} | fields)
    assert response.status_code in (200, 303), response.text
    return (
        html.unescape(response.text)
        if response.status_code == 200
        else await read(platform, response.headers["location"])
    )


def ticket_number(created: dict[str, Any], ticket_type: str) -> int:
    """Return the number of the ticket of this type."""
    tickets = created["registration"]["seats"]
    return next(int(ticket["number"]) for ticket in tickets if ticket["category"] == ticket_type)


async def test_waitlisted_addon_is_shown_not_charged_and_can_be_cancelled():
    async with running_platform() as platform:
        created, path = await conference(platform, payment={"at_door": True})
        text = await read(platform, path)
        assert "You’re going" in text
        assert "Rust Waitlist, number 1" in main_text(text)
        assert "€125 to pay at the door" in text
        text = await submit_form(platform, f"{path}/cancel", seat=ticket_number(created, "rust"))
        assert "“Rust” was cancelled." in text
        assert text.count("cancelled") == 1, "the extra is no longer listed"
        text = await submit_form(
            platform, f"{path}/addons", seat=ticket_number(created, "conf"), category="go"
        )
        assert "Extra added." in text
        assert "Conference · Go · Dinner" in text


async def test_tickets_are_numbered_per_order_without_addons():
    async with running_platform() as platform:
        two_tickets = {"category": "conf", "addons": ["go", "eat"]}, {"category": "conf"}
        created, path = await conference(platform, *two_tickets, returning=True)
        first, second = [
            ticket["number"] for ticket in created["registration"]["seats"] if not ticket.get("addon_to")
        ]
        text = await read(platform, path)
        assert re.findall(r"(Ticket \d+) of 2", text) == ["Ticket 1", "Ticket 2"]
        assert re.findall(r"<legend>(Ticket \d+)", await read(platform, f"{path}/change")) == [
            "Ticket 1",
            "Ticket 2",
        ]
        assert "Pass on ticket 2" in await submit_form(platform, f"{path}/offer", seat=second)
        assert "Ticket 1 was cancelled." in await submit_form(platform, f"{path}/cancel", seat=first)


async def test_waitlist_page_shows_the_position_and_that_payment_comes_later():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5})
        links = [
            (await platform.register(event, order_body(name))).json()["link"]
            for name in ("Eve", "Bob", "Ada")
        ]
        first_page, second_page = [await read(platform, f"/r/{link}") for link in links[1:]]
        assert "You’re next in line." in first_page
        assert "You’re number 2 in line." in second_page
        for text in (first_page, second_page):
            assert "You pay only if you get a ticket." in text


async def test_page_shows_bank_account_reference_and_deadline():
    async with running_platform() as platform:
        _, path = await conference(platform, payment={"transfer": ACCOUNT})
        text = await read(platform, path)
        assert re.search(r"Please transfer €125 by \d+ \w+", main_text(text))
        assert "DE89 3704 0044 0532 0130 00" in text
        view = (await platform.public.get(f"/v1{path.replace('/r/', '/registrations/')}")).json()
        assert view["registration"]["payment"]["reference"] in text
        assert "/confirm" not in text


async def test_ticket_link_shows_and_cancels_only_that_ticket():
    async with running_platform() as platform:
        created, path = await conference(platform, {"category": "conf"}, BOB)
        guest_ticket_number = created["registration"]["seats"][1]["number"]
        ticket_path = (
            f"/r/{platform.signer.ticket_link(created['registration']['id'], guest_ticket_number, holder=1)}"
        )
        text = await read(platform, ticket_path)
        assert "bob@example.org" in text
        assert not re.search(r"\bada\b", text.lower())  # random ids and links can contain these letters
        assert text.count('class="qr"') == 1
        assert "€" not in text
        offer_dialog = await submit_form(platform, f"{ticket_path}/offer", seat=guest_ticket_number)
        offer_match = re.search(r'readonly value="http://[^/]+(/o/\w+)"', offer_dialog)
        assert offer_match is not None
        assert "Bob has a ticket for you" in await read(platform, offer_match[1])
        assert "Ticket cancelled" in await submit_form(
            platform, f"{ticket_path}/cancel", seat=guest_ticket_number
        )
        assert "You’re going" in await read(platform, path)


async def test_accepting_an_offer_transfers_the_ticket_and_ends_the_offer():
    async with running_platform() as platform:
        form = {
            "version": 1,
            "questions": [{"key": "diet", "label": "Diet?", "scope": "seat", "required": True}],
        }
        tickets = [{"category": "conf", "answers": {"diet": "x"}}] * 2
        event = await platform.open_event(**CONFERENCE, form=form, payment={"at_door": True})
        created = (await platform.register(event, order_body("Ada") | {"seats": tickets})).json()
        path = f"/r/{created['link']}"
        second_ticket_number = created["registration"]["seats"][1]["number"]
        offer_dialog = await submit_form(platform, f"{path}/offer", seat=second_ticket_number)
        offer_match = re.search(r'readonly value="http://[^/]+(/o/\w+)"', offer_dialog)
        assert offer_match is not None
        page = await platform.public.get(offer_match[1])
        assert "Ada has a ticket for you" in page.text
        assert "You pay €100 at the door." in page.text
        form_data = Outline(page.text).hidden | {"name": "Fay", "email": "fay@example.org"}
        rejected = await platform.public.post(offer_match[1], data=form_data)
        assert rejected.status_code == 422
        assert re.search(r'id="s0.q.diet-error">\S', rejected.text)
        form_data |= Outline(rejected.text).hidden | {"s0.q.diet": "vegan"}
        responses = [await platform.public.post(offer_match[1], data=form_data) for _ in range(2)]
        assert [item.status_code for item in responses] == [303, 303]
        assert responses[0].headers["location"] == responses[1].headers["location"]
        recipient_path = responses[0].headers["location"]
        text = await read(platform, recipient_path)
        assert "fay@example.org" in text
        assert "Ada" not in text
        assert 'value="vegan"' in await read(platform, recipient_path.replace("?", "/change?"))
        text = await read(platform, path)
        assert "Passed on" in text
        assert "Fay" not in text
        ended = await platform.public.get(offer_match[1])
        assert ended.status_code == 410
        assert "This offer has ended" in ended.text


async def test_offer_for_a_cancelled_event_shows_the_cancellation_instead_of_a_ticket():
    async with running_platform() as platform:
        created, path = await conference(platform)
        offer_dialog = await submit_form(platform, f"{path}/offer", seat=ticket_number(created, "conf"))
        offer_match = re.search(r'readonly value="http://[^/]+(/o/\w+)"', offer_dialog)
        assert offer_match is not None
        form_data = Outline(await read(platform, offer_match[1])).hidden | {
            "name": "Fay",
            "email": "fay@example.org",
        }
        await platform.organizer.post(f"/v1/events/{created['registration']['event']}/cancel")
        for page in (
            await platform.public.get(offer_match[1]),
            await platform.public.post(offer_match[1], data=form_data),
        ):
            assert page.status_code == 409
            assert "The event is cancelled" in page.text
            assert "Accept ticket" not in page.text


async def test_a_place_on_the_waitlist_is_not_offered_as_a_ticket():
    async with running_platform() as platform:
        event = await platform.open_event(**CONFERENCE, payment={"at_door": True})
        await platform.register(event, order_body("Eve") | {"seats": [{"category": "conf"}] * 9})
        created = (
            await platform.register(event, order_body("Ada") | {"seats": [{"category": "conf"}]})
        ).json()
        offer_dialog = await submit_form(
            platform, f"/r/{created['link']}/offer", seat=ticket_number(created, "conf")
        )
        offer_match = re.search(r'readonly value="http://[^/]+(/o/\w+)"', offer_dialog)
        assert offer_match is not None
        offer = await read(platform, offer_match[1])
        assert "Ada has a place on the waitlist for you" in offer
        for text in (offer_dialog, offer):
            assert "stays part of the order" in text
            assert not re.search("a ticket for you|alone|at the door", text)


async def test_an_offer_names_who_made_it():
    async with running_platform() as platform:
        created, path = await conference(platform, {"category": "conf"}, BOB)
        registration, guest_ticket_number = (
            created["registration"]["id"],
            created["registration"]["seats"][1]["number"],
        )
        ticket_path = f"/r/{platform.signer.ticket_link(registration, guest_ticket_number, holder=1)}"
        for giver, page in (("Ada", path), ("Bob", ticket_path)):
            offer_dialog = await submit_form(platform, f"{page}/offer", seat=guest_ticket_number)
            offer_match = re.search(r'readonly value="http://[^/]+(/o/\w+)"', offer_dialog)
            assert offer_match is not None
            assert f"{giver} has a ticket for you" in await read(platform, offer_match[1])


async def test_fully_transferred_order_shows_passed_on_instead_of_cancelled():
    async with running_platform() as platform:
        created, path = await conference(platform)
        offer_dialog = await submit_form(platform, f"{path}/offer", seat=ticket_number(created, "conf"))
        offer_match = re.search(r'readonly value="http://[^/]+(/o/\w+)"', offer_dialog)
        assert offer_match is not None
        await submit_form(platform, offer_match[1], name="Fay", email="fay@example.org")
        text = await read(platform, path)
        assert "<h1>Passed on</h1>" in text
        assert "cancelled" not in text.lower()


@pytest.mark.parametrize("setting", ["passing_on", "returning"])
async def test_pages_offer_only_what_the_event_allows(setting):
    """`passing_on` allows ticket transfers, and `returning` allows cancellations."""
    async with running_platform() as platform:
        _, path = await conference(platform, {"category": "conf"}, {"category": "conf"}, **{setting: False})
        text = await read(platform, path)
        assert ("/offer" in text) is (setting != "passing_on")
        assert ("/cancel" in text) is (setting != "returning")


async def test_pages_show_the_cancellation_deadline_and_hide_the_button_after_it():
    """The event is about two days away, and `returning_until` is the deadline in hours before its start."""
    day = datetime.now(UTC) + timedelta(days=2)
    soon = {"starts_at": f"{day:%Y-%m-%dT10:00}", "ends_at": f"{day:%Y-%m-%dT18:00}"}
    for hours, expected in (
        (1, "You can cancel until"),
        (72, "can no longer be cancelled"),
    ):
        async with running_platform() as platform:
            _, path = await conference(platform, {"category": "conf"}, returning_until=hours, **soon)
            assert ("/cancel" in await read(platform, path)) is (hours == 1)
            (event,) = (await platform.organizer.get("/v1/events")).json()["items"]
            assert expected in await read(platform, f"/e/{event['id']}")


async def test_an_attendee_changes_their_own_answers():
    """The page behind a single ticket's link has only its questions, with what was answered."""
    async with running_platform() as platform:
        diet = {
            "key": "diet",
            "label": "Diet?",
            "scope": "seat",
            "kind": "multiple",
            "choices": {"a": "A", "b": "B"},
        }
        secret = {"key": "secret", "label": "Secret?"}
        form = {"version": 1, "questions": [diet, secret]}
        created, path = await conference(
            platform, {"category": "conf"}, BOB | {"answers": {"diet": ["a"]}}, form=form
        )
        guest_ticket_number = created["registration"]["seats"][1]["number"]
        ticket_path = (
            f"/r/{platform.signer.ticket_link(created['registration']['id'], guest_ticket_number, holder=1)}"
        )
        page = await platform.public.get(f"{ticket_path}/change")
        assert "Secret?" not in page.text
        assert re.search(r'name="s0.q.diet.a"[^>]* checked', page.text)
        text = await submit_form(
            platform, f"{ticket_path}/change", **{"name": "Bobby", "s0.q.diet.b": "true"}
        )
        assert "Changes saved." in text
        assert "Bobby" in text
        read_back = (await platform.public.get(f"/v1{ticket_path.replace('/r/', '/registrations/')}")).json()
        assert read_back["answers"] == {"diet": ["b"]}
        assert "Bobby" in await read(platform, path)
        buyer_form = (await platform.public.get(f"{path}/change")).text
        assert re.findall(r'name="(s\d+)\.q\.diet\.b"', buyer_form) == ["s0"], "only the buyer's ticket"


@pytest.mark.parametrize("is_waitlisted", [False, True])
async def test_accepting_an_offer_is_idempotent_only_for_the_same_key(is_waitlisted):
    async with running_platform() as platform:
        event = await platform.open_event(
            **CONFERENCE | {"pools": [{"key": "hall", "capacity": 1}], "categories": [{"key": "conf"}]}
        )
        created = [
            (await platform.register(event, order_body(name, ticket_type="conf"))).json()
            for name in ("Eve", "Ada")
        ][1 if is_waitlisted else 0]
        registration_path = f"/v1/registrations/{created['link']}"
        first_ticket_number = created["registration"]["seats"][0]["number"]
        offer = (
            await platform.public.post(f"{registration_path}/offers", json={"seat": first_ticket_number})
        ).json()["offer"]
        body = {"contact": {"name": "Fay", "email": "fay@example.org"}}
        key = {"idempotency-key": new_idempotency_key()}
        path = f"/v1/offers/{offer}/accept"
        responses = [await platform.public.post(path, json=body, headers=key) for _ in range(2)]
        assert [item.status_code for item in responses] == [200, 200], responses[1].text
        assert responses[0].json() == responses[1].json()
        assert "Fay" in await read(platform, f"/r/{responses[0].json()['link']}")
        late = await platform.public.post(path, json=body, headers={"idempotency-key": new_idempotency_key()})
        assert late.status_code == 410


@pytest.mark.parametrize("lost", [False, True])
async def test_guest_and_offer_recipient_are_not_sent_to_the_decision_url(lost):
    """The decision would expose the whole registration.

    With `lost`, the outcome of the log append is unknown.
    """
    async with running_platform() as platform:
        created, _ = await conference(platform, {"category": "conf"}, BOB)
        registration, guest_ticket_number = (
            created["registration"]["id"],
            created["registration"]["seats"][1]["number"],
        )
        guest_link = platform.signer.ticket_link(registration, guest_ticket_number, holder=1)
        registration_path = f"/v1/registrations/{created['link']}"
        offer = (
            await platform.public.post(f"{registration_path}/offers", json={"seat": guest_ticket_number})
        ).json()["offer"]
        platform.log.fault = OutcomeUnknown("lost") if lost else None
        fay = {"contact": {"name": "Fay", "email": "fay@example.org"}}
        for path, body, location in (
            (
                f"/v1/registrations/{guest_link}/cancel",
                {"seat": guest_ticket_number},
                f"/v1/registrations/{guest_link}",
            ),
            (f"/v1/offers/{offer}/accept", fay, f"/v1/offers/{offer}"),
        ):
            await platform.stop_processing()
            response = await platform.public.post(path, json=body, headers={"prefer": "respond-async"})
            assert response.status_code == (503 if lost else 202)
            assert response.headers.get_list("location") == [response.json()["location"]] == [location]
            assert "/v1/decisions" not in response.text


async def test_saving_the_same_answers_changes_nothing():
    async with running_platform() as platform:
        event = await platform.open_event()
        link = (await platform.register(event, order_body())).json()["link"]
        for name, version in (("Ada", 1), ("Ada King", 2)):
            await submit_form(platform, f"/r/{link}/change?lang=en", name=name)
            view = (await platform.public.get(f"/v1/registrations/{link}")).json()
            assert view["registration"]["version"] == version


async def test_first_person_to_submit_a_claim_link_gets_the_ticket():
    question = {"key": "diet", "label": "Diet?", "scope": "seat", "required": True}
    async with running_platform() as platform:
        event = await platform.open_event(
            attendee_names=True, form={"version": 1, "questions": [question]}, venue="Old Town Hall"
        )
        buyer_ticket = {"category": "std", "answers": {"diet": "all"}}
        guest_ticket = {"category": "std"}
        refused = await platform.register(event, order_body() | {"seats": [buyer_ticket, guest_ticket]})
        assert refused.status_code == 422
        guest_ticket["answers_later"] = True
        created = (
            await platform.register(event, order_body() | {"seats": [buyer_ticket, guest_ticket]})
        ).json()
        tickets = (await platform.public.get(f"/v1/registrations/{created['link']}")).json()["registration"][
            "seats"
        ]
        assert "claim_link" not in tickets[0]
        ticket_path = f"/r/{tickets[1]['claim_link']}"
        assert ticket_path in (await platform.public.get(f"/r/{created['link']}")).text
        page = await platform.public.get(ticket_path, follow_redirects=True)
        assert "This ticket is for you" in page.text
        assert "Thursday 1 May 2031" in page.text.replace("\u00a0", " ") and "Old Town Hall" in page.text
        attendee = {"name": "Byron", "email": "byron@example.org"}
        faulty = await platform.public.post(
            f"{ticket_path}/change", data=attendee | {"key": new_idempotency_key()}
        )
        assert 's0.q.diet-error">Please answer this question.' in faulty.text
        text = await submit_form(
            platform, f"{ticket_path}/change?lang=fr", **attendee, **{"s0.q.diet": "vegan"}
        )
        assert "byron@example.org" in text
        stored = await platform.ledger.registration(created["registration"]["id"])
        (decrypted,) = await decrypt_registrations(platform.vault, [stored])
        assert decrypted.tickets[stored.items[1].number].locale == "fr", "mails use the claimant's language"
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["seats"][1]["attendee"] == attendee
        assert row["seats"][1]["answers"] == {"diet": "vegan"}
        assert ticket_path not in (await platform.public.get(f"/r/{created['link']}")).text
        second_claim = {
            "key": new_idempotency_key(),
            "name": "Eve",
            "email": "eve@example.org",
            "s0.q.diet": "all",
        }
        for overrides in ({}, {"redraw": "de"}):
            second = await platform.public.post(
                f"{ticket_path}/change?lang=en", data=second_claim | overrides
            )
            assert second.status_code == 409
            assert "Someone else has claimed this ticket" in second.text
            assert "Byron" not in second.text and 'name="name"' not in second.text
        assert (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"] == [row]
        resubmitted = await platform.public.post(
            f"{ticket_path}/change", data=second_claim | attendee | {"s0.q.diet": "vegan"}
        )
        assert resubmitted.status_code == 303, "the claimant may resubmit the form"
        email_change = await platform.public.patch(
            f"/v1{ticket_path.replace('/r/', '/registrations/')}",
            json={"contact": {"email": "eve@example.org"}},
        )
        assert email_change.status_code == 422


async def test_each_cancellation_option_has_its_own_refund_and_form():
    terms = {"payment": {"at_door": True}, "refund_steps": [{"hours": 1, "percent": 100}]}
    async with running_platform() as platform:
        created, path = await conference(platform, {"category": "conf", "addons": ["eat"]}, BOB, **terms)
        payments = f"/v1/registrations/{created['registration']['id']}/payments"
        assert (await platform.organizer.post(payments, json={"amount_minor": 22500})).is_success
        assert "Refund of up to €225" in await read(platform, path)
        dialog = await read(platform, f"{path}/cancel")
        assert "option" not in Outline(dialog).values, "nothing is preselected"
        options = dialog.rpartition('<div class="actions">')[0].split('<div class="option">')[1:]
        assert [
            re.findall(r"You get (\S+) back.* Give back (.+)", main_text(option)) for option in options
        ] == [
            [("€225", "2 tickets")],
            [("€125", "1 ticket")],
            [("€25", "“Dinner”")],
            [("€100", "1 ticket")],
        ]
        text = await submit_form(platform, f"{path}/cancel", **Outline(options[-1]).hidden)
        assert (amounts_by_kind(text)["You get back"], text.count('class="qr"')) == ("€100.00", 1)


@pytest.mark.parametrize(
    ("payment", "addons", "query", "streams"),
    [
        ({"at_door": True}, [], "", False),
        ({"at_door": True}, [], "?done=register", True),
        ({"at_door": True}, ["rust"], "", True),
        ({"transfer": ACCOUNT}, [], "", True),
    ],
)
async def test_a_page_opens_a_stream_only_while_something_is_pending(payment, addons, query, streams):
    """Pending means the first mail, a waitlisted add-on or a payment."""
    async with running_platform() as platform:
        _, path = await conference(platform, {"category": "conf", "addons": addons}, payment=payment)
        assert ("data-stream" in await read(platform, path + query)) is streams


async def test_a_ticket_link_opens_no_dialog_of_the_buyer():
    """The buyer's dialogs redirect to the ticket, and the ticket's dialogs do not name the buyer."""
    async with running_platform() as platform:
        created, _ = await conference(platform, {"category": "conf"}, BOB, payment={"transfer": ACCOUNT})
        guest_ticket_number = created["registration"]["seats"][1]["number"]
        ticket_path = (
            f"/r/{platform.signer.ticket_link(created['registration']['id'], guest_ticket_number, holder=1)}"
        )
        for dialog in ("addons", "date", "friend", "invoice", "refund-account"):
            assert (await platform.public.get(f"{ticket_path}/{dialog}")).headers[
                "location"
            ] == f"{ticket_path}?lang=en"
        for dialog in ("cancel", "details", "offer"):
            text = main_text(await read(platform, f"{ticket_path}/{dialog}"))
            assert "Conference" in text
            assert "ada" not in text.lower()
