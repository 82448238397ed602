"""A sample event with form questions and a dinner add-on, for testing reports."""

from tests.support.platform import order_body

FORM = {
    "questions": [
        {
            "key": "diet",
            "label": {"default": "en", "values": {"en": "Diet", "de": "Essen"}},
            "kind": "choice",
            "scope": "seat",
            "choices": {
                "all": "Everything",
                "vegan": {"default": "en", "values": {"en": "Vegan", "de": "Vegan!"}},
            },
        },
        {"key": "allergies", "label": "Allergies", "scope": "seat"},
        {"key": "beds", "label": "Beds", "kind": "number"},
        {"key": "car", "label": "By car?", "kind": "boolean"},
    ]
}
EVENT = {
    "pools": [{"key": "main", "capacity": 3}, {"key": "ship", "capacity": 1}],
    "categories": [
        {
            "key": "std",
            "title": "Standard",
            "pools": ["main"],
            "price": {"amount_minor": 11900, "currency": "EUR"},
            "tax_percent": 19,
        },
        {
            "key": "dinner",
            "title": "Dinner",
            "pools": ["ship"],
            "addon_to": ["std"],
            "price": {"amount_minor": 4500, "currency": "EUR"},
        },
    ],
    "waitlist": {"size": 5},
    "payment": {"at_door": True},
    "form": FORM,
}


def order_with_diet(name, diet, *, dinner=False, allergies=None, **answers):
    """Build the request body for one ticket with dietary answers."""
    ticket_answers = {"diet": diet} | ({"allergies": allergies} if allergies else {})
    ticket = {"category": "std", "answers": ticket_answers} | ({"addons": ["dinner"]} if dinner else {})
    return order_body(name) | {"seats": [ticket], "answers": answers}
