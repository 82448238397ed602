"""Builds the services that repair data which earlier releases stored incorrectly."""

from __future__ import annotations

from veltrix.features.series.date_follower import DateFollower
from veltrix.features.upgrades.code_repairs import CodeRepairs
from veltrix.features.upgrades.postponement_repair import PostponementRepair
from veltrix.features.upgrades.series_repair import SeriesRepair
from veltrix.features.upgrades.unseen_consents import UnseenConsents
from veltrix.features.upgrades.vat_repair import VatRepair
from veltrix.foundation.jobs.runner import JobRunner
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
        self.series = SeriesRepair(
            base.ports, base.signer, follower, base.stores.retries, jobs.create_throttle
        )
        self.runners = (
            self.vat.runner,
            self.postponements.runner,
            self.series.runner,
            self.unseen_consents.runner,
        )
