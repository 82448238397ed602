"""Finds the SQL files of a database: `platform` for the services, `vault` for the keys.

`schema/`, `functions/` and `concurrent/` define the current state; `migrations/` has the steps from older
versions to it.
"""

from __future__ import annotations

import hashlib
import re
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from importlib.resources.abc import Traversable
from typing import Final

from veltrix.ports.errors import Mismatch

# The oldest steps that can be migrated. No migration here leads to them.
_BASELINE_STEPS: Final = {"platform": "p0016", "vault": "v0001"}
# The schema has only had additions since these steps. A removal raises its database's entry.
_OLDEST_COMPATIBLE: Final = {"platform": "p0030", "vault": "v0001"}
_GRANT: Final = re.compile(r"^(?:GRANT|REVOKE)\b[^;]*;", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class SqlFile:
    """A file's name without ".sql", and its text."""

    name: str
    text: str

    @property
    def step(self) -> str:
        """The number of a migration, such as "p0017" of "p0017_drop_unused_functions"."""
        return self.name.partition("_")[0]

    @property
    def sha256(self) -> str:
        """The hash of the text, to see whether the file changed since it was applied."""
        return hashlib.sha256(self.text.encode()).hexdigest()


@dataclass(frozen=True, slots=True)
class SqlFiles:
    """All files of one database. Each group is in the order in which it is applied."""

    baseline_step: str
    """The step from which `migrations` start."""
    oldest_compatible: str
    """The oldest migration step whose release can still run on the current schema."""
    schema: tuple[SqlFile, ...]
    functions: tuple[SqlFile, ...]
    migrations: tuple[SqlFile, ...]
    concurrent: tuple[SqlFile, ...]
    """Repeatable statements that run outside a transaction. Empty lines separate them."""

    @property
    def newest(self) -> str:
        """The migration step of a database of this version."""
        return self.migrations[-1].step if self.migrations else self.baseline_step

    @property
    def privileges(self) -> tuple[SqlFile, ...]:
        """The GRANT and REVOKE statements of `schema/`. Files in `functions/` can be reapplied as a whole."""
        return tuple(SqlFile(file.name, "\n".join(_GRANT.findall(file.text))) for file in self.schema)

    def migrations_after(self, step: str) -> tuple[SqlFile, ...]:
        """Return the migrations after this step. Raises `Mismatch` for an unknown step."""
        steps = [self.baseline_step, *(file.step for file in self.migrations)]
        if step in steps:
            return self.migrations[steps.index(step) :]
        if step < self.baseline_step:
            raise Mismatch(
                f"the database is at step {step!r}, from before the first release; "
                "run `veltrix cluster prepare` of version 0.1.0 first, which brings it to "
                f"{self.baseline_step}"
            )
        raise Mismatch(
            f"the database is at step {step!r}, which this version of Veltrix does not know; "
            "start the version that migrated it, or a newer one"
        )


@cache
def sql_files(*, vault: bool) -> SqlFiles:
    """Return the SQL files of the vault's or the platform's database."""
    database = "vault" if vault else "platform"
    directory = _root() / database
    return SqlFiles(
        _BASELINE_STEPS[database],
        _OLDEST_COMPATIBLE[database],
        *(_read(directory / kind) for kind in ("schema", "functions", "migrations", "concurrent")),
    )


@cache
def versions_file() -> SqlFile:
    """Return the SQL file that creates the migration bookkeeping tables, which both databases have."""
    return SqlFile("versions", (_root() / "versions.sql").read_text("utf-8"))


def _root() -> Traversable:
    return files("veltrix.adapters.postgres") / "sql"


def _read(directory: Traversable) -> tuple[SqlFile, ...]:
    if not directory.is_dir():  # the vault has no migrations
        return ()
    sorted_files = sorted((file for file in directory.iterdir() if file.name.endswith(".sql")), key=_name)
    return tuple(SqlFile(file.name.removesuffix(".sql"), file.read_text("utf-8")) for file in sorted_files)


def _name(file: Traversable) -> str:
    return file.name
