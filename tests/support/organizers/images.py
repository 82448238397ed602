"""Generates image files for upload tests."""

from __future__ import annotations

from io import BytesIO

from PIL import Image, PngImagePlugin


def image(image_format: str, size=(1200, 300), mode="RGB", **options) -> bytes:
    """Return an image whose metadata contains an author's name."""
    buffer = BytesIO()
    if image_format == "PNG":
        options["pnginfo"] = PngImagePlugin.PngInfo()
        options["pnginfo"].add_text("Author", "Ada Lovelace")
    else:
        options["exif"] = Image.Exif()
        # 0x013B is the EXIF tag "Artist".
        options["exif"][0x013B] = "Ada Lovelace"
    Image.new(mode, size, "teal").save(buffer, image_format, **options)
    assert b"Ada Lovelace" in buffer.getvalue()
    return buffer.getvalue()
