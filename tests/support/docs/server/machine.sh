#!/bin/bash
# Runs the script $2 as root on what looks like a fresh Debian server: a network, /etc, /opt and /var of its own,
# below the directory $1. systemd and apt are stand-ins beside this file. Nothing of the real machine changes.
set -eu
root=$1 script=$2 here=$(dirname "$0")
export PATH=$root/stand-ins:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin
mkdir -p "$root"/{opt,lib,backups,stand-ins,log}
cp "$here"/systemctl.py "$root/stand-ins/systemctl"
printf '#!/bin/sh\n' > "$root/stand-ins/apt-get"
chmod +x "$root"/stand-ins/*
cp -a /etc "$root/etc"
cp -a /usr/local/bin "$root/bin"
mkdir -p "$root/etc/caddy" "$root/etc/systemd/system"
echo '127.0.0.1 localhost tickets.example.org mail.example.org' > "$root/etc/hosts"
mount --bind "$root/etc" /etc
mount --bind "$root/opt" /opt
mount --bind "$root/lib" /var/lib
mount --bind "$root/backups" /var/backups
mount --bind "$root/bin" /usr/local/bin
python3 - <<'PYTHON'
import fcntl, socket, struct
with socket.socket() as any_socket:  # the loopback is down in a new network
    fcntl.ioctl(any_socket, 0x8914, struct.pack("16sH14x", b"lo", 0x49))
PYTHON
"$TOOLS/python-with-tests" -m tests.support.docs.server.mailbox & 
exec bash -eux "$script"
