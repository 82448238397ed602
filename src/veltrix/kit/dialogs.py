"""The server's part of dialogs, which `kit.js` loads and submits with `fetch`."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from veltrix.web.requests import HttpResponse

DIALOG_HEADER: Final = b"veltrix-dialog"
"""The request header by which the script makes itself known."""


def expose_redirect(response: HttpResponse) -> HttpResponse:
    """A redirect as 204 with its Location header, so that the script can send the browser there.

    `fetch` would follow it: the target would be loaded twice, lose its fragment, and fail on another site.
    """
    return replace(response, status=204, body=b"") if response.status in (302, 303) else response
