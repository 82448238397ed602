"""Serves the downloads of `veltrix cluster deploy` to machines that reach only the test host.

Kafka's archive is built from the jars of `make engines`. Grafana's repository has a stand-in.
Debian's packages are fetched from the test host's package source.
"""

import ssl
import subprocess
import sys
import tarfile
import urllib.error
import urllib.request
from contextlib import contextmanager
from email.utils import formatdate
from functools import partial
from hashlib import sha256
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from tests.support.paths import ROOT

MIRROR_URL = "https://mirror.example.org:8443"
GRAFANA_CALLS = "/var/lib/veltrix-grafana/calls"
GRAFANA = "#!/usr/bin/python3\n" + (ROOT / "tests/support/cluster/grafana_stand_in.py").read_text()


def _run(*command):
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


class Mirror:
    def __init__(self, directory):
        self.files = directory / "files"
        self.kafka_downloads = 0
        self.broken_downloads = 0
        """How many of the first downloads of Kafka break off."""
        self._directory = directory
        self.files.mkdir(parents=True)
        self._gpg("--passphrase=", "--quick-generate-key", "Test mirror", "ed25519", "sign")
        self._gpg("--armor", "--output", self.files / "KEYS", "--export")

    def _gpg(self, *arguments):
        try:
            return _run("gpg", "--homedir", self._directory, "--batch", "--yes", *arguments)
        finally:
            _run("gpgconf", "--homedir", self._directory, "--kill", "all")

    def settings(self):
        """Return the lines of deployment.toml that choose this mirror."""
        fingerprint = self._gpg("--with-colons", "--fingerprint").partition("fpr")[2].strip(":")[:40]
        return f"""
            python_index_url = "{MIRROR_URL}/simple"
            kafka_url = "{MIRROR_URL}/kafka"
            kafka_keys_url = "{MIRROR_URL}/KEYS"
            grafana_url = "{MIRROR_URL}/grafana"
            grafana_fingerprint = "{fingerprint}"
        """

    def publish_python_packages(self, python_version, checkout=ROOT):
        for lock in ("image", "patroni"):
            _run(
                *(sys.executable, "-m", "pip", "download", "--no-deps", f"--python-version={python_version}"),
                *(f"--requirement={checkout}/requirements-{lock}.lock", f"--dest={self.files}/python"),
            )

    def publish_kafka(self, jars):
        release = next(jars.glob("kafka_*.jar")).stem
        file = self.files / "kafka" / release.rpartition("-")[2] / f"{release}.tgz"
        file.parent.mkdir(parents=True)
        with tarfile.open(file, "w:gz", compresslevel=0) as archive:
            archive.add(jars, f"{release}/libs")
        self._gpg("--armor", "--detach-sign", file)

    def publish_grafana(self, version):
        control = f"Package: grafana\nVersion: {version}\nArchitecture: all\nDescription: A stand-in\n"
        source, repository = self._directory / "grafana", self.files / "grafana"
        _write(source / "DEBIAN/control", control).parent.chmod(0o755)
        _write(source / "usr/share/grafana/bin/grafana", GRAFANA).chmod(0o755)
        _write(repository / "gpg.key", (self.files / "KEYS").read_text())
        _run("chmod", "-R", "a+rX", source)
        _run("dpkg-deb", "--build", source, package := repository / "grafana.deb")
        checksum, size = _checksum_and_size(package)
        index = f"main/binary-{_run('dpkg', '--print-architecture').strip()}/Packages"
        entry = f"{control}Filename: grafana.deb\nSize: {size}\nSHA256: {checksum}\n"
        checksum, size = _checksum_and_size(_write(repository / "dists/stable" / index, entry))
        release = f"Suite: stable\nDate: {formatdate(usegmt=True)}\nSHA256:\n {checksum} {size} {index}\n"
        file = _write(repository / "dists/stable/Release", release)
        self._gpg("--output", file.with_name("InRelease"), "--clearsign", file)

    @contextmanager
    def serving(self, address, tls, debian_url):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(tls.identity)
        with ThreadingHTTPServer((address, 8443), partial(_Handler, directory=self.files)) as server:
            server.socket = context.wrap_socket(server.socket, server_side=True)
            server.mirror, server.debian_url = self, debian_url
            Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield
            finally:
                server.shutdown()


class _Handler(SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.path.startswith("/debian/"):
            self._send_debian_file()
            return
        if self.path.startswith("/simple/"):  # each project's page lists all files, from which pip chooses
            self.path = f"/python/{self.path.rpartition('/')[2]}"
        super().do_GET()

    def copyfile(self, source, outputfile):
        mirror, is_kafka = self.server.mirror, self.path.endswith(".tgz")
        mirror.kafka_downloads += is_kafka
        if is_kafka and mirror.kafka_downloads <= mirror.broken_downloads:
            outputfile.write(source.read(100))
            self.close_connection = True
        else:
            super().copyfile(source, outputfile)

    def _send_debian_file(self):
        try:
            with urllib.request.urlopen(self.server.debian_url + self.path.removeprefix("/debian")) as source:
                content = source.read()
        except urllib.error.HTTPError as error:
            self.send_error(error.code)
            return
        self.send_response(200)
        self.send_header("Content-Length", len(content))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


def _write(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    return file


def _checksum_and_size(file):
    return sha256(file.read_bytes()).hexdigest(), file.stat().st_size
