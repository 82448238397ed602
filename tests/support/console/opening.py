"""A sample paid event, and the seller's legal details that an organizer enters before opening its sales."""

from tests.support.platform import EVENT

PAID = EVENT | {
    "slug": "gala",
    "categories": [{"key": "std", "title": "Regular", "price": {"amount_minor": 5000}}, {"key": "free"}],
    "payment": {"at_door": True},
}
SELLER = {
    "name": "Acme e.V.",
    "address": "Quay Street 12, 20457 Hamburg",
    "imprint": "https://www.example.org/imprint",
    "privacy": "https://www.example.org/privacy",
    "terms": "https://www.example.org/terms",
}
