"""The names of Patroni's keys in etcd, and of those that early failover adds."""

from typing import Final

PREFIX: Final = "/service/veltrix/"
LEADER: Final = PREFIX + "leader"
SYNC: Final = PREFIX + "sync"
CONFIG: Final = PREFIX + "config"
FAILOVER: Final = PREFIX + "failover"
MEMBERS: Final = PREFIX + "members/"

# These share Patroni's prefix, so that a restore deletes them too.
RELEASE: Final = PREFIX + "early/release"
"""The last `Release`. While it exists, there is no other."""
PERMIT: Final = PREFIX + "early/permit"
"""The name of the node that passed the fence last."""
DEPOSED: Final = PREFIX + "early/deposed/"
"""A key for a released primary that has a successor. Its Patroni cannot take the leader key."""
HELD_BACK: Final = PREFIX + "early/held-back"
"""The name of a node that the fence has recently refused."""
WATCHERS: Final = PREFIX + "early/watchers/"
"""A key for each node whose fence has recently worked. Its value is the term whose primary it has lost."""
