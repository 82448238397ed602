#!/bin/bash
# Installs programs without disturbing those that run: install.sh FUNCTION [ARGUMENT...]
# /opt/NAME.next links to a new version, which veltrix-host puts into use at the program's next restart.
set -euo pipefail
umask 022
renice --priority 10 $$ >/dev/null
exec 9>/run/veltrix-host.lock && flock 9
cd "$(mktemp --directory)"
trap 'rm -r "$PWD"' EXIT
export DEBIAN_FRONTEND=noninteractive GNUPGHOME=$PWD

VERSIONS=/opt/veltrix-programs
PACKAGES=(
    python3-venv default-jre-headless postgresql pgbackrest etcd-server etcd-client haproxy nftables uacme
    prometheus prometheus-alertmanager ca-certificates curl gpg openssl unzip fonts-noto-core fonts-noto-cjk
)

fail() { echo "$*" >&2; exit 1; }
is_installed() { [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }
apt_get() { apt-get --quiet --yes --no-install-recommends -o DPkg::Lock::Timeout=600 "$@"; }
download() { curl --fail --silent --show-error --location --connect-timeout 20 --speed-time 60 --output "$2" "$1"; }
gpg() { command gpg --batch --quiet --no-autostart "$@"; }

link_next() { # NAME DIRECTORY
    [ ! "/opt/$1.next" -ef "$2" ] || return 0
    ln -sfnT "$2" "/opt/$1.next"
    echo "changed: $2"
}

debian_packages() {
    local missing=()
    for package in "${PACKAGES[@]}"; do is_installed "$package" || missing+=("$package"); done
    if [ ${#missing[@]} -gt 0 ]; then
        # Veltrix has units of its own for these programs.
        mkdir -p /etc/postgresql-common/createcluster.d
        echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/veltrix.conf
        for unit in etcd prometheus prometheus-alertmanager; do [ -e /usr/bin/$unit ] || systemctl mask $unit; done
        dpkg --configure --pending
        apt_get update
        apt_get install "${missing[@]}"
        echo "changed: ${missing[*]}"
    fi
    [ -e /opt/postgresql ] || ln -sT /usr/lib/postgresql/* /opt/postgresql
    groupadd --force --system veltrix
    for user in veltrix-{registration,processing,ticker,notification,prometheus}; do
        id $user &>/dev/null || useradd --system --gid veltrix --shell /usr/sbin/nologin $user
    done
    for user in kafka veltrix-grafana; do id $user &>/dev/null || useradd --system --shell /usr/sbin/nologin $user; done
    install -d -m 700 /var/lib/veltrix-host
}

# The locks in the package have the hashes of all Python packages.
python_program() { # NAME PACKAGE [INDEX_URL]
    local environment source=lock
    unzip -p "$2" "veltrix/locks/$1.lock" >lock
    [ "$1" != veltrix ] || source=$2
    environment=$VERSIONS/$1-$(sha256sum "$source" | cut -c -12)-$(py3versions --default)
    if [ ! -e "$environment/complete" ]; then
        [ -z "${3:-}" ] || export PIP_INDEX_URL=$3
        local install=("$environment/bin/pip" install --quiet --no-cache-dir --disable-pip-version-check --no-deps)
        python3 -m venv --clear "$environment"
        # pip would not verify the build tool that it downloads by itself.
        sed -n '/^setuptools==/,/[^\\]$/p' lock >build.lock
        [ ! -s build.lock ] || "${install[@]}" --require-hashes --requirement build.lock
        "${install[@]}" --require-hashes --no-build-isolation --requirement lock
        [ "$1" != veltrix ] || "${install[@]}" "$2"
        touch "$environment/complete"
    fi
    link_next "$1" "$environment"
}

python_programs() { # PACKAGE [INDEX_URL]
    python_program patroni "$@"
    python_program veltrix "$@"
    ln -sf /opt/veltrix/bin/veltrix /usr/local/bin/
}

# Never installs an older version than the host has.
kafka() { # VERSION URL KEYS_URL
    local name=kafka_2.13-$1
    for jar in /opt/kafka{,.next}/libs/kafka_2.13-*[0-9].jar; do
        if [ -e "$jar" ] && dpkg --compare-versions "$(basename "${jar##*-}" .jar)" ge "$1"; then return; fi
    done
    download "$3" keys
    download "$2/$1/$name.tgz.asc" signature
    download "$2/$1/$name.tgz" archive
    gpg --import keys || true # the file may have keys that gpg no longer accepts
    gpg --verify signature archive || fail "$name.tgz is not signed by a key in $3"
    mkdir -p $VERSIONS
    tar --extract --no-same-owner --file archive --directory $VERSIONS "$name/libs"
    link_next kafka "$VERSIONS/$name"
}

# Apt gets the repository only once that has worked, so that an unreachable one does not disturb patches.
grafana() { # URL FINGERPRINT
    local key=/etc/apt/keyrings/veltrix-grafana.gpg
    download "$1/gpg.key" keys
    gpg --import keys
    gpg --export "$2" >key
    [ -s key ] || fail "$1/gpg.key has no key with the fingerprint $2"
    install -D -m 644 --compare key $key # its makers extend the key from time to time
    if is_installed grafana; then return; fi
    echo "deb [signed-by=$key] $1 stable main" >veltrix-grafana.list
    apt_get -o "Dir::Etc::SourceList=$PWD/veltrix-grafana.list" -o Dir::Etc::SourceParts=- \
        --no-list-cleanup --error-on=any update
    cp veltrix-grafana.list /etc/apt/sources.list.d/
    apt_get install grafana
    echo "changed: grafana"
}

generated_files() { # ARCHIVE
    cmp --silent <(tar -xOf "$1") <(cd / && tar -tf "$1" | xargs cat 2>/dev/null) && return
    tar --extract --touch --file "$1" --directory /
    systemctl daemon-reload
    echo "changed: the generated files"
}

"$@"
