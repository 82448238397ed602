"""Constructs the API operations on membership lists."""

from __future__ import annotations

from veltrix.features.memberships.days import ListDays
from veltrix.features.memberships.editing import ListEditor
from veltrix.features.memberships.import_operations import MembershipImportOperations
from veltrix.features.memberships.list_operations import MembershipListOperations
from veltrix.features.memberships.membership_operations import MembershipOperations
from veltrix.features.memberships.usage import ListUsage
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.foundation import Foundation


def membership_handlers(base: Foundation, features: Features) -> list[object]:
    days = ListDays(base.ports.queries, base.ports.clock)
    editor = ListEditor(base.stores.memberships, base.stores.locks, days)
    usage = ListUsage(base.ports.queries, base.stores.series)
    return [
        MembershipListOperations(editor, usage, base.ports.clock),
        MembershipOperations(editor, base.ports.clock),
        MembershipImportOperations(
            base.ports,
            base.settings,
            base.signer,
            editor,
            features.jobs.files,
            base.isolation,
            base.code_pages,
        ),
    ]
