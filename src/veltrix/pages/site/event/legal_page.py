"""The public pages of the imprint, privacy policy and terms that an organizer typed in."""

from __future__ import annotations

from markupsafe import Markup

from veltrix.features.organizers.legal_text_store import LEGAL_TEXTS, LegalTextStore, legal_path
from veltrix.formats.formatting.markdown import markdown_to_html
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages


class LegalPages:
    def __init__(self, pages: Pages, texts: LegalTextStore) -> None:
        self._pages = pages
        self._texts = texts

    @html_page("GET", "/legal/{organizer}/{name}", "legalPage", Audience.EVERYBODY)
    async def page(self, request: HttpRequest) -> HttpResponse:
        """Show a legal text.

        Respond with 404 once an external link has replaced it, because it may be outdated.
        """
        organizer, name = request.params["organizer"], request.params["name"]
        if name not in LEGAL_TEXTS or not (organizer.isascii() and organizer.isprintable()):
            raise Problem("not_found")
        await self._pages.load_branding(request, organizer)
        links_to_this_page = getattr(request.page.branding, name) == legal_path(organizer, name)
        text = await self._texts.find(organizer, name) if links_to_this_page else ""
        if not text:
            raise Problem("not_found")
        html = markdown_to_html(text)
        # The text's headings come directly below the page's title, so raise them from level 3 to 2.
        for tag in (Markup("<h{}>"), Markup("</h{}>")):
            html = html.replace(tag.format(3), tag.format(2))
        return self._pages.page(request, "legal.html", name=name, text=html)
