#!/bin/sh
# Installs Python packages: scripts/install.sh PYTHON ARGUMENT…, with arguments of `pip install`.
# uv needs a tenth of pip's processor time. Where it cannot get the packages, pip does it with its own settings.
# Bytecode is compiled only with --compile.
set -eu

into=$1; shift
tools=$(cd "$(dirname "$0")/.." && pwd -P)/.venv/bin
index=$("$tools/python" -m pip config list | sed -n "s/^[^ ]*[.]index-url='\(.*\)'$/\1/p" | tail -n 1)
[ -z "$index" ] || export UV_DEFAULT_INDEX="${UV_DEFAULT_INDEX:-$index}"

if [ -x "$tools/uv" ]; then
    "$tools/uv" pip install --quiet --python "$into" "$@" && exit
    echo "uv could not; trying pip." >&2
fi
exec "$tools/python" -m pip --python "$into" install --quiet --disable-pip-version-check --no-compile "$@"
