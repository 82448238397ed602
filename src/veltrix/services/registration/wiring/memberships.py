"""Constructs the API operations on membership lists."""

from __future__ import annotations

from veltrix.features.memberships.editing import ListEditor
from veltrix.features.memberships.import_operations import MembershipImportOperations
from veltrix.features.memberships.list_operations import MembershipListOperations
from veltrix.features.memberships.membership_operations import MembershipOperations
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.foundation import Foundation


def membership_handlers(base: Foundation, features: Features) -> list[object]:
    editor = ListEditor(base.stores.memberships, base.stores.locks)
    return [
        MembershipListOperations(editor, base.submitter.gateway, base.ports.clock),
        MembershipOperations(editor, base.ports.clock),
        MembershipImportOperations(
            base.ports, base.settings, base.signer, editor, features.jobs.files, base.isolation
        ),
    ]
