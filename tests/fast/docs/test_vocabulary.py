"""Every word of the code's closed lists has a meaning in the code, and the glossary defines a term once."""

from __future__ import annotations

import pytest

from tests.support.docs import pages
from tests.support.docs.meanings import meanings_of
from veltrix.domain.commands import KINDS
from veltrix.domain.event import EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import RegistrationStatus
from veltrix.encoding.change_webhooks import ChangeKind
from veltrix.ports.notification.notices import NoticeStatus


@pytest.mark.parametrize(
    "words", [EventStatus, RegistrationStatus, NoticeStatus, Outcome, FactKind, ChangeKind]
)
def test_every_word_has_a_meaning(words):
    """Each member has a docstring, from which the manual and the AsyncAPI document take its meaning."""
    meanings = meanings_of(words)
    assert list(meanings) == list(words)
    assert all(len(meaning.split()) >= 2 for meaning in meanings.values())


def test_every_command_has_a_meaning():
    """A dataclass without a docstring gets its signature as one."""
    unexplained = [
        kind for kind, body in KINDS.items() if (body.__doc__ or "").startswith(f"{body.__name__}(")
    ]
    assert unexplained == []


def test_no_word_is_explained_twice():
    """A word of the first column stands in one row of the glossary."""
    text = pages.read(pages.DOCS / "contributors/glossary.md")
    words = [word.strip() for row in pages.rows(text) for word in row[0].split(",")]
    assert len(words) == len(set(words))
    assert all(len(row) == 3 and row[1][-1] in ".…" for row in pages.rows(text))
