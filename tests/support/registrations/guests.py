"""Creates orders whose guests have no encrypted data of their own."""

from veltrix.features.registrations.register import RegisterHandler


def keep_guests_in_contact_data(monkeypatch):
    """Encrypt the guests of new orders together with their contact, as orders up to rules 3 have them."""

    async def split_off_nobody(*_):
        return None

    monkeypatch.setattr(RegisterHandler, "_split_off_guests", split_off_nobody)
