"""All ports in memory: the reference for the other adapters, used by the simulator and in tests.

Data lives as long as the objects. A method never yields to other tasks while it works, so its effect is
atomic. Immutable domain values are shared, not copied.
"""

from veltrix.adapters.memory.access import MemoryAccess
from veltrix.adapters.memory.beacon import MemoryBeacon
from veltrix.adapters.memory.coordinator import MemoryCluster, MemoryCoordinator
from veltrix.adapters.memory.documents import MemoryDocuments
from veltrix.adapters.memory.feed import MemoryFeed, MemoryReplies
from veltrix.adapters.memory.isolation import MemoryIsolation
from veltrix.adapters.memory.journal import MemoryJournal
from veltrix.adapters.memory.ledger import MemoryLedger
from veltrix.adapters.memory.log import MemoryLog
from veltrix.adapters.memory.mailbox import MemoryMailbox
from veltrix.adapters.memory.members import MemoryMembers
from veltrix.adapters.memory.notices import MemoryNotices
from veltrix.adapters.memory.notification_settings import MemoryNotificationSettings
from veltrix.adapters.memory.order_rows import MemoryOrderRows
from veltrix.adapters.memory.settings import MemoryClusterSettings, MemorySettingsStore
from veltrix.adapters.memory.vault import MemoryVault

__all__ = [
    "MemoryAccess",
    "MemoryBeacon",
    "MemoryCluster",
    "MemoryClusterSettings",
    "MemoryCoordinator",
    "MemoryDocuments",
    "MemoryFeed",
    "MemoryIsolation",
    "MemoryJournal",
    "MemoryLedger",
    "MemoryLog",
    "MemoryMailbox",
    "MemoryMembers",
    "MemoryNotices",
    "MemoryNotificationSettings",
    "MemoryOrderRows",
    "MemoryReplies",
    "MemorySettingsStore",
    "MemoryVault",
]
