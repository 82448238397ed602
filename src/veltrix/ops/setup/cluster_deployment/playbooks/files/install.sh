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
KAFKA_ARCHIVE=/opt/veltrix-kafka.tgz
PACKAGES=(
    python3-venv default-jre-headless postgresql pgbackrest etcd-server etcd-client haproxy nftables uacme
    prometheus prometheus-alertmanager ca-certificates curl gpg openssl unzip fonts-noto-core fonts-noto-cjk
)

fail() { echo "$*" >&2; exit 1; }
is_installed() { [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }
apt_get() { apt-get --quiet --yes --no-install-recommends -o DPkg::Lock::Timeout=600 "$@"; }
gpg() { command gpg --batch --quiet --no-autostart "$@"; }

download() { # URL FILE [OPTION...]
    curl --fail --silent --show-error --location --connect-timeout 20 --speed-time 60 --output "${@:2}" "$1"
}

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
        id "$user" &>/dev/null || useradd --system --gid veltrix --shell /usr/sbin/nologin "$user"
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

# Continues a download whose connection breaks. curl itself repeats what the server refuses for the moment.
download_with_retries() { # URL FILE
    local status
    for pause_s in 0 2 5 10 30; do
        sleep $pause_s
        download "$1" "$2" --continue-at - --retry 2 && return || status=$?
        [ "$status" != 22 ] || break # an error response
        [ "$status" != 33 ] || rm "$2" # the server cannot continue
    done
    return 1
}

# Provides KAFKA_ARCHIVE from the installed version, or else from the first URL that has the release.
obtain_kafka() { # VERSION KEYS_URL URL...
    local name=kafka_2.13-$1
    if [ -e "/opt/kafka/libs/$name.jar" ]; then
        tar --create --gzip --file archive --directory /opt kafka/libs
    else
        download_with_retries "$2" keys || fail "cannot download $2; check kafka_keys_url"
        for url in "${@:3}"; do
            download_with_retries "$url/$1/$name.tgz.asc" signature &&
                download_with_retries "$url/$1/$name.tgz" archive && break
            rm -f signature archive
        done
        [ -e archive ] || fail "cannot download $name.tgz from ${*:3}; check kafka_url and kafka_version"
        gpg --import keys || true # the file may have keys that gpg no longer accepts
        gpg --verify signature archive || fail "$name.tgz is not signed by a key in $2"
    fi
    install -m 644 archive $KAFKA_ARCHIVE
}

kafka() { # VERSION
    local directory=$VERSIONS/kafka_2.13-$1
    mkdir -p "$directory"
    tar --extract --no-same-owner --file $KAFKA_ARCHIVE --directory "$directory" --strip-components 1 \
        --wildcards '*/libs' || fail "if package/kafka-$1.tgz in the cluster's directory is damaged, delete it"
    link_next kafka "$directory"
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

# With manage_etc_hosts, cloud-init replaces /etc/hosts at each boot, and a provider's setting overrides ours.
# So its template gets the entries for these names, unless the operator has put them there.
host_names() { # NAME...
    local template=/etc/cloud/templates/hosts.debian.tmpl mark='# copied from /etc/hosts by Veltrix'
    [ -e $template ] || return 0
    grep -vF "$mark" $template >original
    cp original new
    for name; do
        [ -n "$(addresses_of "$name" original)" ] || addresses_of "$name" /etc/hosts | sed "s|$| $name $mark|" >>new
    done
    cmp --silent new $template && return
    cp new $template
    echo "changed: $template"
}

addresses_of() { # NAME FILE
    sed 's/#.*//' "$2" |
        awk -v name="$1" '{ for (i = 2; i <= NF; i++) if (tolower($i) == name && !seen[$1]++) print $1 }'
}

generated_files() { # ARCHIVE
    cmp --silent <(tar -xOf "$1") <(cd / && tar -tf "$1" | xargs cat 2>/dev/null) && return
    tar --extract --touch --file "$1" --directory /
    systemctl daemon-reload
    echo "changed: the generated files"
}

"$@"
