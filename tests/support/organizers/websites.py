"""Serves a minimal stand-in for an organizer's own website, for tests of embedding."""

from tests.support.serving import served_app


def serve_website(script: str):
    """Serve a page that embeds `script` on a separate port."""
    page = f"<!doctype html><html lang=de><title>Club</title><body><p>Welcome</p>{script}"

    async def app(_scope, _receive, send):
        await send(
            {"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/html")]}
        )
        await send({"type": "http.response.body", "body": page.encode()})

    return served_app(app)
