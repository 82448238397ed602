"""Installs Debian's Java, and fetches Java libraries with Maven."""

import os
import re
import ssl
import warnings
from functools import cache
from pathlib import Path
from threading import Lock

from scripts.engines import debian
from scripts.engines.commands import Failed, once, run
from scripts.engines.directory import BIN, DOWNLOADS, emptied, on_system

JAVA_MIN = 17
SHORT_RUN = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
"""Options that save CPU time in a program that ends soon."""
_COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
_fetching = Lock()


@cache
def system_java() -> Path | None:
    """Return the system's Java if it is recent enough, and can run a source file."""
    program = on_system("java")
    try:
        compiler = program and re.search(r"jdk\.compiler@(\d+)", run(program, "--list-modules"))
    except Failed:
        return None
    return program if compiler and int(compiler[1]) >= JAVA_MIN else None


def java() -> Path | None:
    """Return the Java that the cluster and the tests use."""
    return BIN / "java" if (BIN / "java").exists() else system_java()


def fetch_java(folder: Path) -> None:
    """Unpack Debian's default Java."""
    runtime = debian.dependencies("default-jre-headless", r"openjdk-\d+-jre-headless")[0]
    debian.unpack(folder, *debian.with_libraries(runtime))
    debian.publish_unpacked(folder, "lib/jvm/java-*-openjdk-*/bin/java")
    run(BIN / "java", "-Xshare:dump")  # as the package's own script does: Java starts faster with it


def fetch_jars(folder: Path, pom: Path) -> None:
    """Copy the libraries that a Maven project depends on into a folder."""
    with _fetching:  # Maven does not lock its repository
        command, variables = _maven()
        run(
            *(*command, "--batch-mode", "--quiet", f"--file={pom}", f"-Dmaven.repo.local={DOWNLOADS}/m2"),
            *(_COPY, f"-DoutputDirectory={folder}", "-DincludeScope=runtime"),
            cwd=DOWNLOADS,
            **variables,
        )


@once
def _maven() -> tuple[list[str | Path], dict[str, str]]:
    """Return the command and the environment variables of the system's Maven, or else of Debian's."""
    DOWNLOADS.mkdir(exist_ok=True)
    if system_java() and (mvn := on_system("mvn")):
        return [mvn], {"MAVEN_OPTS": " ".join([*SHORT_RUN, os.environ.get("MAVEN_OPTS", "")])}
    folder = emptied(DOWNLOADS / "maven")
    debian.unpack(folder, "maven", *debian.dependencies("maven", r"lib\S+-java", recurse=True))
    home = folder / "usr/share/maven"
    return [
        *(java(), *SHORT_RUN, *_trust_options(), *os.environ.get("MAVEN_OPTS", "").split()),
        *("-classpath", next(home.glob("boot/plexus-classworlds*.jar"))),
        f"-Dclassworlds.conf={home}/bin/m2.conf",
        f"-Dmaven.home={home}",
        f"-Dmaven.multiModuleProjectDirectory={DOWNLOADS}",
        "org.codehaus.plexus.classworlds.launcher.Launcher",
    ], {}


def _trust_options() -> list[str]:
    """Return the options that make an unpacked Java trust the system's certificate authorities."""
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, pkcs12

    bundle = ssl.get_default_verify_paths().cafile
    if java() == system_java() or not bundle:
        return []
    with warnings.catch_warnings(action="ignore"):  # some old authorities have invalid serial numbers
        certificates = x509.load_pem_x509_certificates(Path(bundle).read_bytes())
        trusted = [pkcs12.PKCS12Certificate(one, b"%d" % number) for number, one in enumerate(certificates)]
    store = DOWNLOADS / "trust.p12"
    store.write_bytes(pkcs12.serialize_java_truststore(trusted, BestAvailableEncryption(b"changeit")))
    return [f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=changeit"]
