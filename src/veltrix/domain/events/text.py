"""A text that an organizer writes in one or more languages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from veltrix.domain.languages import best_tag


@dataclass(frozen=True, slots=True)
class Text:
    """A text in several languages: `values` by BCP 47 tag; `default` is the fallback."""

    default: str
    values: Mapping[str, str]

    def best(self, *languages: str) -> str:
        """Return the best translation for `languages`, given in order of preference, or else the default."""
        tag = best_tag(languages, self.values)
        return self.values[self.default if tag is None else tag]

    def only(self, languages: Sequence[str]) -> Text:
        """Return a copy that contains only the best translation for `languages`."""
        tag = best_tag(languages, self.values) or self.default
        return Text(tag, {tag: self.values[tag]})
