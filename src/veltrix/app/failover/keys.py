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
"""The last `Release`. While this key exists, the leader key is not released again."""
PERMIT: Final = PREFIX + "early/permit"
"""The name of the node that passed the fence last."""
DEPOSED: Final = PREFIX + "early/deposed/"
"""The prefix of a key for a released primary that has a successor. That node cannot take the leader key."""
HELD_BACK: Final = PREFIX + "early/held-back"
"""The name of a node that the fence has recently refused."""
WATCHERS: Final = PREFIX + "early/watchers/"
"""The prefix of a key for each node whose fence has recently worked.

The value is the node's vote: the term in which it has lost contact with the primary, or else empty.
"""
