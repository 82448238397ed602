"""Storage adapters that use SQLite files, for one process on one machine, without a database server.

Each store is a file with one writing connection. Statements run on the event loop, while COMMITs and
checkpoints run in a thread (see `writer.py`). Each class's `open()` creates the file and tables if needed.
Classes are imported lazily, so that a CLI command loads only the stores that it uses.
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
