# shellcheck shell=bash
# The system of each host. Sourced by lab.

systems_choose() { # LIST, as in FTLAB_SYSTEM: for the hosts of $HOSTS
  local host systems system root
  IFS=, read -ra systems <<<"$1"
  mkdir -p "$DIR/system"
  for host in $HOSTS; do
    system=${systems[0]}
    [ "${#systems[@]}" = 1 ] || systems=("${systems[@]:1}")
    echo "$system" >"$DIR/system/$host"
    [[ $system == *debian13* ]] || : >"$DIR/system/old-qemu" # see bin/qemu-system-x86_64
    root=$(system_root "$host")
    [ -z "$root" ] || "$HERE/system" "${root##*/}" "$root"
    [[ $system != rhel9* ]] || rhel_programs "$host" "$root"
  done
}

system_of() { cat "$DIR/system/$1"; } # HOST

system_root() { # HOST -> where its system's files are; nothing for this machine's own
  local system
  system=$(system_of "$1")
  [ "$system" = own ] || [ "$system" = rhel9 ] || echo "$CACHE/systems/${system#rhel9-}"
}
