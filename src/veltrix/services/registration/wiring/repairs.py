"""Builds the services that repair data which earlier releases stored incorrectly."""

from __future__ import annotations

from veltrix.features.invoices.postponement_repair import PostponementRepair
from veltrix.features.invoices.update_repairs import UpdateRepair
from veltrix.features.invoices.vat_repair import VatRepair
from veltrix.features.organizers.code_repairs import CodeRepairs
from veltrix.features.series.date_follower import DateFollower
from veltrix.features.tasks.unseen_consents import UnseenConsents
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.store import RecordStore
from veltrix.services.registration.wiring.foundation import Foundation


class RepairParts:
    def __init__(self, base: Foundation, jobs: JobRunner, follower: DateFollower) -> None:
        self.codes = CodeRepairs(
            base.stores.reactions, base.signer, base.event_cache, base.submitter, base.system_commands
        )
        self.vat = VatRepair(
            base.ports,
            base.signer,
            base.event_cache,
            base.system_commands,
            base.billing.reconciler,
            base.stores.retries,
            jobs.create_throttle,
        )
        self.postponements = PostponementRepair(
            base.ports,
            base.signer,
            base.event_cache,
            base.system_commands,
            base.stores.retries,
            jobs.create_throttle,
        )
        self.unseen_consents = UnseenConsents(
            base.ports, base.signer, base.stores.series, base.stores.retries, jobs.create_throttle
        )
        self.series = UpdateRepair(
            WorkKind.SERIES_REPAIR,
            RecordStore(base.ports.documents, base.signer, base.ports.entropy, "series_repair", int),
            follower.follow_history,
            base.ports,
            base.stores.retries,
            jobs.create_throttle,
        )
