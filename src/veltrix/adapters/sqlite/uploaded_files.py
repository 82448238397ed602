"""Stores uploads as plain files beside `documents.db`, so that backups and the replica copy each only once.

An upload is split into encrypted parts (`foundation/records/answer_files.py`). Each part has a row without
content in the table `documents`, whose column `about` identifies the upload. The content of all parts is in
one immutable file, which is written before the rows and deleted after them.
"""

from __future__ import annotations

import sqlite3
from contextlib import closing, suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

import msgspec

from veltrix.adapters.sqlite.database import connect_existing, query_file
from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.adapters.sqlite.tables import DocumentsFile
from veltrix.ports.documents import FILE_PART
from veltrix.ports.errors import Unavailable

FILES: Final = "files"
_UPLOADS: Final = f"SELECT DISTINCT organizer, about FROM documents WHERE kind = '{FILE_PART}'"


def stored_names(directory: Path) -> set[str]:
    """Return the names of the uploaded files that are on disk."""
    return {path.name for path in (directory / FILES).glob("[!.]*")}


def needed_names(directory: Path) -> set[str]:
    """Return the names of the files that the directory's `documents.db` refers to."""
    return {
        _file_name(*row)
        for row in query_file(directory / "documents.db", DocumentsFile.kind, "documents", _UPLOADS)
    }


def read_parts(directory: Path, organizer: str, upload_id: str) -> dict[str, bytes]:
    """Return an upload's parts by document id, or an empty dict if its file is missing or damaged."""
    try:
        content = (directory / FILES / _file_name(organizer, upload_id)).read_bytes()
        return msgspec.msgpack.decode(content, type=dict[str, bytes])
    except (FileNotFoundError, msgspec.DecodeError):
        return {}


def migrate_uploads_to_files(directory: Path) -> None:
    """Move the uploads that are stored in the table into files.

    After an error, the remaining uploads stay readable in the table.
    """
    where = f"WHERE organizer = ? AND kind = '{FILE_PART}' AND about = ? AND about <> ''"
    with (
        suppress(sqlite3.Error, Unavailable),
        closing(connect_existing(directory / "documents.db")) as database,
    ):
        database.execute("PRAGMA wal_autocheckpoint = 1000")
        uploads = database.execute(f"{_UPLOADS} AND length(content) > 0").fetchall()
        for upload in uploads:
            organizer, upload_id = upload
            parts = dict(database.execute(f"SELECT id, content FROM documents {where}", upload))
            write_parts(directory, organizer, upload_id, parts)
            database.execute(f"UPDATE documents SET content = x'' {where}", upload)
        if uploads:
            database.execute("VACUUM")


def write_parts(directory: Path, organizer: str, upload_id: str, parts: dict[str, bytes]) -> None:
    try:
        (directory / FILES).mkdir(0o700, exist_ok=True)
        write_durably(directory / FILES / _file_name(organizer, upload_id), msgspec.msgpack.encode(parts))
    except OSError as error:
        raise Unavailable(f"{directory / FILES} cannot be written: {error.strerror}") from error


def delete_parts(directory: Path, organizer: str, upload_id: str) -> None:
    (directory / FILES / _file_name(organizer, upload_id)).unlink(missing_ok=True)


def _file_name(organizer: str, upload_id: str) -> str:
    return sha256(f"{organizer}/{upload_id}".encode()).hexdigest()[:32]
