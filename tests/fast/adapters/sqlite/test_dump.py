"""`veltrix move` reads a data directory that the current release may never have opened."""

import sqlite3
from contextlib import closing

from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sqlite.dump import Dump
from veltrix.adapters.sqlite.tables import MembersFile
from veltrix.ports.members import Session


async def test_sessions_are_read_with_and_without_the_column_of_sponsors(tmp_path):
    members = SqlMembers(await MembersFile.open(tmp_path / "members.db"))
    await members.add_session(Session("s", "mem_1", 1, 2, "Firefox", ("mem_2",)))
    await members.close()
    assert [*Dump(tmp_path).rows("registration.sessions")] == [[("s", "mem_1", 1, 2, "Firefox", "mem_2")]]
    with closing(sqlite3.connect(tmp_path / "members.db")) as connection:
        connection.execute("ALTER TABLE sessions DROP COLUMN sponsors")
    assert [*Dump(tmp_path).rows("registration.sessions")] == [[("s", "mem_1", 1, 2, "Firefox", "")]]
