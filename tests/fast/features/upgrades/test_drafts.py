"""Tests the conversion of saved forms for a new event."""

from veltrix.features.upgrades.drafts import convert_draft


def test_a_converted_draft_does_not_change_again():
    saved = {"day": "2031-06-10", "starts": "20:00", "t0.price": "5", "time": "14:00", "until": "19:00"}
    converted = convert_draft(saved | {"seats": "4"})
    assert converted == {
        "begins": "2031-06-10T20:00",
        "ends": "",
        "price": "5",
        "at_door": "1",
        "times": "14:00-19:00",
        "seats": "4",
        "capacity": "4",
    }
    edited = converted | {"times": "15:00-19:00", "capacity": "2"}
    assert convert_draft(edited) == edited
