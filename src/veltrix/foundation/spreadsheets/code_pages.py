"""Says which code pages an organizer's file may have, if it is not Unicode.

A list of names is too short to tell similar code pages apart: the same byte is ø in Denmark and ř in Czechia.
So the candidates include only one for the Latin script, which is that of the organization's country.
"""

from __future__ import annotations

from typing import Final

from babel.core import get_global

from veltrix.foundation.spreadsheets.file_overview import CodePage
from veltrix.foundation.web.operations import QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.foundation.web.signatures import Query
from veltrix.ports.branding import Brandings
from veltrix.ports.organizer_zone import organizer_time_zone
from veltrix.ports.queries import Queries

ENCODING: Final = QueryParam(
    "encoding",
    "The encoding of a text file that is not Unicode. Default: a guess that fits your region.",
    {"type": "string", "enum": list(CodePage)},
)
_OTHER_SCRIPTS: Final = (CodePage.CYRILLIC, CodePage.ARABIC, CodePage.JAPANESE)
WESTERN_CODE_PAGES: Final = (CodePage.WESTERN, *_OTHER_SCRIPTS)
_LANGUAGES_BY_CODE_PAGES: Final[dict[tuple[CodePage, ...], tuple[str, ...]]] = {
    (CodePage.CENTRAL_EUROPEAN, *_OTHER_SCRIPTS): ("bs", "cs", "hr", "hu", "pl", "ro", "sk", "sl", "sq"),
    (CodePage.CENTRAL_EUROPEAN, CodePage.CYRILLIC): ("sr",),
    (CodePage.TURKISH, *_OTHER_SCRIPTS): ("az", "tr"),
    (CodePage.BALTIC, *_OTHER_SCRIPTS): ("et", "lt", "lv"),
    (CodePage.CYRILLIC,): ("be", "bg", "kk", "mk", "ru", "uk"),
    (CodePage.GREEK,): ("el",),
    (CodePage.HEBREW,): ("he",),
    (CodePage.ARABIC,): ("ar", "fa", "ur"),
    (CodePage.THAI,): ("th",),
    (CodePage.JAPANESE,): ("ja",),
    (CodePage.KOREAN,): ("ko",),
    (CodePage.SIMPLIFIED_CHINESE, CodePage.TRADITIONAL_CHINESE): ("zh",),
}


class CodePages:
    def __init__(self, brandings: Brandings, queries: Queries) -> None:
        self._brandings = brandings
        self._queries = queries

    async def likely(self, organizer: str, chosen: CodePage | None) -> tuple[CodePage, ...]:
        """Return the code page that the organizer has chosen, or else those that fit the organization.

        The organization's region decides, or else its languages beside English, or else its time zone.
        """
        if chosen:
            return (chosen,)
        branding = await self._brandings.find(organizer)
        if branding.region:
            return _code_pages_in(branding.region)
        offered = {_code_pages_of(language) for language in branding.languages if language != "en"}
        if len(offered) == 1 and offered != {WESTERN_CODE_PAGES}:
            return offered.pop()
        zone = await organizer_time_zone(self._queries, organizer)
        canonical_zone = get_global("zone_aliases").get(zone, zone)
        return _code_pages_in(get_global("zone_territories").get(canonical_zone, ""))


def chosen_code_page(query: Query) -> CodePage | None:
    """Read the parameter `encoding`. Raises `Problem`."""
    if ENCODING.name not in query:
        return None
    code_page = CodePage.named(query[ENCODING.name])
    if code_page is None:
        raise invalid_query(ENCODING.name, "wrong_value", expected=", ".join(CodePage))
    return code_page


def _code_pages_in(country: str) -> tuple[CodePage, ...]:
    """Return the code pages of the country's main language."""
    locale = str(get_global("likely_subtags").get(f"und_{country}", ""))
    return _code_pages_of(locale.partition("_")[0])


def _code_pages_of(language: str) -> tuple[CodePage, ...]:
    fitting = (pages for pages, languages in _LANGUAGES_BY_CODE_PAGES.items() if language in languages)
    return next(fitting, WESTERN_CODE_PAGES)
