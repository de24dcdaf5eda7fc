# shellcheck shell=bash
# A host and its network. Sourced by lab.
#
# The namespace $PREFIX-switch has three bridges: mgmt (10.77.0.0/24) for libvirt, migrations and ftagent, guest
# (10.78.0.0/24) for the guests, and replication (10.79.0.0/24). The guests' clients run in the namespace itself, as
# 10.78.0.1. In each host's namespace, eth0 to eth2 are connected to them. eth1 is a port of the host's own bridge br0, to
# which its guests are connected. No interface, address or route is created outside these namespaces.

SWITCH=$PREFIX-switch
NETWORKS=(mgmt guest replication)

# Tests call lab thousands of times, and a new process is slow in a virtual machine. So lookups start none.
declare -A ADDRESS REPLICATION RACK UUID
for ((n = 1; n <= ${#LETTERS}; n++)); do
  host=host-${LETTERS:n-1:1}
  ADDRESS[$host]=10.77.0.$((10 + n))
  REPLICATION[$host]=10.79.0.$((10 + n))
  RACK[$host]=fd$(((n - 1) / ${FTLAB_PER_RACK:-2} + 1))
  printf -v "UUID[$host]" 'f7a6e017-0000-4000-8000-%012d' "$n"
done

running() { # HOST: if it is, sets INIT to its process 1, as seen outside
  local began stat
  { read -r INIT _ began <"$DIR/$1.pid" && read -ra stat <"/proc/$INIT/stat"; } 2>/dev/null &&
    [ "${stat[21]}" = "$began" ] && [ "${stat[2]}" != Z ]
}

inside() { # HOST CMD..: in all its namespaces
  running "$1" || die "$1 is down"
  nsenter -t "$INIT" -m -u -i -n -p -- "${@:2}"
}

daemons_of() { # HOST: sets DAEMONS to its libvirt daemons. The last one runs the guests
  DAEMONS=libvirtd
  ! like_rhel "$1" || DAEMONS=$MODULAR_DAEMONS
}

libvirt() { # HOST VIRSH-ARGS..: from outside, through the host's socket
  local host=$1 socket=libvirt-sock
  shift
  ! like_rhel "$host" || socket=virtqemud-sock
  virsh -q -k0 -c "qemu:///system?socket=$DIR/run/$host/libvirt/$socket" "$@"
}

netns_exists() { [ -e "/run/netns/$1" ]; }

switch_up() {
  netns_exists "$SWITCH" && return
  ip netns add "$SWITCH"
  local bridge
  for bridge in "${NETWORKS[@]}"; do
    ip -n "$SWITCH" link add "$bridge" type bridge forward_delay 0 mcast_snooping 0
    ip -n "$SWITCH" link set "$bridge" up
  done
  ip -n "$SWITCH" addr add 10.78.0.1/24 dev guest
}

network_up() { # HOST
  local ns=$PREFIX-$1 i link
  network_down "$1" # what a crash or a half-failed start has left
  ip netns add "$ns"
  for i in "${!NETWORKS[@]}"; do
    cable "$1" "$i"
    ip -n "$SWITCH" link set "$1.$i" master "${NETWORKS[i]}" up
  done
  ip -n "$ns" link add br0 type bridge forward_delay 0 mcast_snooping 0
  ip -n "$ns" link set eth1 master br0 up
  ip -n "$ns" addr add "${ADDRESS[$1]}/24" dev eth0
  ip -n "$ns" addr add "${REPLICATION[$1]}/24" dev eth2
  for link in lo eth0 eth2 br0; do ip -n "$ns" link set "$link" up; done
}

network_down() { # HOST
  local i
  for i in "${!NETWORKS[@]}"; do ip -n "$SWITCH" link del "$1.$i" 2>/dev/null || true; done
  ! netns_exists "$PREFIX-$1" || ip netns del "$PREFIX-$1"
}

# A host's /run/libvirt outlasts its power. libvirt would take a boot for its own restart, and the guests for running.
allow_autostart() { # HOST
  local run=$DIR/run/$1/libvirt/qemu link
  for link in "$DIR/host/$1/libvirt/qemu/autostart/"*.xml; do
    [ ! -L "$link" ] || rm -f "$run/autostarted" "$run/${link##*/}"
  done
}

# libvirt kills the process of each guest that it finds dead. After a boot another one may have that id, such as a thread of libvirtd.
forget_processes() { # HOST
  local state=("$DIR/run/$1/libvirt/qemu/"*.xml) impossible=4194304
  [ ! -e "${state[0]}" ] || sed -i "/^<domstatus /s/ pid='[0-9]*'/ pid='$impossible'/" "${state[@]}"
}

host_start() { # HOST: does not wait for libvirtd
  ! running "$1" || return 0
  network_up "$1"
  host_files "$1"
  allow_autostart "$1"
  forget_processes "$1"
  rm -f "$DIR/$1.pid"
  daemons_of "$1"
  # the host inherits none of our descriptors, or whoever reads our output would wait for ever
  FTLAB_DIR=$DIR FTLAB_CACHE=$CACHE FTLAB_BIN=$BIN FTLAB_DAEMONS=$DAEMONS FTLAB_ROOT=$(system_root "$1") setsid nsenter --net="/run/netns/$PREFIX-$1" \
    unshare --mount --uts --ipc --pid --fork --kill-child bash "$HERE/init" "$1" \
    </dev/null >"$DIR/host/$1/init.log" 2>&1 9>&- &
}

libvirt_wait() { # HOST: until libvirtd answers
  local i
  for ((i = 0; i < 600; i++)); do
    if libvirt "$1" uri >/dev/null 2>&1; then return; fi
    [ ! -e "$DIR/$1.pid" ] || running "$1" || break
    sleep 0.1
  done
  die "$1: libvirtd does not answer: $(tail -qn 1 "$DIR/host/$1/init.log" "$DIR/host/$1/log/libvirt/libvirtd.log" 2>/dev/null | tail -n 1)"
}

host_kill() { # HOST: all its processes, at once
  local pid i
  running "$1" || return 0
  pid=$INIT
  kill -9 "$pid" 2>/dev/null || true
  for ((i = 0; i < 600; i++)); do
    [ -d "/proc/$pid" ] || { rm -f "$DIR/$1.pid"; return; }
    sleep 0.05
  done
  die "$1: process $pid does not end"
}

host_crash() { # HOST: a power failure. The cables go first: peers see silence, not connections that are closed
  network_down "$1"
  host_kill "$1"
}

daemon_signal() { # HOST SIGNAL PIDFILE: to a daemon of the host
  # shellcheck disable=SC2016
  inside "$1" sh -c 'kill -s "$1" "$(cat "$2")" 2>/dev/null' - "$2" "$3" || die "$1: $(basename "$3" .pid) does not run"
}

daemon_state() { # HOST PIDFILE: sets STATE to up, frozen or down
  local pid='' stat=()
  STATE=down
  running "$1" || return 0
  { read -r pid <"/proc/$INIT/root$2" || true; read -ra stat <"/proc/$INIT/root/proc/${pid:-0}/stat" || true; } 2>/dev/null
  case ${stat[2]:-} in
    T) STATE=frozen ;;
    [A-Y]) STATE=up ;;
  esac
}

daemon_down() { daemon_state "$@"; [ "$STATE" = down ]; } # HOST PIDFILE

daemon_end() { # HOST SIGNAL PIDFILE: and wait until it is gone; fine when it does not run
  local i
  running "$1" || die "$1 is down"
  ! daemon_down "$1" "$3" || return 0
  daemon_signal "$@"
  for ((i = 0; i < 600; i++)); do
    ! daemon_down "$1" "$3" || return 0
    sleep 0.05
  done
  die "$1: $(basename "$3" .pid) does not end"
}
