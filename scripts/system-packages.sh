#!/bin/sh
# Installs the Debian packages that the tests take from the system, as far as they are missing.
set -eu

missing=""
for need in make:make git:git curl:curl openssl:openssl strace:strace ip:iproute2 ps:procps \
    chromium-headless-shell:chromium-headless-shell systemd-analyze:systemd; do
    command -v "${need%:*}" >/dev/null 2>&1 || missing="$missing ${need#*:}"
done
sh "$(dirname "$0")/find-python.sh" >/dev/null 2>&1 || missing="$missing python3 python3-venv"
[ -n "$missing" ] || exit 0

die() { printf '%s\n' "$*" >&2; exit 1; }
command -v apt-get >/dev/null 2>&1 ||
    die "This system has no apt. Install what Debian calls:$missing. Then run: make tools"
sudo=""
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null 2>&1 ||
        die "There is no sudo. As root, run: apt-get update && apt-get install --no-install-recommends$missing"
    sudo=sudo
fi

echo "Installing$missing"
$sudo apt-get update -qq
# shellcheck disable=SC2086 # a list of names
$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $missing >/dev/null
