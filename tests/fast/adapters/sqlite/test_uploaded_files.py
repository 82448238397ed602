"""Tests the migration of uploads from rows of `documents.db`, where earlier releases stored their content,
to files next to the database.
"""

import os

from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sqlite import DocumentsFile
from veltrix.adapters.sqlite.dump import Dump
from veltrix.adapters.sqlite.uploaded_files import migrate_uploads_to_files, stored_names
from veltrix.app.sqlite_documents import SqliteDocuments
from veltrix.ports.documents import FILE_PART, Document, Selection


async def test_legacy_upload_is_migrated_to_a_file_and_deleted_with_its_rows(tmp_path):
    """The upload is readable before and after the migration, and a database dump includes its content.

    The upload "form" has two parts and belongs to the organizer "acme". `forget` returns the number of
    deleted rows.
    """
    # In descending order of id, as the store lists them.
    parts = [
        Document("acme", FILE_PART, part_id, content=os.urandom(200_000), created_ms=1, about="form")
        for part_id in ("form.1", "form.0")
    ]
    legacy_store = SqlDocuments(await DocumentsFile.open(tmp_path / "documents.db"))
    await legacy_store.add(parts)
    await legacy_store.close()
    # Each pass ends with a migration. The second migration must be harmless.
    for is_migrated in (False, True):
        documents = await SqliteDocuments.open(tmp_path)
        assert await documents.documents(Selection("acme", FILE_PART, about="form"), limit=9) == parts
        await documents.close()
        assert ((tmp_path / "documents.db").stat().st_size < 200_000) == is_migrated
        migrate_uploads_to_files(tmp_path)
    (rows,) = Dump(tmp_path).rows("registration.documents")
    dumped_contents = [content for *_, content in rows]  # in ascending order of id
    assert dumped_contents == [part.content for part in reversed(parts)]

    documents = await SqliteDocuments.open(tmp_path)
    assert await documents.forget("other", "form") == 0
    assert len(stored_names(tmp_path)) == 1
    assert await documents.forget("acme", "form") == 2
    assert len(stored_names(tmp_path)) == 0
    await documents.close()
