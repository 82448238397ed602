"""Stores in SQLite files, for one process on one machine, without a database server.

Each store is a file with one writing connection. Its statements run on the event loop, its COMMITs and
checkpoints in a thread (`writer`). `open` of each class creates what is missing. A class is imported when it
is used first: a command that lists API keys needs nothing of the ledger.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from veltrix.adapters.sqlite.coordinator import SqliteCoordinator
    from veltrix.adapters.sqlite.ledger import SqliteLedger
    from veltrix.adapters.sqlite.lock import DataDirectoryLock, published_urls
    from veltrix.adapters.sqlite.log import SqliteLog
    from veltrix.adapters.sqlite.notices import SqliteNotices
    from veltrix.adapters.sqlite.tables import (
        AccessFile,
        DocumentsFile,
        JournalFile,
        MembersFile,
        OutreachFile,
    )
    from veltrix.adapters.sqlite.vault import SqliteVault
else:
    _MODULES: Final = {
        "AccessFile": "tables",
        "DataDirectoryLock": "lock",
        "DocumentsFile": "tables",
        "JournalFile": "tables",
        "MembersFile": "tables",
        "OutreachFile": "tables",
        "SqliteCoordinator": "coordinator",
        "SqliteLedger": "ledger",
        "SqliteLog": "log",
        "SqliteNotices": "notices",
        "SqliteVault": "vault",
        "published_urls": "lock",
    }

    def __getattr__(name: str) -> Any:
        """Import an exported name on first use."""
        if name not in _MODULES:
            raise AttributeError(name)
        value = getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
        globals()[name] = value
        return value


__all__ = [
    "AccessFile",
    "DataDirectoryLock",
    "DocumentsFile",
    "JournalFile",
    "MembersFile",
    "OutreachFile",
    "SqliteCoordinator",
    "SqliteLedger",
    "SqliteLog",
    "SqliteNotices",
    "SqliteVault",
    "published_urls",
]
