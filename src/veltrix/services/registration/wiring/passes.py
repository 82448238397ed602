"""Builds the services for the holders of passes."""

from __future__ import annotations

from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.register import RegisterHandler
from veltrix.features.series.passes.gifts import Gifts
from veltrix.features.series.passes.operations import PassOperations
from veltrix.features.series.passes.visits import PassVisits
from veltrix.services.registration.wiring.foundation import Foundation


class PassParts:
    def __init__(self, base: Foundation, register: RegisterHandler, actions: RegistrationOperations) -> None:
        self.visits = PassVisits(
            base.ports,
            base.event_cache,
            base.submitter,
            base.system_commands,
            base.stores.visits,
            base.stores.series,
            register,
            base.stores.retries,
            base.stores.reactions,
        )
        self.operations = PassOperations(
            base.ports.vault,
            base.ports.clock,
            base.links,
            base.ports.queries,
            base.submitter,
            actions,
            self.visits,
            Gifts(base.ports.queries, base.ports.clock, base.system_commands),
        )
