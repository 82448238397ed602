"""Restores the replica on trial, because successful uploads do not prove that it is usable."""

from __future__ import annotations

import shutil
from collections.abc import Mapping

from veltrix.adapters.sqlite.faults import check_file
from veltrix.adapters.sqlite.litestream.manifest import LOG
from veltrix.adapters.sqlite.litestream.program import Litestream
from veltrix.domain import limits
from veltrix.ports.errors import Mismatch, Unavailable


class TrialRestore:
    """`transactions` follows the uploads. Needs disk space for one file at a time."""

    def __init__(self, litestream: Litestream, transactions: Mapping[str, int]) -> None:
        self._litestream = litestream
        self._transactions = transactions
        self._directory = litestream.files[LOG].path.with_name("trial-restore")

    def run(self) -> str:
        """Returns the first error. A file gets two attempts, because compactions remove uploads meanwhile."""
        for name in list(self._transactions):
            if self._attempt(name) and (error := self._attempt(name)):
                return f"{name}: {error}"
        return ""

    def clean_up(self) -> None:
        shutil.rmtree(self._directory, ignore_errors=True)

    def _attempt(self, name: str) -> str:
        copy = self._directory / name
        try:
            self._directory.mkdir(0o700)
            self._litestream.restore(name, copy, self._transactions[name], limits.REPLICA_UPLOAD_S)
            check_file(copy)
        except Mismatch:
            return "its copy is damaged"
        except (Unavailable, OSError) as error:
            return str(error)
        finally:
            self.clean_up()
        return ""
