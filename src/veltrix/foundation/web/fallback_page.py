"""The static waiting page that a starting process, an overloaded process and the load balancer send.

The request has had no effect, so the page repeats it: a GET through the header `Refresh`, and a submitted
form through a script. The script may run only for forms from our own site, because a reload would make
another site's form look like one of ours.
"""

from __future__ import annotations

from base64 import b64encode
from functools import cache
from hashlib import sha256
from html import escape
from typing import Final

from veltrix.formats.texts import DEFAULT, LANGUAGES, texts
from veltrix.foundation.web.outage_retries import WAITING_HEADER
from veltrix.foundation.web.requests import HttpResponse

# Some browsers ask before they repeat a form, so the script reloads only once the service is back.
_SCRIPT: Final = (
    "const look = async () => {"
    ' const response = await fetch(location.href, { method: "OPTIONS" }).catch(() => null);'
    " if (response && response.status < 500) location.reload(); else setTimeout(look, 1000); "
    "}; look();"
)
_STYLE: Final = "color-scheme: light dark; font: 1rem/1.5 system-ui; text-align: center; padding: 10vh 1rem"
POLICY: Final = "default-src 'none'; style-src 'unsafe-inline'"
_SCRIPT_HASH: Final = b64encode(sha256(_SCRIPT.encode()).digest()).decode()
FORM_POLICY: Final = f"{POLICY}; connect-src 'self'; script-src 'sha256-{_SCRIPT_HASH}'"


@cache
def html() -> str:
    """Return the page in all languages, as one line without single quotes for HAProxy's configuration."""
    title = escape(texts(DEFAULT, "pages")["busy_title"])
    lines = "".join(
        f'<p lang="{language}" dir="auto">{escape(texts(language, "pages")["busy_reloads"])}</p>'
        for language in LANGUAGES
    )
    return (
        f'<!DOCTYPE html><html lang="{DEFAULT}" style="{_STYLE}"><meta charset="utf-8">'
        f'<meta name="viewport" content="width=device-width"><title>{title}</title>'
        f"<main><h1>{title}</h1>{lines}</main><script>{_SCRIPT}</script></html>"
    )


def response(pause_s: int, *, repeats_form: bool = False) -> HttpResponse:
    """Return the page. It repeats a form as soon as the service is back, or else reloads after the pause."""
    policy = FORM_POLICY if repeats_form else POLICY
    headers = [
        (b"retry-after", b"%d" % pause_s),
        WAITING_HEADER,
        (b"content-security-policy", policy.encode()),
    ]
    if not repeats_form:
        headers.append((b"refresh", b"%d" % pause_s))
    return HttpResponse(503, html().encode(), headers, b"text/html")
