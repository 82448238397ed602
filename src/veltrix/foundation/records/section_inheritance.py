"""Combines a series' sections of cards with those that were changed for one of its occurrences."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from veltrix.domain import limits
from veltrix.ports.presentation import Section


class SectionEdits(msgspec.Struct, frozen=True, omit_defaults=True):
    """How an occurrence's sections differed from those of its series when they were saved."""

    keys: tuple[str, ...] = ()
    """The keys of the sections that were added, changed or removed."""
    is_reordered: bool = False

    @classmethod
    def between(cls, inherited: Sequence[Section], own: Sequence[Section]) -> SectionEdits:
        inherited_by_key, own_by_key = _by_key(inherited), _by_key(own)
        keys = (
            key for key in inherited_by_key | own_by_key if inherited_by_key.get(key) != own_by_key.get(key)
        )
        inherited_order = [key for key in inherited_by_key if key in own_by_key]
        own_order = [key for key in own_by_key if key in inherited_by_key]
        return cls(tuple(keys), is_reordered=own_order != inherited_order)

    def applied(self, inherited: Sequence[Section], own: Sequence[Section]) -> tuple[Section, ...]:
        """Return the edited sections of `own`, and as many others of `inherited` as the limit allows."""
        edited = [section for section in own if section.key in self.keys]
        unedited = [section for section in inherited if section.key not in self.keys]
        shown = _by_key([*edited, *unedited][: limits.CARD_SECTIONS_MAX])
        order = _merged_order(own, inherited) if self.is_reordered else _merged_order(inherited, own)
        return tuple(shown[key] for key in order if key in shown)


def _by_key(sections: Sequence[Section]) -> dict[str, Section]:
    return {section.key: section for section in sections}


def _merged_order(leading: Sequence[Section], others: Sequence[Section]) -> list[str]:
    """Return the keys of `leading`, with each further key of `others` after its predecessor there."""
    order = [section.key for section in leading]
    position = 0
    for section in others:
        if section.key not in order:
            order.insert(position, section.key)
        position = order.index(section.key) + 1
    return order
