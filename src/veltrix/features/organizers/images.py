"""Uploads, stores and serves organizers' logos and pictures.

An upload is untrusted, so it is re-encoded in an isolated process with memory and time limits. The result is
stored as `<content hash>-<width>x<height>.png` (or `.jpg`), so that browsers can cache it forever. The
organizer then puts that name into their branding, the look of their pages and mails.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import AsyncIterator
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.organizers.image_encoding import encode_logo, encode_picture
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.brandings import BrandingStore, image_path
from veltrix.foundation.records.invoice_keys import invoice_key_records
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import WEBSITE, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import (
    Created,
    HttpRequest,
    HttpResponse,
    created_response,
    media_type,
    require_media_type,
)
from veltrix.foundation.web.signatures import Query
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.isolation import Isolation, Limit, Limits, Task, TaskFailed
from veltrix.ports.system import Clock, Entropy

_log = get_logger("registration")
_ACCEPTED_TYPES: Final = (
    *(f"image/{name}" for name in ("png", "jpeg", "webp", "heic", "heif", "avif", "tiff", "gif", "bmp")),
    "application/octet-stream",
)
_VECTOR_TYPES: Final = ("image/svg+xml", "application/pdf", "application/postscript")
_LIMITS: Final = Limits(
    limits.IMAGE_MEMORY_MAX_BYTES,
    limits.PICTURE_MAX_BYTES,
    limits.IMAGE_CPU_S,
    limits.IMAGE_TOTAL_S,
    confined_to=(encode_logo.__module__, "pi_heif.heif", "PIL.AvifImagePlugin", "PIL.WebPImagePlugin"),
)
_ENCODERS: Final[dict[str, Task]] = {"logo": encode_logo, "picture": encode_picture}
_WIDTHS: Final = {"logo": limits.LOGO_MAX_WIDTH, "picture": limits.PICTURE_MAX_PIXELS}
_USE: Final = QueryParam(
    "use",
    "`logo` is small and sharp, also for cards; `picture` is for the event's page.",
    {"type": "string", "enum": [*_ENCODERS], "default": "logo"},
)
_NAME: Final = re.compile(r"[0-9a-f]{24}-[1-9][0-9]{0,3}x[1-9][0-9]{0,3}\.(png|jpg)", re.ASCII)
_CONTENT_TYPES: Final = {"png": b"image/png", "jpg": b"image/jpeg"}


class ImageOut(msgspec.Struct):
    """An uploaded image, after re-encoding. A branding or a card takes its `id`."""

    id: str
    url: str
    width: int
    height: int


def image_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[bytes]:
    return RecordStore(documents, signer, entropy, "image", bytes)


async def read_image(images: RecordStore[bytes], path: str) -> bytes | None:
    """Load an image by its URL path; None if it does not exist."""
    organizer, _, name = path.removeprefix("/images/").partition("/")
    record = await images.get(organizer, name) if _NAME.fullmatch(name) else None
    return None if record is None else record.value


class ImageOperations:
    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        settings: LiveSettings,
        signer: Signer,
        brandings: BrandingStore,
        presentations: PresentationStore,
        isolation: Isolation,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._brandings = brandings
        self._presentations = presentations
        self._isolation = isolation
        self._decoding_lock = asyncio.Lock()  # two large images at once would not fit into a small server
        self._records = image_records(documents, signer, entropy)
        self._invoice_keys = invoice_key_records(documents, signer, entropy)

    @Operation(
        "POST",
        "/v1/images",
        "uploadImage",
        "Upload a logo or a picture",
        WEBSITE,
        "JPEG, PNG, HEIC, AVIF, WebP, TIFF, GIF or BMP. It is scaled down, converted to sRGB and loses its "
        "metadata. It can have 64 MiB and 210 megapixels (WebP and AVIF: 65). An image that nothing uses is "
        "kept for at least a day.",
        scope=Scope.WRITE,
        upload_max_bytes=limits.IMAGE_MAX_BYTES,
        replay="upload",
        filters_by_event=True,  # an event may have a logo of its own
        query=(_USE,),
        body=tuple(BodySchema(None, image_type, "The image") for image_type in _ACCEPTED_TYPES),
        returns="The image",
    )
    async def upload(self, request: HttpRequest, organizer: str, query: Query) -> Created[ImageOut]:
        """Store an image. Uploading the same image again stores no copy."""
        use = query.get("use", "logo")
        if use not in _ENCODERS:
            raise invalid_query("use", "wrong_value", expected=", ".join(_ENCODERS))
        content_type = request.headers.get(b"content-type")
        if media_type(content_type or b"") in _VECTOR_TYPES:
            fault = FieldFault("", "vector_image", {"width": _WIDTHS[use]})
            raise Problem(
                "unsupported_media_type", errors=[fault], params={"types": ", ".join(_ACCEPTED_TYPES)}
            )
        require_media_type(content_type, _ACCEPTED_TYPES)
        raw = await request.file(limits.IMAGE_MAX_BYTES)
        extension, width, height, content = await self._encode(raw, use)
        name = f"{hashlib.sha256(content).hexdigest()[:24]}-{width}x{height}.{extension}"
        now_ms = self._clock.now_ms()
        await self._make_room(organizer, name, now_ms)
        await self._records.add(self._records.new(organizer, name, content, now_ms))
        url = self._settings.current.base_url + image_path(organizer, name)
        return created_response(ImageOut(name, url, width, height), url)

    @Operation(
        "GET",
        "/images/{organizer}/{image}",
        "image",
        "An image",
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def serve(self, request: HttpRequest) -> HttpResponse:
        """Serve an image. Its URL changes with its content, so browsers may cache it."""
        name = request.params["image"]
        record = None
        if _NAME.fullmatch(name):
            record = await self._records.get(request.params["organizer"], name)
        if record is None:
            raise Problem("not_found")
        headers = [
            (b"cache-control", b"public, max-age=31536000, immutable"),
            (b"x-content-type-options", b"nosniff"),
            (b"content-security-policy", b"default-src 'none'"),
            (b"cross-origin-resource-policy", b"cross-origin"),  # mail programs in browsers show it too
        ]
        return HttpResponse(
            200, record.value, headers, _CONTENT_TYPES[name.rpartition(".")[2]], private=False
        )

    async def exists(self, organizer: str, name: str) -> bool:
        return _NAME.fullmatch(name) is not None and await self._records.get(organizer, name) is not None

    async def content(self, path: str) -> bytes | None:
        """Load an image by its URL path; None if it does not exist."""
        return await read_image(self._records, path)

    async def _encode(self, raw: bytes, use: str) -> tuple[str, int, int, bytes]:
        """Re-encode an upload. Returns format, width, height and content. Raises `Problem`."""

        async def content() -> AsyncIterator[bytes]:
            yield raw

        try:
            async with self._decoding_lock:
                output = await self._isolation.run(_ENCODERS[use], content(), _LIMITS)
        except TaskFailed as error:
            _log.warning("image_not_read", error=str(error), bytes=len(raw))
            code = "no_image" if error.limit is Limit.CRASHED else "costly_image"
            raise invalid_body(FieldFault("", code, {"width": _WIDTHS[use]})) from None
        with output:
            header_fields = output.readline().decode("ascii").split()
            # The first line is "format width height", or an error code with an optional limit.
            if len(header_fields) < 3:
                params = {"width": _WIDTHS[use], "most": "".join(header_fields[1:])}
                raise invalid_body(FieldFault("", header_fields[0], params))
            extension, width, height = header_fields
            return extension, int(width), int(height), output.read()

    async def _make_room(self, organizer: str, new_name: str, now_ms: int) -> None:
        """Delete the oldest unused images beyond the quota. Others stay, because sent mails may show them.

        A fresh upload is never deleted. Raises `Problem` if too many of them are still unused.
        """
        uploaded_ms = await self._upload_times(organizer)
        if len(uploaded_ms) < limits.LOGOS_PER_ORGANIZER_MAX and new_name not in uploaded_ms:
            return
        # The pictures on speaker and sponsor cards do not count towards the quota.
        counted = uploaded_ms.keys() - await self._presentations.images(organizer)
        unused = sorted(counted - await self._brandings.images(organizer), key=uploaded_ms.__getitem__)
        if new_name in unused:
            # The caller stores the image again, which makes it fresh.
            await self._records.remove(organizer, new_name)
            unused.remove(new_name)
        stale = [name for name in unused if uploaded_ms[name] + limits.IMAGE_FRESH_MS <= now_ms]
        if len(unused) - len(stale) >= limits.FRESH_IMAGES_MAX:
            wait_ms = uploaded_ms[unused[len(stale)]] + limits.IMAGE_FRESH_MS - now_ms
            raise Problem("too_many_requests").retry_after(wait_ms // 1000 + 1)
        excess = len(counted | {new_name}) - limits.LOGOS_PER_ORGANIZER_MAX
        for name in stale[: max(0, excess)]:
            await self._records.remove(organizer, name)

    async def _upload_times(self, organizer: str) -> dict[str, int]:
        """Return when each of the organizer's images was uploaded, by name.

        Logos on invoices are left out: they are kept as long as the invoices. The record of an invoice's
        encryption key has the logo's path in its indexed field `about`, which is how such logos are found.
        """
        uploaded_ms = dict[str, int]()
        async for page in self._records.pages(organizer, size=limits.LOGOS_PER_ORGANIZER_MAX):
            by_path = {image_path(organizer, record.id): record.document for record in page}
            for invoice_key in await self._invoice_keys.latest(organizer, list(by_path)):
                del by_path[invoice_key.document.about]
            uploaded_ms |= {image.id: image.created_ms for image in by_path.values()}
        return uploaded_ms
