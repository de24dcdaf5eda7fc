# shellcheck shell=bash
# What a host of the systems rhel9 and rhel9-debian13 has in common with RHEL 9: QEMU's block drivers, libvirt's modular daemons,
# and the modes of libvirt's directories. Sourced by lab.

# The daemons in the order of their start. virtqemud is the last, so a host has all of them when that one answers.
MODULAR_DAEMONS='virtstoraged virtnetworkd virtsecretd virtnodedevd virtnwfilterd virtproxyd virtqemud'
# The user and group of the agent and the relay. The directories' modes would not affect root.
AGENT_USER=64060

like_rhel() { [ -d "$DIR/system/$1.daemons" ]; } # HOST

rhel_packages() { # the packages that the daemons are built with, in the format of the file "packages"
  cat <<END
dpkg-dev         dpkg-source
rpcsvc-proto     rpcgen
libglib2.0-dev   /usr/include/glib-2.0/glib.h
libxml2-dev      /usr/include/libxml2/libxml/tree.h
libtirpc-dev     /usr/include/tirpc/rpc/xdr.h
END
}

rhel_programs() { # HOST ROOT: builds what init installs. ROOT is empty for this machine's own system
  local debian=${2##*/}
  [ -n "$debian" ] || debian=debian$(sed -n 's/^VERSION_ID="\(.*\)"/\1/p' /etc/os-release)
  gcc -O2 -Wall -shared -fPIC -s -o "$DIR/system/$1.so" "$HERE/lib/rhel9.c"
  "$HERE/modular" "$debian" "${2:-/}" "$CACHE/modular/$debian"
  cp -a "$CACHE/modular/$debian" "$DIR/system/$1.daemons"
}

rhel_directories() { # HOST: the modes are those of libvirt.spec.in, from which RHEL builds its packages
  local state=$DIR/host/$1 qemu=(-o 64055 -g 64055) # libvirt-qemu
  install -d -m 700 "$state"/libvirt/{,qemu/{,autostart,networks/{,autostart}},nwfilter,secrets,storage/{,autostart}}
  install -d -m 700 "$state"/log/libvirt/{,qemu} "$state/lib/libvirt/network"
  install -d -m 711 "$state"/lib/libvirt/{images,filesystems,boot,swtpm} "$state/cache"
  install -d -m 751 "${qemu[@]}" "$state"/lib/libvirt/qemu/{,channel/{,target},checkpoint,dump,nvram,ram,save,snapshot}
}

# rhel_agent_files HOST: does what the package and the systemd units do for the user ftagent.
rhel_agent_files() {
  local extract
  extract=$(sed -n 's/\$\$/$/g; s|^ExecStartPre=-+/bin/sh -c "\(.*\)"$|\1|p' "$HERE/../../packaging/systemd/ftagent.service")
  inside "$1" sh -c "$extract"
  # shellcheck disable=SC2016
  inside "$1" sh -ec 'sed -i /^ftagent:/d /etc/passwd /etc/group
    echo "ftagent:x:$0:$0::/var/lib/ftagent:/usr/sbin/nologin" >>/etc/passwd
    echo "ftagent:x:$0:" >>/etc/group
    install -d -m 700 -o "$0" -g "$0" /var/lib/ftagent /var/lib/ftagent-relay /run/ftagent-relay
    chown "$0:$0" /run/ftagent
    cd /etc/ftagent
    chgrp "$0" . ./*.*
    chmod 750 .
    chmod 640 ./*.toml ./*.key' "$AGENT_USER"
}
