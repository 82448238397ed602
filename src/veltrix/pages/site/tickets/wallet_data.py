"""Handles data export and erasure requests for the phones on which a person has installed wallet passes.

The `DataSubject` is that person, and `subject.events` has their registrations, grouped by event. The
export gets one `KeptWalletDevice` row for each wallet pass on each phone.
"""

from __future__ import annotations

from veltrix.features.privacy.data_subject import DataSubject, SubjectEventData
from veltrix.features.privacy.export_schemas import KeptWalletDevice, PersonExport
from veltrix.features.privacy.stores import PersonalDataStore
from veltrix.pages.site.tickets.wallet_updates import WalletPassSerial, WalletUpdates


class WalletData(PersonalDataStore):
    kinds = ("wallet-pass", "wallet-phone")

    def __init__(self, wallets: WalletUpdates) -> None:
        self._wallets = wallets

    async def export(self, subject: DataSubject, export: PersonExport) -> None:
        for event_data in subject.events:
            export.wallet_devices += await self._devices(event_data)

    async def erase(self, subject: DataSubject) -> None:
        """Remove the person's phones from their own and their guests' wallet passes."""
        for event_data in subject.events:
            devices = {phone.device for phone in await self._devices(event_data)}
            for registration in (*event_data.registrations, *event_data.guest_registrations):
                await self._wallets.forget_phones(registration.id, devices)

    async def _devices(self, event_data: SubjectEventData) -> list[KeptWalletDevice]:
        serials = _wallet_pass_serials(event_data)
        devices = []
        for registration in sorted({serial.registration for serial in serials}):
            phones_by_serial = await self._wallets.phones_of(registration)
            for serial, phones in phones_by_serial.items():
                if serial in serials:
                    devices += [
                        KeptWalletDevice(serial.registration, serial.ticket_number, device, push_token)
                        for device, push_token in phones.items()
                    ]
        return devices


def _wallet_pass_serials(event_data: SubjectEventData) -> set[WalletPassSerial]:
    """Return the wallet pass serials of the tickets that the person holds or held.

    A ticket with its own encrypted personal data belongs to that guest, not to the order's contact.
    """
    # Earlier versions of the registrations count too, because serials change with the holder.
    versions = event_data.registration_snapshots()
    as_contact = {
        WalletPassSerial(version.id, ticket.number, ticket.holder)
        for version in versions
        for ticket in version.tickets(with_ended=True)
        if ticket.payload is None
    }
    return as_contact | {
        WalletPassSerial(registration.id, ticket.number, ticket.holder)
        for registration in (*versions, *event_data.guest_registrations)
        for ticket in registration.guests(with_ended=True)
        if ticket.person == event_data.person
    }
