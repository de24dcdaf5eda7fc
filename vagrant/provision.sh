#!/bin/bash
# Runs as root inside a node. It installs the node's files and the ftagent package, and prepares libvirt. It is safe
# to run more than once.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive
apt-get -qq install -y --allow-downgrades -o Dpkg::Options::=--force-confold /tmp/ftagent.deb
tar -C / -xf /tmp/host.tar --no-same-owner --no-overwrite-dir
chgrp ftagent /etc/ftagent/{ftagent.toml,host.key,gossip.key}
chmod 640 /etc/ftagent/{ftagent.toml,host.key,gossip.key}
ftagent validate
ftctl cluster prepare --yes
systemctl enable ftagent
systemctl restart ftagent
