"""Every adapter returns every field of what it has stored.

`fill` gives each field a value other than its default, so a new field joins by itself. The tests name only
the fields that a store constrains. What can be replaced is written twice, because an update has its own list
of columns. `restarted` keeps caches from answering.
"""

from __future__ import annotations

from unittest.mock import ANY

import pytest

from tests.support.conformance.batches import LOG, TERM
from tests.support.conformance.filler import Filler, defaults_of
from veltrix.domain.accounts.journal import Charge, Entry
from veltrix.domain.circuit_breakers import Target
from veltrix.domain.commands import KINDS, Envelope
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import command_id, entity_id
from veltrix.domain.mail.budget import Usage
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import RequiredKeys
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import decode_command, encode_command
from veltrix.ports.access import ApiKey
from veltrix.ports.documents import Document, Selection
from veltrix.ports.journal import Cursor, JournalBatch, JournalRow, RowFilter
from veltrix.ports.ledger import Changes, EventRow, PoolRow
from veltrix.ports.log import Record
from veltrix.ports.members import Member, Session, SignIn
from veltrix.ports.notification.admin_actions import AdminAction
from veltrix.ports.notification.notices import EMAIL, FanOut, Notice, NoticeFilter, PlannedNotices, Result
from veltrix.ports.notification.settings import Endpoint, NoticeTemplate, SigningSecret, Suppression
from veltrix.ports.order_rows import EventChanges, Label, OrderRow, SearchText, StoredText
from veltrix.ports.sales import Sale
from veltrix.ports.settings import SettingsDocument

PARTITION = 1
EVENT = entity_id("evt_", 1, PARTITION, command_id(["event"]))
REGISTRATION = entity_id("reg_", 2, PARTITION, command_id(["registration"]))


@pytest.fixture
def fill():
    return Filler()


async def restarted(under_test):
    return await under_test.reopen() if under_test.entry.persistent else under_test.adapter


def rebuilt(kind, source, **others):
    """Build a type that no query returns whole from the fields of `source` with the same names.

    A new field fails here until the test says how it is read.
    """
    return kind(**{name: getattr(source, name) for name in defaults_of(kind) if name not in others}, **others)


def filled_changes(fill, offset, event, registration):
    return fill(
        Changes,
        partition=PARTITION,
        term=TERM,
        old_offset=offset,
        new_offset=offset + 1,
        next_seq=offset + 2,
        events=[fill(EventRow, event=event)],
        pools=[fill(PoolRow, event=EVENT, pool=event.spec.pools[0].key, taken=offset + 1)],
        registrations=[registration],
        decisions=[fill(Decision, partition=PARTITION, offset=offset, event=EVENT, own_seq=offset + 1)],
        facts=[fill(NumberedFact, partition=PARTITION, seq=offset + 1, offset=offset)],
    )


async def test_ledger_keeps_every_field(ledger, fill):
    await ledger.adapter.take_over(PARTITION, TERM, "me", LOG)
    first = fill(Event, id=EVENT)
    constants = {name: getattr(first, name) for name in ("id", "organizer", "hash_key", "created_ms")}
    second = fill(Event, **constants, spec=fill(EventSpec, pools=first.spec.pools), status=EventStatus.CLOSED)
    for offset, event in enumerate((first, second)):
        registration = fill(Registration, id=REGISTRATION, event=EVENT, arrival=2)
        changes = filled_changes(fill, offset, event, registration)
        await ledger.adapter.commit(changes)

        store = await restarted(ledger)
        loaded = await store.load(PARTITION, RequiredKeys(events={EVENT}, registrations={REGISTRATION}))
        state, head, pool = loaded.events[EVENT], await store.head(PARTITION), event.spec.pools[0].key
        assert state.event == (await store.event(EVENT)).event == event
        assert await store.registration(REGISTRATION) == registration
        history = await store.history(EVENT, changes.decisions[0].person, -1, 10)
        assert changes == rebuilt(
            Changes,
            head,
            old_offset=offset,
            new_offset=head.next_offset,
            events=[rebuilt(EventRow, state)],
            pools=[rebuilt(PoolRow, state.pools[pool], event=EVENT, pool=pool)],
            pools_removed=ANY,
            registrations=[loaded.registrations[REGISTRATION]],
            decisions=[decision for decision, _ in history],
            facts=await store.facts(PARTITION, offset, 10),
        )


async def test_log_keeps_every_field_of_every_command(log, fill):
    envelopes = [fill(Envelope, id=command_id([name]), body=fill(kind)) for name, kind in KINDS.items()]
    records = [fill(Record, value=encode_command(envelope)) for envelope in envelopes]
    for record in records:
        await log.adapter.append(PARTITION, record)
    store, stored = await restarted(log), []
    while len(stored) < len(records):
        stored += await store.read(PARTITION, len(stored), len(records), 1)
    assert [rebuilt(Record, record) for record in stored] == records
    assert [decode_command(record.value) for record in stored] == envelopes


async def test_documents_keep_every_field(documents, fill):
    first = fill(Document)
    await documents.adapter.add([first])
    store = await restarted(documents)
    assert await store.documents(Selection(first.organizer, first.kind), 10) == [first]
    constants = ("organizer", "kind", "id", "created_ms", "event", "about", "version")
    second = fill(Document, **{name: getattr(first, name) for name in constants})
    assert await store.change(second)
    stored = await store.document(first.organizer, first.kind, first.id)
    assert stored == replace(second, version=first.version + 1)


async def test_api_keys_keep_every_field_but_those_of_members(access, fill):
    key = fill(ApiKey)
    await access.adapter.add(key)
    assert await (await restarted(access)).find(key.id) == replace(key, events=frozenset(), sponsors=())


async def test_members_keep_every_field(members, fill):
    link, session = fill(SignIn, member="mem_1"), fill(Session, member="mem_1")
    for member in (fill(Member, id="mem_1"), fill(Member, id="mem_1")):
        await members.adapter.save(member)
        assert await (await restarted(members)).member(member.id) == member
    await members.adapter.add_sign_in(link)
    await members.adapter.add_session(session)
    store = await restarted(members)
    assert (await store.sign_in(link.token), await store.session(session.token)) == (link, session)


async def test_journal_keeps_every_field(journal_store, fill):
    rows = [
        fill(JournalRow, organizer="acme", partition=PARTITION, row=fill(kind)) for kind in (Charge, Entry)
    ]
    batch, cursor = fill(JournalBatch, rows=rows), fill(Cursor)
    assert await journal_store.adapter.append(PARTITION, Cursor(), cursor, batch)
    store = await restarted(journal_store)
    assert await store.cursors() == {PARTITION: cursor}
    assert batch == JournalBatch(
        await store.rows(RowFilter("acme"), None, 10), await store.states(PARTITION, batch.states)
    )


async def test_order_rows_keep_every_field(order_row_store, fill):
    """Some fields only select, count or sort rows, and are checked by that effect."""
    before = Cursor()
    for cursor in (fill(Cursor), fill(Cursor)):
        row = fill(OrderRow, registration=REGISTRATION, labels=~Label.OUTDATED, format=1)
        earlier = OrderRow("reg_z", row.seq - 1, row.arrival - 1, Label.ORDER, row.person, {})
        texts = {"reg_z": fill(StoredText, public=fill(SearchText, registration="reg_z"))}
        changes = fill(EventChanges, event=EVENT, organizer="acme", rows=[row, earlier], texts=texts)
        text = fill(StoredText, public=fill(SearchText, registration=REGISTRATION))
        assert await order_row_store.adapter.write(PARTITION, before, cursor, [changes])
        assert await order_row_store.adapter.add_texts(PARTITION, cursor, [text])
        before = cursor

        store = await restarted(order_row_store)
        stored_earlier, stored = await store.texts([EVENT], earlier.seq - 1, 10)
        movements, _ = await store.movements(EVENT, 10)
        assert (await store.cursors(), stored.text) == ({PARTITION: cursor}, text)
        assert list(await store.select(EVENT, Label.ORDER, 0, 10)) == [REGISTRATION, earlier.registration]
        assert await store.duplicates(EVENT) == 2
        for order, day in row.invoices:
            assert await store.events_invoicing("acme", [order]) == {EVENT}
            assert await store.events_invoiced_since("acme", day) == {EVENT}
        assert await store.rows_to_refill(EVENT, 10) == [row.seq]
        checked = dict.fromkeys(("arrival", "person", "invoices", "format"), ANY)
        (sales,) = await store.sales_by_sale_date("acme", row.sale.day, row.sale.day)
        checked["sale"] = Sale(row.sale.day, sales.referral, sales.figures)
        figures = await store.totals(EVENT)
        assert row == rebuilt(OrderRow, stored, figures=figures, movements=movements[::-1], **checked)
        assert changes == EventChanges(
            EVENT,
            "acme",
            *await store.event_seqs([EVENT]),
            (await store.event_terms("acme"))[EVENT],
            outdated=ANY,
            rows=ANY,
            erasure_seq=(await store.versions([EVENT]))[EVENT].erasure_seq,
            texts={"reg_z": stored_earlier.text},
            outline=(await store.outlines([EVENT]))[EVENT],
        )


async def test_notices_and_their_results_keep_every_field(deliveries, fill):
    notice, job = fill(Notice, channel=EMAIL), fill(FanOut)
    await deliveries.adapter.record(PARTITION, 0, 1, PlannedNotices([notice], [job]))
    store = await restarted(deliveries)
    (claimed,) = await store.claim(notice.created_ms, 10, 1_000)
    assert (claimed.notice, await store.jobs(10)) == (notice, [job])

    result = fill(Result, notice=notice.id, fence=claimed.fence)
    assert await store.finish([result]) == 1
    store = await restarted(deliveries)
    (delivery,) = await store.search(NoticeFilter(), None, 10)
    (attempt,) = await store.attempts(notice.id)
    (bounce,) = await store.bounces(notice.organizer, "", 10)
    assert delivery.notice == notice
    assert result == rebuilt(
        Result,
        attempt,
        notice=notice.id,
        fence=claimed.fence,
        status=delivery.status,
        at_ms=attempt.ended_ms,
        next_ms=delivery.due_ms,
        bounced=bounce.address,
    )


async def test_targets_and_their_usage_keep_every_field(deliveries, fill):
    for version in (0, 1):
        target, usage = fill(Target, name=EMAIL, version=version), fill(Usage)
        assert await deliveries.adapter.change_target(target)
        assert await deliveries.adapter.change_mail_usage(EMAIL, usage, version)
        store = await restarted(deliveries)
        assert await store.targets([EMAIL]) == [replace(target, version=version + 1)]
        assert await store.mail_usage(EMAIL) == (usage, version + 1)


async def test_notification_settings_keep_every_field(notification_settings, fill):
    await notification_settings.adapter.put_endpoint(Endpoint("ep_1", "acme", "url"))
    for endpoint in (fill(Endpoint, id="ep_1", organizer="acme"), fill(Endpoint)):
        await notification_settings.adapter.put_endpoint(endpoint)
        assert await (await restarted(notification_settings)).endpoint(endpoint.id) == endpoint
    secret, suppression = fill(SigningSecret, endpoint="ep_1"), fill(Suppression)
    template, action = fill(NoticeTemplate, version=1), fill(AdminAction, seq=1)
    store = notification_settings.adapter
    await store.add_secret(secret)
    await store.suppress([suppression])
    await store.save_template(template)
    await store.add_action(action)
    store = await restarted(notification_settings)
    assert await store.secrets(["ep_1"]) == [secret]
    assert await store.suppressions(suppression.organizer, None, 10) == [suppression]
    assert await store.templates() == [template]
    assert await store.actions(0, 10) == [action]


async def test_cluster_settings_keep_every_field(cluster_settings, fill):
    document = fill(SettingsDocument, version=1)
    await cluster_settings.adapter.set(document)
    assert await (await cluster_settings.open_second_instance()).get() == document
