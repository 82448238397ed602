"""Images to upload."""

from __future__ import annotations

from io import BytesIO

from PIL import Image, PngImagePlugin


def image(form: str, size=(1200, 300), mode="RGB", **options) -> bytes:
    """An image file with a name of its author in it."""
    written = BytesIO()
    if form == "PNG":
        options["pnginfo"] = PngImagePlugin.PngInfo()
        options["pnginfo"].add_text("Author", "Ada Lovelace")
    else:
        options["exif"] = Image.Exif()
        options["exif"][0x013B] = "Ada Lovelace"
    Image.new(mode, size, "teal").save(written, form, **options)
    assert b"Ada Lovelace" in written.getvalue()
    return written.getvalue()
