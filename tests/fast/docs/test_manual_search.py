"""Tests the search of the built-in manual: synonyms, whole-word matching and the ranking of results."""

import pytest

from veltrix.formats.manual.search import search, words_of
from veltrix.formats.manual.synonyms import SYNONYMS

pytestmark = pytest.mark.extended


def paths_for(query):
    return [hit.path for hit in search(words_of(query))]


@pytest.mark.parametrize(
    ("query", "guide"),
    [
        ("voucher", "organizers/tickets.md#create-a-code"),
        ("Coupons", "organizers/tickets.md#create-a-code"),
        ("create promo codes", "organizers/tickets.md#create-a-code"),
        ("T-shirt", "organizers/tickets.md#offer-an-extra"),
        ("start waves", "organizers/slots.md"),
        ("reconcile", "organizers/payments.md#import-a-bank-statement"),
        ("lottery", "organizers/draw.md"),
        ("PayPal", "organizers/payments.md#connect-stripe-or-mollie"),
        ("SSO", "operators/server.md#set-up-single-sign-on"),
        ("upgrading", "operators/updating.md#update-"),
        ("waiting list", "organizers/tickets.md#keep-a-waitlist"),
        ("postpone", "organizers/reschedule.md"),
        ("smaller room", "organizers/reschedule.md#move-to-a-smaller-room"),
        ("reduce seats", "organizers/reschedule.md#move-to-a-smaller-room"),
        ("give ticket away", "organizers/people.md#transfer-a-ticket"),
        ("five-visit pass", "organizers/series.md#sell-a-pass"),
        ("how do I refund a ticket", "organizers/refunds.md"),
        ("we must postpone our event because of rain", "organizers/reschedule.md"),
        ("how to restore a backup quickly", "operators/backup.md"),
        ("idempotency", "api/basics.md#idempotency"),
    ],
)
def test_common_query_finds_its_guide_first(query, guide):
    assert paths_for(query)[0].startswith(guide)


def test_all_synonyms_of_a_group_find_the_same_sections():
    for group in SYNONYMS:
        expected, *others = map(paths_for, group.split(","))
        assert expected, group
        assert all(paths == expected for paths in others), group


@pytest.mark.parametrize("query", ["aitlist", "waitl", "", "_", "?!"])
def test_query_without_a_whole_word_finds_nothing(query):
    assert paths_for(query) == []


def test_guides_precede_reference_pages_and_internals():
    pages = [path.partition("#")[0] for path in paths_for("SFTP")]
    first_internal = next(index for index, page in enumerate(pages) if page.startswith("contributors/"))
    assert pages.index("operators/backup.md") < pages.index("operators/configuration.md") < first_internal


def test_excerpt_shows_the_synonym_that_matched():
    excerpts = {hit.path: hit.excerpt for hit in search(["sso"])}
    assert "single sign-on" in excerpts["organizers/team.md#sign-in-with-a-passkey"]
