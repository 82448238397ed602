"""Images of organizers: upload, and the address where pages and mails show them."""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncIterator
from typing import Final

import msgspec

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.observability.logging import get_logger
from veltrix.organizers.image_encoding import encode_logo, encode_picture
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.isolation import Isolation, Limit, Limits, Task, TaskFailed
from veltrix.ports.registration import Ports
from veltrix.ports.system import Entropy
from veltrix.records.brandings import BrandingStore, image_path
from veltrix.records.invoice_keys import invoice_key_records
from veltrix.records.store import Records
from veltrix.web.authorization import Who
from veltrix.web.operations import WEBSITE, Operation, Param, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body, invalid_query
from veltrix.web.requests import Answer, Call, json_answer, require_type

_log = get_logger("registration")
_TYPES: Final = ("image/png", "image/jpeg", "image/webp", "application/octet-stream")
_LIMITS: Final = Limits(
    limits.IMAGE_MEMORY_MAX_BYTES, limits.PICTURE_MAX_BYTES, limits.IMAGE_CPU_S, limits.IMAGE_TOTAL_S
)
_USES: Final[dict[str, Task]] = {"logo": encode_logo, "picture": encode_picture}
_USE: Final = Param(
    "use",
    "`logo` is small and sharp, `picture` is for the event's page.",
    {"type": "string", "enum": [*_USES], "default": "logo"},
)
_NAME: Final = re.compile(r"[0-9a-f]{24}-[1-9][0-9]{0,3}x[1-9][0-9]{0,3}\.(png|jpg)", re.ASCII)
_SERVED: Final = {"png": b"image/png", "jpg": b"image/jpeg"}


class ImageOut(msgspec.Struct):
    """An uploaded image, as it was encoded anew. `logo` or `picture` of a branding takes its `id`."""

    id: str
    url: str
    width: int
    height: int


def images_of(documents: Documents, signer: Signer, entropy: Entropy) -> Records[bytes]:
    """Where images are stored."""
    return Records(documents, signer, entropy, "image", bytes)


async def read_image(images: Records[bytes], path: str) -> bytes | None:
    """The image that browsers load from this path."""
    organizer, _, name = path.removeprefix("/images/").partition("/")
    found = await images.get(organizer, name) if _NAME.fullmatch(name) else None
    return None if found is None else found.value


class Images:
    """Handlers of images."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        brandings: BrandingStore,
        isolation: Isolation,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._brandings = brandings
        self._isolation = isolation
        self._records = images_of(ports.documents, signer, ports.entropy)
        self._invoice_keys = invoice_key_records(ports.documents, signer, ports.entropy)

    @Operation(
        "POST",
        "/v1/images",
        "uploadImage",
        "Upload a logo or a picture",
        WEBSITE,
        "PNG, JPEG or WebP. Large images become smaller, and all lose their metadata.",
        scope=Scope.WRITE,
        by_event=True,  # an event may have a logo of its own
        query=(_USE,),
        body=tuple(Shape(None, media_type, "The image") for media_type in _TYPES),
        answers={201: Shape(ImageOut, meaning="The image")},
    )
    async def upload(self, call: Call) -> Answer:
        """Store an image. The same one again is stored once."""
        use = call.query("use").get("use", "logo")
        if use not in _USES:
            raise invalid_query("use", "wrong_value", expected=", ".join(_USES))
        require_type(call.headers.get(b"content-type"), _TYPES)
        raw = await call.body(limits.IMAGE_MAX_BYTES)
        organizer = call.organizer_key.organizer
        kind, width, height, content = await self._encoded(raw, _USES[use])
        name = f"{hashlib.sha256(content).hexdigest()[:24]}-{width}x{height}.{kind}"
        await self._make_room(organizer, name)
        now_ms = self._ports.clock.now_ms()
        await self._records.add(self._records.new(organizer, name, content, now_ms))
        url = self._settings.current.base_url + image_path(organizer, name)
        return json_answer(ImageOut(name, url, width, height), 201, [(b"location", url.encode())])

    @Operation(
        "GET", "/images/{organizer}/{image}", "image", "An image", documented=False, open_to=Who.EVERYBODY
    )
    async def show(self, call: Call) -> Answer:
        """An image. Its address changes with its content, so browsers may keep it."""
        name = call.params["image"]
        found = None
        if _NAME.fullmatch(name):
            found = await self._records.get(call.params["organizer"], name)
        if found is None:
            raise Problem("not_found")
        headers = [
            (b"cache-control", b"public, max-age=31536000, immutable"),
            (b"x-content-type-options", b"nosniff"),
            (b"content-security-policy", b"default-src 'none'"),
            (b"cross-origin-resource-policy", b"cross-origin"),  # mail programs in browsers show it too
        ]
        return Answer(200, found.value, headers, _SERVED[name.rpartition(".")[2]], private=False)

    async def exists(self, organizer: str, name: str) -> bool:
        """Whether an organizer has this image."""
        return _NAME.fullmatch(name) is not None and await self._records.get(organizer, name) is not None

    async def content(self, path: str) -> bytes | None:
        """The image that browsers load from this path."""
        return await read_image(self._records, path)

    async def _encoded(self, raw: bytes, encode: Task) -> tuple[str, int, int, bytes]:
        """Format, width, height and content. Raises `Problem`."""

        async def content() -> AsyncIterator[bytes]:
            yield raw

        try:
            output = await self._isolation.run(encode, content(), _LIMITS)
        except TaskFailed as error:
            _log.warning("image_not_read", error=str(error), bytes=len(raw))
            code = "no_image" if error.limit is Limit.CRASHED else "large_image"
            raise invalid_body(FaultAt("", code, {"width": limits.LOGO_MAX_WIDTH})) from None
        with output:
            head = output.readline().decode("ascii").split()
            if len(head) == 1:
                raise invalid_body(FaultAt("", head[0], {"width": limits.LOGO_MAX_WIDTH}))
            kind, width, height = head
            return kind, int(width), int(height), output.read()

    async def _make_room(self, organizer: str, wanted: str) -> None:
        """Delete the oldest images that no branding uses, if there are too many. Mails may still show the
        others."""
        kept = await self._counted(organizer)
        if len(kept) < limits.LOGOS_PER_ORGANIZER_MAX:
            return
        used = await self._brandings.images(organizer)
        for each in reversed(kept):
            if each not in used and each != wanted:
                await self._records.remove(organizer, each)
                return

    async def _counted(self, organizer: str) -> list[str]:
        """The names of the images, the newest first, without the logos on invoices, which stay as long as
        these."""
        names, before = list[str](), None
        while page := await self._records.page(organizer, limits.LOGOS_PER_ORGANIZER_MAX, before=before):
            paths = {image_path(organizer, each.id): each.id for each in page}
            needed = {each.document.about for each in await self._invoice_keys.latest(organizer, list(paths))}
            names += [name for path, name in paths.items() if path not in needed]
            before = page[-1].document.created_ms, page[-1].id
        return names
