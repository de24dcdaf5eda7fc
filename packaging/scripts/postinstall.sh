#!/bin/sh
# Runs after the package is installed or upgraded. dpkg passes "configure [old version]". rpm passes "1" for an installation and
# "2" for an upgrade.
set -e
case "$1" in
configure | 1 | 2) ;;
*) exit 0 ;;
esac
if command -v systemd-sysusers >/dev/null 2>&1; then
	systemd-sysusers ftagent.conf
else
	getent group libvirt >/dev/null || groupadd --system libvirt
	getent passwd ftagent >/dev/null || useradd --system --user-group --groups libvirt \
		--home-dir /var/lib/ftagent --shell /usr/sbin/nologin ftagent
fi
if command -v systemd-tmpfiles >/dev/null 2>&1; then
	systemd-tmpfiles --create ftagent.conf || :
fi
# libvirt on Debian 12 ignores the directory that contains our AppArmor rule, but does read a file for local rules, so include our
# rule from that file. If an administrator has commented out the include line, it is not added again.
rules=${DPKG_ROOT:-}/etc/apparmor.d
ours=abstractions/libvirt-qemu.d/ftagent
# apt may configure libvirt after this package, because libvirt is only recommended. In that case, create the file for local rules
# here. libvirt keeps an existing file.
if grep -qsF '<local/abstractions/libvirt-qemu>' "$rules/abstractions/libvirt-qemu.dpkg-new" &&
	! grep -qF '<abstractions/libvirt-qemu.d>' "$rules/abstractions/libvirt-qemu.dpkg-new"; then
	mkdir -p "$rules/local/abstractions"
	touch "$rules/local/abstractions/libvirt-qemu"
fi
if [ -e "$rules/$ours" ] && [ -e "$rules/local/abstractions/libvirt-qemu" ] &&
	! grep -qsF '<abstractions/libvirt-qemu.d>' "$rules/abstractions/libvirt-qemu" &&
	! grep -qF "<$ours>" "$rules/local/abstractions/libvirt-qemu"; then
	echo "ftagent: adding '$ours' to /etc/apparmor.d/local/abstractions/libvirt-qemu, so that QEMU may open the disk files of COLO pairs"
	sed -i "\$a\\" "$rules/local/abstractions/libvirt-qemu" # add a final newline if it is missing
	echo "include if exists <$ours>" >>"$rules/local/abstractions/libvirt-qemu"
fi
# Only the rpm has the SELinux module, which lets libvirt run our hook. It is installed even while SELinux is disabled, in case it is
# enabled later. A failure does not fail the installation, because the agent reports a hook that cannot run.
module=${DPKG_ROOT:-}/usr/share/selinux/packages/ftagent.cil
if [ -e "$module" ] && [ -e "${DPKG_ROOT:-}/etc/selinux/config" ] && command -v semodule >/dev/null 2>&1; then
	if semodule --priority 200 --install "$module"; then
		restorecon /etc/libvirt/hooks/qemu.d/50-ftagent || :
	else
		echo "ftagent: WARNING: the SELinux module $module was not installed, so libvirt may be unable to start guests" >&2
	fi
fi
if [ -d "${DPKG_ROOT:-}/run/systemd/system" ]; then
	systemctl daemon-reload || :
	# Restarting the relay is safe. It completes its pending requests first, and new writes from guests wait at its socket, which
	# stays open.
	if ! systemctl try-restart ftagent-relay.service; then # can fail because systemd closed the socket when a downgrade removed its unit
		systemctl stop ftagent-relay.service ftagent-relay.socket || :
		systemctl start ftagent-relay.service || :
	fi
	# An upgrade restarts the agent if it is running, and the agent starts the relay if necessary. Migrations in progress continue,
	# and the new agent resumes tracking them. A first installation starts nothing, because the host must be configured first (see man
	# ftagent).
	systemctl try-restart ftagent.service || :
	[ ! -d "${DPKG_ROOT:-}/etc/ftagent-archive" ] || systemctl try-restart ftagent-archive.service || :
	# libvirt looks for its hooks only when it starts or reloads.
	systemctl try-reload-or-restart libvirtd.service virtqemud.service >/dev/null 2>&1 || :
fi
exit 0
