"""Registrations that are paid by bank transfer."""

from tests.support.house import person

TERMS = {
    "payment": {
        "at_door": True,
        "transfer": {"account_holder": "Acme", "iban": "DE89 3704 0044 0532 0130 00", "days": 10},
    }
}


async def paid_by_transfer(house, event, name, seats=1):
    """A new registration that is held until it is paid."""
    made = (await house.register(event, person(name, seats, payment="transfer"))).json()["registration"]
    assert (made["status"], made["payment"]["due_minor"]) == ("held", 2500 * seats)
    return made
