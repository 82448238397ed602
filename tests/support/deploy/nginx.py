"""Runs nginx with the configuration in deploy/proxies."""

from pathlib import Path

from tests.support.engines import free_port
from tests.support.paths import DEPLOY
from tests.support.programs import program


def nginx(
    directory: Path, port: int, backend: str, certificate: tuple[Path, Path] | None = None, path: str = ""
) -> list[str]:
    """Write the example configuration and return the nginx command. TLS is on only with a certificate."""
    text = (DEPLOY / "proxies" / "nginx.conf").read_text()
    text = replace_all(
        text, {
            "127.0.0.1:8080": backend, "listen 80;": f"listen 127.0.0.1:{free_port()};",
            "listen 443 ssl http2;": f"listen 127.0.0.1:{port}{' ssl http2' if certificate else ''};",
            "server_name tickets.example.org;": "server_name 127.0.0.1;",
            "location / {": f"location {path}/ {{", "/var/cache/nginx-veltrix": directory / "cache",
            "ssl_certificate /etc/ssl/veltrix/fullchain.pem;":
                f"ssl_certificate {certificate[0]};" if certificate else "",
            "ssl_certificate_key /etc/ssl/veltrix/privkey.pem;":
                f"ssl_certificate_key {certificate[1]};" if certificate else "",
        }
    )  # fmt: skip
    (directory / "veltrix.conf").write_text(text)
    temp_paths = "".join(
        f"{kind}_temp_path {directory}/{kind};"
        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    main = directory / "nginx.conf"
    main.write_text(
        f"daemon off; master_process off; pid {directory}/pid; error_log stderr; events {{}}\n"
        f"http {{ access_log off; {temp_paths} include {directory}/veltrix.conf; }}\n"
    )
    return [program("nginx"), "-c", str(main), "-e", "stderr"]


def replace_all(text, changes):
    """Apply the replacements to `text`, asserting that each one matches."""
    for old, new in changes.items():
        assert old in text, f"the example has no {old!r}"
        text = text.replace(old, str(new))
    return text
