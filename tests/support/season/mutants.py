"""Deliberate bugs, each of which leaves one kind of work owed. They need no fault and no particular seed."""

from functools import partial
from typing import NamedTuple

from tests.support.season.law import Work
from tests.support.season.programme import Entry, classes, concert, course, festival
from tests.support.simulator.mutants.planting import Patch

CONCERT = Entry("venue", concert, 0, 12)
COURSE = Entry("school", course, 0, 12)
CLASSES = Entry("school", classes, 0, 7)
FESTIVAL = Entry("festival", partial(festival, seats=3), 0, 12)


class SeasonMutant(NamedTuple):
    name: str
    work: Work
    sale: Entry
    patch: Patch


MUTANTS = (
    SeasonMutant(
        "a refund waits for the next poll",
        Work.REFUND,
        COURSE,
        Patch(
            "veltrix.features.payments.online.reactions",
            "in sorted(payment_ids):",
            "in ():",
        ),
    ),
    SeasonMutant(
        "a failed refund is no task",
        Work.REFUND,
        CONCERT,
        Patch(
            "veltrix.features.tasks.organization_tasks",
            'deadlines[TaskKind.FAILED_REFUNDS, event_id][f"{payment.id}/{problem}"] = 0',
            "continue",
        ),
    ),
    SeasonMutant(
        "a visit returns six minutes late",
        Work.VISIT,
        CLASSES,
        Patch(
            "veltrix.features.series.passes.visits",
            "self._clock.now_ms(), _if_watched)",
            "self._clock.now_ms() + 360_000, _if_watched)",
        ),
    ),
    SeasonMutant(
        "a booking's invoice is not corrected",
        Work.INVOICE,
        CLASSES,
        Patch("veltrix.features.invoices.reconciler", "await self.review(registration, order)", "pass"),
    ),
    SeasonMutant(
        "an ignored offer never passes to the next person",
        Work.OFFER,
        FESTIVAL,
        Patch(
            "veltrix.services.processing.ticker",
            "else due_items\n",
            "else [due for due in due_items if not due.hold_number]\n",
        ),
    ),
    SeasonMutant(
        "a wallet pass waits for its daily check",
        Work.WALLET,
        CONCERT,
        Patch(
            "veltrix.pages.site.tickets.wallet_updates",
            "await self.passes.make_due(record, self._ports.clock.now_ms())",
            "pass",
        ),
    ),
    SeasonMutant(
        "an erasure destroys no key",
        Work.ERASURE,
        CONCERT,
        Patch("veltrix.services.processing.relay", "await self.vault.destroy(keys)", "pass"),
    ),
    SeasonMutant(
        "nobody is reminded",
        Work.MAIL,
        COURSE,
        Patch(
            "veltrix.services.processing.ticker",
            "else due_items\n",
            "else [due for due in due_items if not due.remind]\n",
        ),
    ),
)
