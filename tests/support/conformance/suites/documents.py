"""Conformance tests for `Documents`, the store of organizers' encrypted records, such as notes and jobs.

A document is identified by (organizer, kind, id). `about` names its subject, and `due_ms` schedules
background work on it. A `due_ms` or `expires_ms` of 0 means never.
"""

import pytest

from veltrix.domain.values import replace
from veltrix.ports.documents import Document, Selection
from veltrix.ports.errors import Unavailable

FIRST_NOTE = Document(
    "acme", "note", "n1", b"\x00one", created_ms=10, event="evt_1", about="reg_1", due_ms=0, expires_ms=500
)
SECOND_NOTE = Document(
    "acme", "note", "n2", b"two", created_ms=20, event="evt_1", about="reg_2", due_ms=30, expires_ms=0
)
THIRD_NOTE = Document(
    "acme", "note", "n3", b"three", created_ms=20, event="evt_2", about="reg_1", due_ms=25, expires_ms=600
)
OTHER_ORGANIZERS_NOTE = Document(
    "other", "note", "n1", b"theirs", created_ms=15, event="evt_1", about="reg_1", due_ms=40, expires_ms=0
)
JOB = Document("acme", "job", "n1", b"job", created_ms=15, due_ms=5)


@pytest.fixture
async def filled_store(documents):
    """Return a store that contains the five sample documents."""
    assert (
        await documents.adapter.add([FIRST_NOTE, SECOND_NOTE, THIRD_NOTE, OTHER_ORGANIZERS_NOTE, JOB])
        == [True] * 5
    )
    return documents.adapter


async def test_duplicate_document_is_refused_and_the_rest_of_its_batch_is_stored(filled_store):
    new = replace(FIRST_NOTE, id="n9")
    assert await filled_store.add([replace(FIRST_NOTE, content=b"no"), new]) == [False, True]
    assert await filled_store.document("acme", "note", "n1") == FIRST_NOTE
    assert await filled_store.document("acme", "note", "n9") == new
    assert await filled_store.document("acme", "note", "n8") is None
    assert await filled_store.add([]) == []


async def test_document_update_needs_current_version_and_keeps_immutable_fields(filled_store):
    changed = replace(FIRST_NOTE, content=b"new", due_ms=7, expires_ms=8, created_ms=99, event="x", about="y")
    assert [await filled_store.change(changed) for _ in range(2)] == [True, False]
    expected = replace(FIRST_NOTE, content=b"new", due_ms=7, expires_ms=8, version=2)
    assert await filled_store.document("acme", "note", "n1") == expected
    assert not await filled_store.change(replace(FIRST_NOTE, id="n8"))


async def test_documents_are_listed_in_pages_newest_first(filled_store):

    async def ids(limit=9, **filters):
        stored = await filled_store.documents(Selection("acme", "note", **filters), limit)
        return [document.id for document in stored]

    assert await ids() == ["n3", "n2", "n1"]
    assert await ids(limit=1) == ["n3"]
    assert await ids(before=(20, "n3")) == ["n2", "n1"]
    assert await ids(event="evt_1") == ["n2", "n1"]
    assert await ids(about="reg_1") == ["n3", "n1"]
    assert await ids(event="evt_1", about="reg_1", before=(20, "")) == ["n1"]


async def test_latest_returns_the_newest_document_of_each_subject(filled_store):
    newer = replace(SECOND_NOTE, id="n4")
    await filled_store.add([newer])
    stored = await filled_store.latest("acme", "note", ["reg_1", "reg_2", "reg_2", "reg_3", ""])
    assert sorted(stored, key=lambda document: document.id) == [THIRD_NOTE, newer]
    assert (
        await filled_store.latest("acme", "job", ["reg_1"])
        == await filled_store.latest("acme", "note", [])
        == []
    )


async def test_due_documents_of_all_organizers_are_listed_earliest_first(filled_store):
    assert await filled_store.due("note", now_ms=40, limit=9) == [
        THIRD_NOTE,
        SECOND_NOTE,
        OTHER_ORGANIZERS_NOTE,
    ]
    assert await filled_store.due("note", now_ms=30, limit=1) == [THIRD_NOTE]
    assert await filled_store.change(replace(THIRD_NOTE, due_ms=0))
    assert await filled_store.due("note", now_ms=30, limit=9) == [SECOND_NOTE]


async def test_due_documents_of_omitted_organizers_do_not_count_against_the_limit(filled_store):
    assert await filled_store.due("note", now_ms=40, limit=1, without=["acme"]) == [OTHER_ORGANIZERS_NOTE]
    assert await filled_store.due("note", now_ms=40, limit=1, without=["acme", "other"]) == []


async def test_next_due_time_is_the_earliest_of_each_kind_that_has_one(filled_store):
    assert await filled_store.next_due(["note", "job", "draft"]) == {"note": 25, "job": 5}
    assert await filled_store.next_due(["note"]) == {"note": 25}
    assert await filled_store.change(replace(JOB, due_ms=0))
    assert await filled_store.next_due(["job"]) == await filled_store.next_due([]) == {}


async def test_an_organizer_is_known_until_the_last_document_is_removed(filled_store):
    assert [await filled_store.has_any(name) for name in ("other", "oth", "")] == [True, False, False]
    await filled_store.remove("other", "note", "n1")
    assert not await filled_store.has_any("other")


async def test_documents_are_deleted_by_id_subject_or_expiry(filled_store):
    assert [await filled_store.remove("acme", "job", "n1") for _ in range(2)] == [True, False]
    assert await filled_store.forget("acme", about="") == 0
    assert await filled_store.forget("acme", "reg_1") == 2
    assert await filled_store.document("other", "note", "n1") == OTHER_ORGANIZERS_NOTE
    await filled_store.add([FIRST_NOTE, THIRD_NOTE])
    assert await filled_store.expire(now_ms=499, limit=9) == 0
    assert await filled_store.expire(now_ms=600, limit=1) == 1
    assert await filled_store.expire(now_ms=600, limit=9) == 1
    assert await filled_store.document("acme", "note", "n2") == SECOND_NOTE


async def test_closed_document_store_raises_unavailable(documents):
    await documents.adapter.close()
    await documents.adapter.close()
    for call in (
        documents.adapter.document("a", "b", "c"),
        documents.adapter.add([FIRST_NOTE]),
        documents.adapter.expire(now_ms=1, limit=1),
    ):
        with pytest.raises(Unavailable):
            await call


async def test_an_archived_document_is_skipped_on_request_until_it_changes(filled_store):
    async def unarchived(organizer="acme", kind="note"):
        selection = Selection(organizer, kind, with_archived=False)
        return [document.id for document in await filled_store.documents(selection, limit=9)]

    assert await filled_store.change(SECOND_NOTE)
    await filled_store.archive("acme", "note", {"n1": 1, "n2": 1, "missing": 3})
    assert await unarchived() == ["n3", "n2"], "n2 has changed since it was read"
    assert await unarchived("other") == await unarchived(kind="job") == ["n1"]
    assert FIRST_NOTE in await filled_store.documents(Selection("acme", "note"), limit=9)
    assert await filled_store.change(FIRST_NOTE)
    assert await unarchived() == ["n3", "n2", "n1"]
