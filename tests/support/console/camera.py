"""Writes videos for Chromium's fake camera, for tests of the ticket scanner."""

from __future__ import annotations

from PIL import Image

from tests.support.console.photos import SIZE


def camera_options(video):
    """Return the options with which Chromium's camera shows a video, without asking for permission."""
    return (
        "--use-fake-ui-for-media-stream",
        "--use-fake-device-for-media-stream",
        f"--use-file-for-fake-video-capture={video}",
    )


def write_video(path, pictures, frames):
    """Write a YUV4MPEG2 video that shows each picture for `frames` frames."""
    width, height = SIZE
    with path.open("wb") as file:
        file.write(f"YUV4MPEG2 W{width} H{height} F10:1 Ip A1:1 C420jpeg\n".encode())
        for picture in pictures:
            # Centre the picture on a grey background.
            frame = Image.new("L", SIZE, 90)
            frame.paste(picture.resize((300, 300)), (170, 90))
            # The two chroma planes follow the brightness plane. 128 means no colour.
            file.write((b"FRAME\n" + frame.tobytes() + bytes([128]) * (width * height // 2)) * frames)
