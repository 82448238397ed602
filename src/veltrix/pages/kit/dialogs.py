"""The server's part of dialogs, which `kit.js` loads and submits with `fetch`."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from veltrix.foundation.web.requests import HttpResponse

DIALOG_HEADER: Final = b"veltrix-dialog"
"""The header that marks a request as sent by the dialog script."""


def expose_redirect(response: HttpResponse) -> HttpResponse:
    """Turn a redirect into a 204 with a Location header, so that the script can navigate there.

    `fetch` would follow it: the target would be loaded twice, lose its fragment, and fail on another site.
    """
    return replace(response, status=204, body=b"") if response.status in (302, 303) else response
