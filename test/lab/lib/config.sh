# shellcheck shell=bash
# The files of a host: certificates, libvirt's configuration, ftagent's configuration. Sourced by lab.

new_authority() { # FILE NAME -> pki/FILE.pem, pki/FILE.key
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=$2" \
    -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign,cRLSign \
    -keyout "$DIR/pki/$1.key" -out "$DIR/pki/$1.pem" 2>/dev/null
}

# As in the product, agents and libvirt have one CA, and QEMU another. A released version has only the first.
authority() {
  [ -s "$DIR/pki/ca.pem" ] && return
  mkdir -p "$DIR/pki"
  new_authority ca "ftagent cluster lab"
  [ "${FTLAB_KEYS:-}" = released ] || new_authority qemu-ca "ftagent cluster lab (QEMU)"
}

certificate() { # HOST CA FILE NAME -> pki/FILE.pem, pki/FILE.key, for both client and server use
  [ -s "$DIR/pki/$3.pem" ] && return
  openssl req -x509 -CA "$DIR/pki/$2.pem" -CAkey "$DIR/pki/$2.key" -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
    -days 3650 -subj "/CN=$4" -addext basicConstraints=critical,CA:FALSE -addext "subjectAltName=DNS:$1,IP:${ADDRESS[$1]}" \
    -addext keyUsage=critical,digitalSignature,keyEncipherment -addext extendedKeyUsage=serverAuth,clientAuth \
    -keyout "$DIR/pki/$3.key" -out "$DIR/pki/$3.pem" 2>/dev/null
}

# agent_trust HOST: a released ftagent never meets QEMU's CA in a real cluster, and does not look for it. Here it gets it in tls.ca.
agent_trust() {
  local cas=("$DIR/pki/ca.pem")
  [ -e "$DIR/pki/qemu-ca.pem" ] || return 0
  [[ $("$BIN/ftagent" relay --help 2>&1) == */etc/pki/qemu/* ]] || cas+=("$DIR/pki/qemu-ca.pem")
  cat "${cas[@]}" | cmp -s - "$DIR/host/$1/etc/ftagent/ca.pem" || cat "${cas[@]}" | inside "$1" sh -c 'cat >/etc/ftagent/ca.pem'
}

etc_files() { # HOST: what differs from the machine's /etc
  local host=$1 etc=$DIR/host/$1/etc pki=$DIR/pki other end qemu=$1 libvirt=(-m 640 -g 64055) # libvirt-qemu
  mkdir -p "$etc"/{pki/CA,pki/libvirt/private,pki/qemu,ftagent}
  echo "$host" >"$etc/hostname"
  : >"$etc/resolv.conf"
  {
    echo "127.0.0.1 localhost"
    for other in $HOSTS; do echo "${ADDRESS[$other]} $other"; done
  } >"$etc/hosts"

  certificate "$host" ca "$host" "$host"
  if [ -e "$pki/qemu-ca.pem" ]; then
    qemu=qemu-$host libvirt=(-m 600)
    certificate "$host" qemu-ca "$qemu" "QEMU on $host"
  fi
  cp "$pki/ca.pem" "$etc/pki/CA/cacert.pem"
  cat "$pki/"*ca.pem >"$etc/pki/qemu/ca-cert.pem"
  cp "$HERE/../../internal/ctl/setup/dh-params.pem" "$etc/pki/qemu/"
  cp "$pki/ca.pem" "$etc/ftagent/ca.pem"
  for end in server client; do
    cp "$pki/$host.pem" "$etc/pki/libvirt/${end}cert.pem"
    install "${libvirt[@]}" "$pki/$host.key" "$etc/pki/libvirt/private/${end}key.pem"
    cp "$pki/$qemu.pem" "$etc/pki/qemu/$end-cert.pem"
    install -m 640 -g 64055 "$pki/$qemu.key" "$etc/pki/qemu/$end-key.pem"
  done
  install -m 600 "$DIR/gossip.key" "$etc/ftagent/gossip.key"
  cp "$pki/$host.pem" "$etc/ftagent/host.pem"
  cp "$pki/$host.key" "$etc/ftagent/host.key"
}

libvirt_files() { # HOST: all of its /etc/libvirt
  local host=$1 conf=$DIR/host/$1/libvirt name
  mkdir -p "$conf/storage/autostart"
  install -D "$HERE/../../packaging/libvirt/ftagent-hook" "$conf/hooks/qemu.d/50-ftagent"
  ! like_rhel "$host" || rhel_directories "$host"

  # TLS for the other hosts; the local socket without polkit, which does not work in here. All daemons write to one log.
  daemons_of "$host"
  for name in $DAEMONS; do
    cat >"$conf/$name.conf" <<E2
host_uuid = "${UUID[$host]}"
listen_tls = 1
listen_tcp = 0
auth_unix_ro = "none"
auth_unix_rw = "none"
auth_tls = "none"
unix_sock_group = "libvirt"
unix_sock_rw_perms = "0770"
log_outputs = "3:file:/var/log/libvirt/libvirtd.log"
E2
  done

  # The distribution's file, without what the lab's hosts lack: cgroups, namespaces, and virtlogd for the consoles.
  cp "$(system_root "$host")/etc/libvirt/qemu.conf" "$conf/qemu.conf"
  cat >>"$conf/qemu.conf" <<E2
cgroup_controllers = [ ]
namespaces = [ ]
stdio_handler = "file"
migration_address = "0.0.0.0"
migration_host = "${ADDRESS[$host]}"
default_tls_x509_cert_dir = "/etc/pki/qemu"
E2

  # without a pool that covers the image's directory, libvirt cannot create the target of a storage migration
  cat >"$conf/storage/default.xml" <<E2
<pool type='dir'>
  <name>default</name>
  <target><path>/var/lib/libvirt/images</path></target>
</pool>
E2
  ln -sf /etc/libvirt/storage/default.xml "$conf/storage/autostart/default.xml"
}

agent_config() { # HOST -> /etc/ftagent/ftagent.toml of that host, on stdout
  local host=$1 capacity='' join='' voters='' fence='' failover='' watchdog='' replication='' protect='' driver=${FTLAB_DRIVER:-rpc} mode=${FTLAB_FENCE:-${FTLAB_FAILOVER:-}} other cpu memory disk nic
  for other in $HOSTS; do
    [ "$other" = "$host" ] || join+="${join:+, }\"${ADDRESS[$other]}:7946\""
  done
  # one voter in each rack; if there are fewer than three racks, host-a alone
  for other in host-a host-c host-e; do
    case " $HOSTS " in *" $other "*) voters+="${voters:+, }\"$other\"" ;; esac
  done
  case $voters in *host-e*) ;; *) voters='"host-a"' ;; esac
  [ -z "${FTLAB_VOTERS:-}" ] || voters=\"${FTLAB_VOTERS//,/\", \"}\"
  [ "$host" != "${FTLAB_WITNESS:-}" ] || driver=none
  local verify=''
  [ -z "${FTLAB_VERIFY_EVERY:-}${FTLAB_VERIFY_BANDWIDTH:-}${FTLAB_BOOT_EVERY:-}" ] || verify="

[verify]
every = \"${FTLAB_VERIFY_EVERY:-0s}\"
windows = []
bandwidth = \"${FTLAB_VERIFY_BANDWIDTH:-50MiB/s}\""
  [ -z "${FTLAB_BOOT_EVERY:-}" ] || verify+="
boot_every = \"$FTLAB_BOOT_EVERY\"
boot_wait = \"5s\""
  [ -z "${FTLAB_REPLICATION:-}" ] || replication="

[replication]
address = \"${REPLICATION[$host]}\""
  # only if they are set, because released agents do not know them
  [ -z "${FTLAB_RESTORE:-}${FTLAB_REBUILD_AFTER:-}${FTLAB_ON_SHUTDOWN:-}${FTLAB_AFTER_DELAY:-}${FTLAB_AFTER_TIMEOUT:-}${FTLAB_RESET_AFTER:-}" ] || protect="

[protect]
restore = ${FTLAB_RESTORE:-true}
on_shutdown = \"${FTLAB_ON_SHUTDOWN:-move}\"
after_delay = \"${FTLAB_AFTER_DELAY:-30s}\"
after_timeout = \"${FTLAB_AFTER_TIMEOUT:-3m}\"
rebuild_after = \"${FTLAB_REBUILD_AFTER:-10m}\""
  [ -z "${FTLAB_RESET_AFTER:-}" ] || protect+="
reset_after = \"$FTLAB_RESET_AFTER\""
  # the capacity that "guests" has chosen for this host
  if read -r cpu memory disk nic 2>/dev/null <"$DIR/capacity/$host"; then
    capacity="cpu = $cpu
memory = \"${memory}MiB\"
disk = \"${disk}GiB\"
nic = \"${nic}Mbit\""
  fi

  if [ -n "${FTLAB_FENCE:-}" ]; then
    fence="
[[fence]]
agent = \"$HERE/strip\"
options = { plug = \"{host}\" }"
  fi
  if [ -n "${FTLAB_WATCHDOG:-}" ]; then
    mode=auto
    watchdog="
watchdog = \"/dev/watchdog0\""
  fi
  [ -z "$mode" ] || failover="
[failover]
mode = \"$mode\"
fence = $([ "${FTLAB_FENCE:-}" = auto ] && echo true || echo false)$watchdog"
  [ -z "${FTLAB_TOLERATE_SILENCE:-}" ] || failover="${failover:-[failover]}
tolerate_silence = \"$FTLAB_TOLERATE_SILENCE\""

  cat <<E2
[host]
name = "$host"
nic = "eth0"

[host.labels]
rack = "${RACK[$host]}"

[host.capacity]
$capacity

[cluster]
join = [$join]
voters = [$voters]

[gossip]
bind = "${ADDRESS[$host]}:7946"
key_file = "/etc/ftagent/gossip.key"

[api]
bind = "${ADDRESS[$host]}:7947"

[tls]
ca = "/etc/ftagent/ca.pem"
cert = "/etc/ftagent/host.pem"
key = "/etc/ftagent/host.key"

[libvirt]
driver = "$driver"
shared_paths = ["/run/lab/shared"]${FTLAB_REPLICA_POOL:+
replica_pool = \"$FTLAB_REPLICA_POOL\"}

[migration]
stall_timeout = "10s"
timeout = "${FTLAB_MIGRATION_TIMEOUT:-1h}"
bandwidth = "${FTLAB_BANDWIDTH:-unlimited}"
${FTLAB_MIGRATION_TLS:+tls = $FTLAB_MIGRATION_TLS}
unsafe = true # the hosts share one kernel, and so its cache of the shared folder

[colo]
bandwidth = "${FTLAB_COLO_BANDWIDTH:-unlimited}"$replication$protect

[policy.limits]
cluster = ${FTLAB_AT_ONCE:-5}$verify

[auto]
brake_within = "${FTLAB_BRAKE_WITHIN:-30s}"

[log]
format = "console"
$fence
$failover
E2
}

write_agent_config() { # HOST: into the running host too; no change, no write
  local file=$DIR/host/$1/etc/ftagent/ftagent.toml text
  text=$(agent_config "$1")
  [ ! -e "$file" ] || [ "$text" != "$(<"$file")" ] || return 0
  if running "$1"; then # through the mount: an overlay's upper directory must not change under it
    inside "$1" sh -c 'umask 077; cat >/etc/ftagent/ftagent.toml' <<<"$text"
  else
    (umask 077; echo "$text" >"$file")
  fi
}

host_files() { # HOST
  mkdir -p "$DIR/run/$1/libvirt" "$DIR/host/$1"/{etc,etc.work,bin,bin.work,libvirt,cache,newrun,log/libvirt/qemu,lib/ftagent,lib/libvirt/images}
  etc_files "$1"
  libvirt_files "$1"
  write_agent_config "$1"
  # what libvirtd on the first host with this system has found out about QEMU
  local known
  known=$DIR/capabilities/$(system_of "$1")
  if [ -d "$known" ] && [ ! -d "$DIR/host/$1/cache/qemu" ]; then
    mkdir "$DIR/host/$1/cache/qemu"
    cp -a "$known" "$DIR/host/$1/cache/qemu/capabilities"
  fi
}
