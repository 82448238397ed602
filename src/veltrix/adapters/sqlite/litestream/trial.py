"""Runs trial restores, because successful uploads do not prove that the replica is usable."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.faults import check_file
from veltrix.adapters.sqlite.litestream.program import Litestream
from veltrix.domain import limits
from veltrix.ports.errors import Mismatch, Unavailable

_FOLDER: Final = "trial-restore"


def run_trial_restore(litestream: Litestream, transactions: Mapping[str, int]) -> str:
    """Restore and check each database in turn. Return the first error message, or "" on success.

    `transactions` maps each file name to its last uploaded transaction, and another thread keeps updating it.
    Each file gets two attempts, because a concurrent compaction can remove uploads.
    """
    for name in list(transactions):
        error = _restore_error(litestream, name, transactions[name])
        if error:
            error = _restore_error(litestream, name, transactions[name])
        if error:
            return f"{name}: {error}"
    return ""


def remove_trial_copy(directory: Path) -> None:
    shutil.rmtree(directory / _FOLDER, ignore_errors=True)


def _restore_error(litestream: Litestream, name: str, transaction: int) -> str:
    """Restore one database into a temporary folder and check it.

    Return an error message, or "" on success.
    """
    directory = litestream.files[name].path.parent
    copy = directory / _FOLDER / name
    try:
        copy.parent.mkdir(0o700)
        litestream.restore(name, copy, transaction, limits.REPLICA_UPLOAD_S)
        check_file(copy)
    except Mismatch:
        return "its copy is damaged"
    except (Unavailable, OSError) as error:
        return str(error)
    finally:
        remove_trial_copy(directory)
    return ""
