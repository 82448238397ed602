"""Tests for the mails of a draw (ticket lottery): a request to verify the address, a receipt, then exactly
one result.

`NotificationHarness` runs real commands in memory. A draw's result derives from a secret whose hash, the
commitment, is published in advance. With `beacon=True`, a public random value is mixed in.
"""

import pytest

from tests.support.notification.harness import (
    NOW_MS,
    SIGNER,
    NotificationHarness,
    address_of,
    event_spec,
    person_of,
    stores_of,
)
from tests.support.notification.mails import event, mail_text, parse_mail, registration
from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    Cancel,
    CancelEvent,
    ChangeEvent,
    CloseDraw,
    ContinuePromotions,
    GiveUpBeacon,
    RevealDraw,
    Transfer,
    VerifyEntry,
)
from veltrix.domain.draws import protocol
from veltrix.domain.events.event import (
    BankTransfer,
    Draw,
    OnlinePayment,
    PaymentTerms,
    PoolSpec,
    Text,
    Waitlist,
)
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import Entry, RegistrationStatus
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import AddressHashes, Person
from veltrix.ports.notification.settings import Reason, Suppression

pytestmark = pytest.mark.extended

SECRET = "5e" * 32
DRAW = Draw(NOW_MS + 3_600_000, beacon=False, commitment=protocol.commitment(SECRET, None))
PAY_ONLINE = PaymentTerms(online=OnlinePayment(minutes=30))
PAY_BY_TRANSFER = PaymentTerms(transfer=BankTransfer("Friends of Autumn", "DE02120300000000202051", days=14))
IBAN_START = "DE02"


async def create_draw(**changes):
    """Return a test environment and the id of an event with a draw for one seat."""
    harness = await NotificationHarness().begin()
    spec = event_spec(**{"draw": DRAW, "waitlist": Waitlist(size=10), **changes})
    pools = tuple(PoolSpec(pool.key, capacity=1) for pool in spec.pools)
    return harness, await harness.event(replace(spec, pools=pools))


async def enter_and_verify(harness, event_id, name):
    entry = await harness.register(event_id, name)
    await harness.submit(VerifyEntry(entry.id, entry.person, name), event_id, actor=Actor.REGISTRANT)
    return entry


async def run_draw(harness, event_id):
    """Run the draw, and return the registrations in the order in which they were decided."""
    harness.clock.ms = max(harness.clock.ms, DRAW.closes_ms)
    facts = []
    for command in (CloseDraw(), RevealDraw(SECRET), ContinuePromotions()):
        facts += await harness.submit(command, event_id, actor=Actor.SYSTEM)
    return [numbered.fact.registration for numbered in facts if numbered.fact.registration]


async def new_mails(harness):
    """Send pending mails, and return the subject and text of each."""
    sent_before = len(harness.mails())
    await harness.publish()
    await harness.new_process().run()
    mails = [parse_mail(mail.content) for mail in harness.mails()[sent_before:]]
    return [f"{mail.message['subject']}\n{mail.text}" for mail in mails]


async def change_event(harness, event_id, **changes):
    current = await harness.view(event_id)
    await harness.submit(ChangeEvent(replace(current.spec, **changes), current.version), event_id)


async def test_an_unverified_address_gets_only_the_request_to_confirm():
    """The address may belong to a stranger, so the mail also omits what was typed in the form."""
    harness, event_id = await create_draw()
    ada = await harness.register(event_id)
    await change_event(harness, event_id, draw=replace(DRAW, closes_ms=DRAW.closes_ms + 60_000))
    await harness.submit(CancelEvent(), event_id)
    [request] = await new_mails(harness)
    assert f"?code={SIGNER.mail_code(ada.id, ada.holder, ada.person)}" in request
    assert "Ada" not in request


async def test_a_corrected_address_is_asked_to_confirm_and_a_confirmed_former_one_is_notified():
    """Ada's verified address is corrected to Bo's, and then to Cy's, who becomes the entry's third holder."""
    harness, event_id = await create_draw()
    entry = await enter_and_verify(harness, event_id, "Ada")
    sent_before = len(await new_mails(harness))
    # Both kinds of correction are tested: with `follows`, one applies in any status of the registration.
    for name, follows in ("Bo", False), ("Cy", True):
        encrypted_person = await harness.encrypt_person(event_id, Person(name, address_of(name)))
        await harness.submit(
            Transfer(
                entry.id, person_of(name), encrypted_person, corrects=True, follows=follows, mailbox=name
            ),
            event_id,
        )
        await new_mails(harness)
    mails = [parse_mail(mail.content) for mail in harness.mails()[sent_before:]]
    ada, bo, cy = sorted(mails, key=lambda mail: mail.message["to"].addresses[0].addr_spec)
    assert address_of("Ada") in ada.message["to"]
    assert "once the new address is confirmed" in " ".join(ada.text.split()) and "/r/" not in ada.text
    assert (
        "?code=" in bo.text
        and f"?code={SIGNER.mail_code(entry.id, holder=3, person=person_of('Cy'))}" in cy.text
    )


async def test_the_receipt_has_entry_id_and_commitment():
    harness, event_id = await create_draw(payment=PAY_BY_TRANSFER)
    entry_id = protocol.entry_id((await enter_and_verify(harness, event_id, "Ada")).id)
    _, receipt = await new_mails(harness)
    assert all(part in receipt for part in (entry_id, protocol.short_entry(entry_id), DRAW.commitment))
    assert IBAN_START not in receipt and "To pay" not in receipt


@pytest.mark.parametrize(
    ("payment", "expected_text"),
    [(None, "Ticket code"), (PAY_ONLINE, "Please pay"), (PAY_BY_TRANSFER, IBAN_START)],
)
async def test_winner_mail_and_other_tickets_go_before_waitlist_results(payment, expected_text):
    harness, event_id = await create_draw(payment=payment)
    other_event = await harness.event(event_spec(slug="other"))
    for name in ("Ada", "Bob", "Cy"):
        await enter_and_verify(harness, event_id, name)
    await new_mails(harness)
    await run_draw(harness, event_id)
    await harness.register(other_event, "Eve")
    won, other, second, third = await new_mails(harness)
    assert "You won the draw" in won and "place 1 of 3" in won and expected_text in won
    assert ("next in line" in " ".join(won.split())) is (payment is not None)
    assert "You are registered" in other
    assert "place 2 of 3" in second and "place 3 of 3" in third and "waitlist" in third
    assert await new_mails(harness) == []


async def test_unsent_waitlist_result_is_dropped_after_a_promotion():
    harness, event_id = await create_draw()
    for name in ("Ada", "Bob"):
        await enter_and_verify(harness, event_id, name)
    await new_mails(harness)
    winner, _ = await run_draw(harness, event_id)
    await harness.submit(Cancel(winner.id), event_id)
    harness.clock.ms += 1_000
    subjects = [mail.partition(":")[0] for mail in await new_mails(harness)]
    assert sorted(subjects) == ["Order cancelled", "You are in", "You won the draw"]


async def test_late_entry_is_told_that_it_comes_after_the_draw():
    harness, event_id = await create_draw()
    harness.clock.ms = DRAW.closes_ms
    await harness.register(event_id)
    await run_draw(harness, event_id)
    late, result = await new_mails(harness)
    assert "nobody in the draw can use" in " ".join(late.split()) and DRAW.commitment not in late
    assert result.startswith("You are registered")


async def test_entrant_gets_one_mail_per_relevant_change():
    harness, event_id = await create_draw()
    ada = await enter_and_verify(harness, event_id, "Ada")
    await new_mails(harness)
    await change_event(harness, event_id, draw=replace(DRAW, payment_days=5))
    assert await new_mails(harness) == []
    await change_event(harness, event_id, draw=replace(DRAW, closes_ms=DRAW.closes_ms + 60_000))
    [moved] = await new_mails(harness)
    assert moved.startswith("New time for the draw")
    await change_event(harness, event_id, draw=replace(DRAW, closes_ms=DRAW.closes_ms + 120_000), venue=None)
    [changed] = await new_mails(harness)
    assert "Your entry stays" in changed and "The draw is on" in changed
    await harness.submit(Cancel(ada.id), event_id, actor=Actor.REGISTRANT)
    [withdrawn] = await new_mails(harness)
    assert withdrawn.startswith("Entry withdrawn")


async def test_cancellation_mail_to_entrants_mentions_no_refund():
    harness, event_id = await create_draw(payment=PAY_ONLINE)
    await enter_and_verify(harness, event_id, "Ada")
    await new_mails(harness)
    await harness.submit(CancelEvent(), event_id)
    [cancelled] = await new_mails(harness)
    assert "won’t give out" in cancelled and "refund" not in cancelled


@pytest.mark.parametrize(("kind", "is_used"), [(NoticeKind.EVENT_CHANGED, False), (NoticeKind.ENTERED, True)])
def test_templates_for_ticket_holders_are_not_sent_to_entrants(kind, is_used):
    entry = registration(RegistrationStatus.ENTERED, entry=Entry("mailbox", arrival=1, listed=True))
    text = mail_text(kind, entry, event(draw=DRAW), NOW_MS, "Ours: {{ commitment }} {{ entry_id }}")
    assert (text == f"Ours: {DRAW.commitment} {protocol.entry_id(entry.id)}") is is_used


async def test_results_say_that_the_beacon_was_given_up():
    """The beacon is the draw's public source of randomness. Cy enters late, so only two mails mention it."""
    commitment = protocol.commitment(SECRET, protocol.QUICKNET.chain_hash)
    harness, event_id = await create_draw(draw=replace(DRAW, beacon=True, commitment=commitment))
    for name in ("Ada", "Bob"):
        await enter_and_verify(harness, event_id, name)
    harness.clock.ms = DRAW.closes_ms
    await harness.submit(CloseDraw(), event_id, actor=Actor.SYSTEM)
    await harness.register(event_id, "Cy")
    await new_mails(harness)
    harness.clock.ms += 2 * limits.BEACON_GIVE_UP_AFTER_MS
    await harness.submit(GiveUpBeacon(), event_id)
    await run_draw(harness, event_id)
    mails = [" ".join(mail.split()) for mail in await new_mails(harness)]
    assert len(mails) == 3 and sum("gave up waiting" in mail for mail in mails) == 2
    assert sum("too few tickets were left" in mail for mail in mails) == 1
    assert not any("order they joined" in mail for mail in mails)


async def test_venue_change_mail_to_an_unpaid_winner_has_both_venues_and_payment_details():
    harness, event_id = await create_draw(payment=PAY_BY_TRANSFER, venue=Text("en", {"en": "School"}))
    await enter_and_verify(harness, event_id, "Ada")
    await run_draw(harness, event_id)
    await new_mails(harness)
    await change_event(harness, event_id, venue=Text("en", {"en": "Church"}))
    (mail,) = await new_mails(harness)
    assert "New place: Church Instead of School" in " ".join(mail.split()) and "Please transfer" in mail


@pytest.mark.parametrize("reason", Reason)
async def test_verified_entrants_get_mail_despite_a_manual_suppression_but_no_other(reason):
    """An organizer must not be able to hide a removal or a result. Cyd never verifies the address."""
    harness, event_id = await create_draw()
    removed = await enter_and_verify(harness, event_id, "Ada")
    _ = await enter_and_verify(harness, event_id, "Bob")
    sent_before = len(await new_mails(harness))
    stores = stores_of(harness.notices)
    for name in "Ada", "Bob", "Cyd":
        address = AddressHashes.from_secret(SIGNER.secret).of("org_1", address_of(name))
        await stores.notification_settings.suppress([Suppression("org_1", address, "*", reason, NOW_MS)])
    await harness.register(event_id, "Cyd")
    await harness.submit(Cancel(removed.id), event_id)
    await run_draw(harness, event_id)
    await harness.publish()
    await harness.new_process(stores).run()
    recipients = sorted(mail.recipient for mail in harness.mails()[sent_before:])
    assert recipients == ([address_of("Ada"), address_of("Bob")] if reason is Reason.MANUAL else [])
