#!/bin/sh
# Runs after the package is removed or replaced. dpkg passes "remove", "purge" or another action. rpm passes "0" for a removal and
# "1" for an upgrade. The script does not touch any guest, and the pair metadata stays in the guests' definitions.
set -e

# downgraded handles a downgrade to a version that has no relay. Such a downgrade cannot be refused: dpkg would fall back to the
# older version's script, and rpm has already installed the older version. So the relay process is left running if guests still
# depend on it, and is stopped otherwise.
downgraded() {
	! ftagent --help | grep -q '^  relay ' || return 0
	pid=$(systemctl show -P MainPID ftagent-relay.service) || return 0
	if [ "$pid" = 0 ] || { guests=$("${DPKG_ROOT:-}/proc/$pid/exe" relay guests) && [ -z "$guests" ]; }; then
		systemctl stop ftagent-shutdown.service ftagent-relay.socket ftagent-relay.service || :
		return 0
	fi
	{
		echo "ftagent: WARNING: this version cannot manage the guests that use the relay, so their writes may hang indefinitely:"
		echo "$guests" | sed 's/^/  /'
		echo "ftagent: reinstall the newer version, run 'ftctl unprotect GUEST' for each guest, and then downgrade"
	} >&2
}

if [ -d "${DPKG_ROOT:-}/run/systemd/system" ]; then
	case "$1" in upgrade | 1) downgraded ;; esac
	systemctl daemon-reload || :
fi
if [ "$1" = 0 ] && command -v semodule >/dev/null 2>&1; then
	# rpm renames a hook that was edited, and libvirt would still try to run that file, which it then could not.
	saved=${DPKG_ROOT:-}/etc/libvirt/hooks/qemu.d/50-ftagent.rpmsave
	[ ! -e "$saved" ] || chmod a-x "$saved"
	semodule --priority 200 --remove ftagent >/dev/null 2>&1 || :
fi
if [ "$1" = purge ]; then
	rules=${DPKG_ROOT:-}/etc/apparmor.d/local/abstractions/libvirt-qemu # see postinstall.sh
	if [ -e "$rules" ]; then
		sed -i '/<abstractions\/libvirt-qemu\.d\/ftagent>/d' "$rules"
	fi
	rm -rf /var/lib/ftagent /var/lib/ftagent-relay /run/ftagent-relay /run/ftagent-address
	rm -f /etc/ftagent/ca.pem /etc/ftagent/host.pem /etc/ftagent/host.key /etc/ftagent/gossip.key
	rm -f /etc/systemd/system/multi-user.target.wants/ftagent.service
	rmdir --ignore-fail-on-non-empty /etc/ftagent/promote.d /etc/ftagent/move.d /etc/ftagent/address.d /etc/ftagent 2>/dev/null || :
fi
exit 0
