"""Background work that restores the fields which release 1.1.0 dropped from the records of series.

A process of that release rewrote a record without the fields that it did not know. The fields follow from
facts, so the repair passes all facts to the series' reaction again.
"""

from __future__ import annotations

from collections.abc import Callable

from veltrix.domain.credentials import Signer
from veltrix.features.series.date_follower import DateFollower
from veltrix.features.upgrades.runner import UpdateRepair
from veltrix.features.upgrades.versions import KEEPS_SERIES_FIELDS
from veltrix.foundation.jobs.due_work import Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.paging import fact_pages
from veltrix.ports.registration import Ports


class SeriesRepair:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        follower: DateFollower,
        retries: Retries,
        create_throttle: Callable[[], Throttle],
    ) -> None:
        self._queries = ports.queries
        self._reaction = follower.reaction
        requests = RecordStore(ports.documents, signer, ports.entropy, "series_repair", int)
        self.runner = UpdateRepair(
            WorkKind.SERIES_REPAIR,
            requests,
            self._repair,
            ports,
            retries,
            create_throttle,
            KEEPS_SERIES_FIELDS,
        )

    async def _repair(self, pause: Throttle) -> None:
        for head in await self._queries.heads():
            async for page in fact_pages(self._queries, head.partition):
                await self._reaction.react_or_postpone(page)
                await pause()
