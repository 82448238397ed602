#!/bin/bash
# Prints the state of this host as YAML, and changes nothing. The arguments are its name and the other hosts' names.

answer() { if "$@" >/dev/null 2>&1; then echo true; else echo false; fi; }

# Prints nothing while PostgreSQL is stopped, so that a recovery is not prevented.
ledger_rules() {
    timeout 20 runuser -u postgres -- psql -At veltrix \
        -c 'SELECT DISTINCT rules_version FROM ledger.partitions WHERE next_offset > 0'
}

# shellcheck source=/dev/null
source /etc/os-release
cat <<END
system: "$ID ${VERSION_ID:-}"
authority_checksum: "$([ ! -e /etc/veltrix/ca.pem ] || sha256sum /etc/veltrix/ca.pem | cut -d ' ' -f 1)"
password_generation: $(cat /etc/veltrix/password-generation 2>/dev/null || echo 0)
kafka_version: "$(printf '%s\n' /opt/kafka{,.next}/libs/* | sed -En 's/.*kafka_2.13-([0-9.]+)[.]jar$/\1/p' |
    sort --version-sort | tail -n 1)"
has_data: $(answer compgen -G '/var/lib/veltrix-*/data*')
has_etcd_data: $(answer test -e /var/lib/veltrix-etcd/data)
is_deployed: $(answer test -e /var/lib/veltrix-host/services)
serves: $(answer systemctl is-enabled veltrix.target)
is_primary: $(answer test -e /var/lib/veltrix-postgres/data/postmaster.pid \
    -a ! -e /var/lib/veltrix-postgres/data/standby.signal)
ledger_rules: [$(ledger_rules 2>/dev/null | paste -sd ,)]
unfinished: "$(cat /var/lib/veltrix-host/unfinished 2>/dev/null)"
ssh_ports: [$({
    sshd -T | sed -n 's/^listenaddress .*://p'
    systemctl --quiet is-active ssh.socket && systemctl show --value --property Listen ssh.socket |
        sed -En 's/.*:([0-9]+) .*/\1/p'
} | sort -u | paste -sd ,)]
resolves_own_name: $(answer getent ahostsv4 "$1")
addresses:
END
for host in "${@:2}"; do
    echo "  '$host': [$(getent ahostsv4 "$host" | cut -d ' ' -f 1 | grep -v '^127[.]' | sort -u | paste -sd ,)]"
done
