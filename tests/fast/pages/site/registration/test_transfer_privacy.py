"""Tests that after a ticket transfer, the buyer (Ada) and the new holder (Bo) each see only their own data
and money.

`way` is how the transfer happens: by an accepted "offer", for one ticket ("seat"), or for the whole
registration ("all"). In the last case the buyer gets an order link (`c1…` instead of `r1…`), which shows only
invoices and refunds. `harness.seen` collects the pages and mails shown to each person. A standard ticket
costs €40, a box ticket €74 and a supper €13, and cancelling refunds half.
"""

import pytest

from tests.support.clock import wall_clock
from tests.support.invoices.business import ADDRESS
from tests.support.payments.shop import eventually
from tests.support.platform import new_idempotency_key
from tests.support.series.date_changes import create_rebookable_series, submit_date_change
from tests.support.site.outline import Outline
from tests.support.site.passing_on import ADA, BO, EVENT, TRANSFER_CASES, link_in, transfer_harness
from veltrix.domain import limits
from veltrix.foundation.schemas.personal_data import decrypt_payloads

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
ADAS_ACCOUNT = {"account_holder": "Ada Lovelace", "iban": "DE89370400440532013000"}
GUEST = {"name": "Cleo Guest", "email": "cleo@example.org"}


async def pay_and_cancel_box_ticket(harness):
    """Leave Ada with a €40 ticket. Of her cancelled €74 ticket, €37 is a fee and €37 is owed to her."""
    registration, link = await harness.register("std", "box")
    await harness.pay(registration, 11400)
    await harness.post(link, "cancel", {"seat": 2})
    await harness.mails()
    return registration, link


@pytest.mark.parametrize(("way", "initiator"), TRANSFER_CASES)
async def test_buyer_and_new_holder_see_none_of_each_others_data(way, initiator):
    """Bo adds a supper, pays it and cancels everything. Each is notified of their own refund."""
    async with transfer_harness() as harness:
        public = harness.platform.public
        registration, first_link = await pay_and_cancel_box_ticket(harness)
        received_id, ada_link, bo_link = await harness.pass_on(
            way, first_link if initiator == "holder" else registration
        )
        # This sentence is the only place where Bo may see Ada's name.
        harness.seen["bo"] = [harness.seen["bo"][0].replace("Ada Lovelace has passed a ticket on to you", "")]
        # Only a transfer of everything gives Bo the same registration, and Ada a new link.
        assert (received_id == registration) == (ada_link != first_link) == (way == "all")
        assert "You get €37 back" in await harness.page("ada", ada_link)
        page = await harness.page("bo", bo_link)
        assert "Paid by someone else" in page and "€" not in page
        assert "€" not in harness.seen["bo"][0]
        assert "Someone else paid for this ticket" in await harness.page("bo", bo_link, dialog="cancel")
        assert "refund-account" not in harness.seen["bo"][-1]

        ticket_number = (await public.get(f"/v1/registrations/{bo_link}")).json()["registration"]["seats"][0][
            "number"
        ]
        harness.seen["bo"].append(
            str(await harness.post(bo_link, "addons", {"seat": ticket_number, "category": "meal"}))
        )
        assert (await harness.mails()).keys() == {"bo"}
        assert (await harness.pay(received_id, 1300)).keys() == {"bo"}
        bo_invoices = (await harness.post(bo_link, "invoices", {"buyer": {"name": "Newman Ltd"}}))["items"]
        # Bo sees only the invoice for the supper. The earlier invoice documents are Ada's.
        assert [(invoice["id"], invoice["total_minor"]) for invoice in bo_invoices] == [(4, 1300)]
        page = await harness.page("bo", bo_link, dialog="cancel")
        assert "You get €6.50 back By bank transfer." in page
        assert "What someone else paid is refunded to them." in page

        harness.seen["bo"].append(str(await harness.post(bo_link, "cancel")))
        mails = await harness.mails()
        assert all(sums in mails["bo"] for sums in ("To be refunded: €6.50", "Fee: €6.50 Paid: €13 "))
        # Ada gets half of the €40 ticket. If Bo took over the whole registration, that registration also
        # holds the €37 for her box ticket.
        assert f"To be refunded: {'€57' if way == 'all' else '€20'} " in mails["ada"]
        assert link_in(mails["ada"]) == ada_link
        corrected_invoice_number = 6 if way == "all" else 8
        await harness.wait_for_document_mail(ada_link, corrected_invoice_number)
        assert ("Passed on" if way == "all" else "What you passed on") in await harness.page("ada", ada_link)

        saved = await public.post(f"/r/{ada_link}/refund-account", data=ADAS_ACCOUNT)
        assert saved.status_code == 303
        assert "DE89 … 3000" in await harness.page("ada", ada_link)
        assert "Which account should it go to?" in await harness.page("bo", bo_link)
        # A negative payment records both refunds: Ada's €57 or €20, and Bo's €6.50.
        mails = await harness.pay(received_id, -6350 if way == "all" else -2650)
        assert "been refunded €6.50" in mails["bo"]
        assert f"been refunded {'€57' if way == 'all' else '€20'} " in mails["ada"]
        await harness.page("ada", ada_link)
        await harness.page("bo", bo_link)
        for path in ("", "/export", "/invoices"):
            harness.seen["bo"].append((await public.get(f"/v1/registrations/{bo_link}{path}")).text)
        invoices = (await public.get(f"/v1/registrations/{ada_link}/invoices")).json()["items"]
        harness.seen["ada"].append(str(invoices))

        numbers = [invoice["number"] for invoice in invoices]
        assert numbers
        assert numbers[0] in await harness.page("ada", ada_link, dialog="invoice")
        ada_private = [
            *ADA.values(),
            ada_link,
            first_link,
            "Example Engines",
            "DE89",
            ">Royal box<",
            '"box"',
            *numbers,
        ]
        ada_private += ["€37", "€74", "€20", "€57"]
        assert [word for word in ada_private if word in " ".join(harness.seen["bo"])] == []
        bo_private = ["Newman", BO["email"], bo_invoices[0]["number"], bo_link, "Supper", "€13", "€6.50"]
        assert [word for word in bo_private if word in " ".join(harness.seen["ada"])] == []


@pytest.mark.parametrize("way", ["seat", "all"])
@pytest.mark.parametrize("invoice", [True, False])
async def test_buyer_still_owes_a_transferred_ticket_only_if_invoiced(way, invoice):
    async with transfer_harness() as harness:
        registration, link = await harness.register("std", invoice=invoice)
        _, ada_link, bo_link = await harness.pass_on(way, link)
        assert "Please transfer €40 " in await harness.page("bo", bo_link)
        assert ("Please transfer €40 " in await harness.page("ada", ada_link)) == invoice
        await harness.post(registration, "payments", {"amount_minor": 4000})
        assert "You’re going" in await harness.page("bo", bo_link)
        assert "Please transfer" not in await harness.page("ada", ada_link)


@pytest.mark.parametrize("way", ["seat", "all"])
async def test_payer_gets_the_refund_after_the_new_holder_rebooks_and_cancels(way):
    async with transfer_harness() as harness:
        _, (harness.event, other_date, *_) = await create_rebookable_series(harness.platform, **EVENT)
        registration, link = await harness.register("std", invoice=False)
        await harness.pay(registration, 4000)
        _, ada_link, bo_link = await harness.pass_on(way, link)
        bo_link = link_in(
            (await submit_date_change(harness.platform, bo_link, other_date)).headers["location"]
        )
        assert (await harness.mails()).keys() == {"bo"}
        await harness.page("bo", bo_link)
        await harness.post(bo_link, "cancel")
        mail = (await harness.mails())["ada"]
        assert "To be refunded: €20" in mail
        assert "25 March 2031" in mail
        assert link_in(mail) == ada_link
        assert (
            await harness.platform.public.post(f"/r/{ada_link}/refund-account", data=ADAS_ACCOUNT)
        ).status_code == 303
        assert "You get €20 back By bank transfer to DE89" in await harness.page("ada", ada_link)
        assert "You get €" not in await harness.page("bo", bo_link)
        assert bo_link not in " ".join(harness.seen["ada"])
        assert ada_link not in " ".join(harness.seen["bo"])


async def test_an_order_link_opens_nothing_but_the_order():
    """The original link stays revoked. The page has a label for each field, in every language."""
    async with transfer_harness() as harness:
        public = harness.platform.public
        registration, first_link = await pay_and_cancel_box_ticket(harness)
        _, ada_link, bo_link = await harness.pass_on("all", registration)
        assert "link_replaced" in (await public.get(f"/v1/registrations/{first_link}")).json()["type"]
        for language, heading in {
            "en": "Your order",
            "de": "Ihre Bestellung",
            "fr": "Votre commande",
        }.items():
            assert heading in await harness.page("ada", ada_link, language)
            outline = Outline(harness.seen["ada"][-1])
            assert set(outline.fields) <= outline.labels
            assert len(outline.ids) == len(set(outline.ids))
        paths = [
            f"/r/{ada_link}/{name}" for name in ("tickets", "tickets.pdf", "change", "address", "mail", "pay")
        ]
        paths += [f"/v1/registrations/{ada_link}{name}" for name in ("", "/stream")]
        paths += [f"/r/c1{link[2:]}" for link in (first_link, bo_link)] + [f"/r/r1{ada_link[2:]}"]
        assert {(await public.get(path)).status_code for path in paths} == {404}
        export = await public.get(f"/v1/registrations/{ada_link}/export")
        assert export.json()["events"][0]["registrations"] == []
        assert "bo@" not in export.text
        headers = {"idempotency-key": new_idempotency_key()}
        assert (await public.post(f"/v1/registrations/{ada_link}/cancel", headers=headers)).status_code == 404


async def test_the_buyer_corrects_their_invoice_with_the_order_link():
    """The invoice does not name the new holder, who is not notified."""
    async with transfer_harness() as harness:
        registration, _ = await harness.register("std")
        _, ada_link, _ = await harness.pass_on("all", registration)
        form = ADDRESS | {"name": "Analytical Engines", "key": new_idempotency_key()}
        assert (await harness.platform.public.post(f"/r/{ada_link}/invoice", data=form)).status_code == 303
        await harness.wait_for_document_mail(ada_link, number=3)
        assert len(harness.seen["bo"]) == 1
        export = await harness.platform.organizer.get("/v1/people/export", params={"email": ADA["email"]})
        assert "Analytical Engines" in export.text
        assert BO["name"] not in export.text


async def test_transferring_a_free_registration_gives_the_buyer_no_order_link():
    """The new holder does not see the ticket that was cancelled earlier."""
    async with transfer_harness(categories=[{"key": "std"}], refund_steps=[]) as harness:
        registration, link = await harness.register("std", "std", invoice=False)
        await harness.post(link, "cancel", {"seat": 2})
        await harness.mails()
        await harness.post(registration, "transfer", {"contact": BO})
        mails = await harness.mails()
        assert "/r/" not in mails["ada"]
        assert "Ticket 2" not in await harness.page("bo", link_in(mails["bo"]))


async def test_a_mail_has_the_amount_due_after_everything_was_refunded():
    """The mail also lists a payment and its refund, so the total alone would not make the amount due
    clear.
    """
    async with transfer_harness() as harness:
        registration, link = await harness.register("std", invoice=False)
        await harness.pay(registration, 4000)
        await harness.pay(registration, -4000)
        await harness.post(link, "addons", {"seat": 1, "category": "meal"})
        mail = (await harness.mails())["ada"]
        assert "To pay: €53 " in mail and "Total: €53 Paid: €40 Refunded so far: €40 " in mail


async def erase(harness, person):
    path = f"/v1/events/{harness.event}/erasures"
    response = await harness.platform.organizer.post(path, json={"email": person["email"]})
    assert response.status_code == 200, response.text
    await harness.mails()
    return response.json()


@pytest.mark.parametrize("way", ["seat", "all"])
@pytest.mark.parametrize(("erased", "other"), [(ADA, BO), (BO, ADA)], ids=["previous", "new"])
async def test_erasure_removes_only_the_erased_holders_data_and_mails(way, erased, other):
    """Only Ada's erasure reports retained invoices and an open refund.

    Her data export lists her mails (notices).
    """
    async with transfer_harness() as harness:
        registration, _ = await pay_and_cancel_box_ticket(harness)
        received_id, ada_link, _ = await harness.pass_on(way, registration)
        await harness.post(received_id, "cancel")
        await harness.wait_for_document_mail(ada_link, number=4)
        export = await harness.platform.organizer.get("/v1/people/export", params={"email": ADA["email"]})
        (event,) = export.json()["events"]
        assert {"handed_over", "refund_owed"} <= {notice["kind"] for notice in event["notices"]}
        assert BO["name"] not in export.text
        sent = dict(harness.mailbox.sent)
        response = await erase(harness, erased)
        assert ("kept_invoices" in response) == ("not_returned" in response) == (erased is ADA)
        remaining = {notice for notice, mail in sent.items() if mail.recipient == other["email"]}
        if erased is ADA:
            remaining = {notice for notice in remaining if b"Lovelace" not in sent[notice].content}
        assert remaining
        assert harness.mailbox.sent.keys() == remaining
        assert (await harness.pay(received_id, -2000)).keys() == ({"ada"} if other is ADA else set())


async def former_holders_data(harness, registration):
    (former,) = (await harness.platform.ledger.registration(registration)).former_holders
    (person,) = await decrypt_payloads(harness.platform.vault, harness.event, [former.payload])
    return person


async def test_erasing_a_former_holders_guest_keeps_the_former_holder():
    """The data of both was encrypted under one key."""
    async with transfer_harness() as harness:
        registration, link = await harness.register("std", invoice=False)
        await harness.pay(registration, 4000)
        changed = await harness.platform.public.patch(
            f"/v1/registrations/{link}", json={"seats": [{"number": 1, "attendee": GUEST}]}
        )
        assert changed.is_success, changed.text
        await harness.mails()
        await harness.post(registration, "transfer", {"contact": BO})
        await harness.mails()
        assert GUEST["name"] in str(await former_holders_data(harness, registration))
        await erase(harness, GUEST)
        person = await former_holders_data(harness, registration)
        assert person.name == ADA["name"]
        assert GUEST["name"] not in str(person)


async def test_answer_deletion_covers_former_holders_but_keeps_their_names():
    form = {"questions": [{"key": "diet", "kind": "text", "label": "Diet"}]}
    async with transfer_harness(form=form, answers_kept_days=1) as harness:
        platform = harness.platform
        registration, _ = await harness.register("std", invoice=False, answers={"diet": "vegan"})
        await harness.pay(registration, 4000)
        await harness.pass_on("all", registration)
        ends_ms = (await platform.ledger.event(harness.event)).event.spec.ends_ms()
        wall_clock.freeze(ends_ms + 2 * limits.DAY_MS)
        await platform.service.features.answer_deletion.start_due_jobs()

        async def has_ended():
            (job,) = (await platform.organizer.get("/v1/jobs", params={"event": harness.event})).json()[
                "items"
            ]
            return job["ended_at"]

        await eventually(has_ended)
        person = await former_holders_data(harness, registration)
        assert (person.name, person.answers) == (ADA["name"], {})
        await erase(harness, ADA)
        assert await former_holders_data(harness, registration) is None
