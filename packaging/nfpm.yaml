# Defines both the deb and the rpm package; see the script packaging/build. nfpm expands ${...} only in some fields.
name: ftagent
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none # packaging/version already prints the form that dpkg and rpm sort correctly
release: "1"
section: admin
priority: optional
maintainer: The ftagent authors <no-address@ftagent.invalid>
description: |-
  high availability for KVM guests under libvirt
  ftagent mirrors the disks of a guest to hosts in other racks, and needs
  neither shared storage nor fence devices. If the guest's host or its whole
  rack fails, the guest boots from a replica without losing any acknowledged
  write. ftagent runs on every host, and ftctl is its command-line tool.
vendor: The ftagent authors
license: Apache-2.0
umask: 0o022
changelog: dist/changelog.yaml
# packaging/build adds the manual pages and the documentation to this list.
contents:
  - {src: dist/ftagent, dst: /usr/sbin/ftagent, file_info: {mode: 0755}}
  - {src: dist/ftctl, dst: /usr/bin/ftctl, file_info: {mode: 0755}}
  - {src: systemd/ftagent.service, dst: /lib/systemd/system/ftagent.service, packager: deb}
  - {src: systemd/ftagent.service, dst: /usr/lib/systemd/system/ftagent.service, packager: rpm}
  - {src: systemd/ftagent-certificates.service, dst: /lib/systemd/system/ftagent-certificates.service, packager: deb}
  - {src: systemd/ftagent-certificates.service, dst: /usr/lib/systemd/system/ftagent-certificates.service, packager: rpm}
  - {src: systemd/ftagent-certificates.timer, dst: /lib/systemd/system/ftagent-certificates.timer, packager: deb}
  - {src: systemd/ftagent-certificates.timer, dst: /usr/lib/systemd/system/ftagent-certificates.timer, packager: rpm}
  - {src: systemd/ftagent-install.service, dst: /lib/systemd/system/ftagent-install.service, packager: deb}
  - {src: systemd/ftagent-install.service, dst: /usr/lib/systemd/system/ftagent-install.service, packager: rpm}
  - {src: systemd/ftagent-install.path, dst: /lib/systemd/system/ftagent-install.path, packager: deb}
  - {src: systemd/ftagent-install.path, dst: /usr/lib/systemd/system/ftagent-install.path, packager: rpm}
  - {src: systemd/ftagent-relay.service, dst: /lib/systemd/system/ftagent-relay.service, packager: deb}
  - {src: systemd/ftagent-relay.service, dst: /usr/lib/systemd/system/ftagent-relay.service, packager: rpm}
  - {src: systemd/ftagent-volumes.socket, dst: /lib/systemd/system/ftagent-volumes.socket, packager: deb}
  - {src: systemd/ftagent-volumes.socket, dst: /usr/lib/systemd/system/ftagent-volumes.socket, packager: rpm}
  - {src: systemd/ftagent-volumes@.service, dst: /lib/systemd/system/ftagent-volumes@.service, packager: deb}
  - {src: systemd/ftagent-volumes@.service, dst: /usr/lib/systemd/system/ftagent-volumes@.service, packager: rpm}
  - {src: systemd/ftagent-address.socket, dst: /lib/systemd/system/ftagent-address.socket, packager: deb}
  - {src: systemd/ftagent-address.socket, dst: /usr/lib/systemd/system/ftagent-address.socket, packager: rpm}
  - {src: systemd/ftagent-address@.service, dst: /lib/systemd/system/ftagent-address@.service, packager: deb}
  - {src: systemd/ftagent-address@.service, dst: /usr/lib/systemd/system/ftagent-address@.service, packager: rpm}
  - {src: systemd/ftagent-relay.socket, dst: /lib/systemd/system/ftagent-relay.socket, packager: deb}
  - {src: systemd/ftagent-relay.socket, dst: /usr/lib/systemd/system/ftagent-relay.socket, packager: rpm}
  - {src: systemd/ftagent-archive.service, dst: /lib/systemd/system/ftagent-archive.service, packager: deb}
  - {src: systemd/ftagent-archive.service, dst: /usr/lib/systemd/system/ftagent-archive.service, packager: rpm}
  - {src: systemd/ftagent-shutdown.service, dst: /lib/systemd/system/ftagent-shutdown.service, packager: deb}
  - {src: systemd/ftagent-shutdown.service, dst: /usr/lib/systemd/system/ftagent-shutdown.service, packager: rpm}
  - {src: systemd/ftagent.sysusers, dst: /usr/lib/sysusers.d/ftagent.conf}
  - {src: systemd/ftagent.tmpfiles, dst: /usr/lib/tmpfiles.d/ftagent.conf}
  - {dst: /etc/ftagent, type: dir, file_info: {mode: 0750}}
  - {src: ftagent.toml, dst: /etc/ftagent/ftagent.toml, type: config|noreplace, file_info: {mode: 0640}}
  - {src: libvirt/ftagent-hook, dst: /etc/libvirt/hooks/qemu.d/50-ftagent, type: config|noreplace, file_info: {mode: 0755}}
  - {src: apparmor/libvirt-qemu, dst: /etc/apparmor.d/abstractions/libvirt-qemu.d/ftagent, type: config, packager: deb}
  - {src: selinux/ftagent.cil, dst: /usr/share/selinux/packages/ftagent.cil, packager: rpm}
  - {src: polkit/50-ftagent.rules, dst: /usr/share/polkit-1/rules.d/50-ftagent.rules}
  - {src: firewall/ftagent.xml, dst: /usr/lib/firewalld/services/ftagent.xml}
  - {src: firewall/ftagent-migration.xml, dst: /usr/lib/firewalld/services/ftagent-migration.xml}
  - {src: firewall/ftagent.ufw, dst: /etc/ufw/applications.d/ftagent, type: config, packager: deb}
  - {src: dist/completions/ftctl, dst: /usr/share/bash-completion/completions/ftctl}
  - {src: dist/completions/_ftctl, dst: /usr/share/zsh/vendor-completions/_ftctl, packager: deb}
  - {src: dist/completions/_ftctl, dst: /usr/share/zsh/site-functions/_ftctl, packager: rpm}
  - {src: dist/completions/ftctl.fish, dst: /usr/share/fish/vendor_completions.d/ftctl.fish}
  - {src: copyright, dst: /usr/share/doc/ftagent/copyright, packager: deb}
  - {src: systemd/colo.conf, dst: /usr/share/doc/ftagent/examples/colo.conf, packager: deb}
  - {src: systemd/colo.conf, dst: /usr/share/doc/ftagent/examples/colo.conf, type: doc, packager: rpm}
  - {src: prometheus/ftagent.rules.yml, dst: /usr/share/doc/ftagent/examples/ftagent.rules.yml, packager: deb}
  - {src: prometheus/ftagent.rules.yml, dst: /usr/share/doc/ftagent/examples/ftagent.rules.yml, type: doc, packager: rpm}
  - {src: prometheus/grafana.json, dst: /usr/share/doc/ftagent/examples/grafana.json, packager: deb}
  - {src: prometheus/grafana.json, dst: /usr/share/doc/ftagent/examples/grafana.json, type: doc, packager: rpm}
  - {src: promote/promote-postgresql, dst: /usr/share/doc/ftagent/examples/promote-postgresql, file_info: {mode: 0644}, packager: deb}
  - {src: promote/promote-postgresql, dst: /usr/share/doc/ftagent/examples/promote-postgresql, file_info: {mode: 0644}, type: doc, packager: rpm}
  - {src: lintian-overrides, dst: /usr/share/lintian/overrides/ftagent, packager: deb}
  - {src: systemd/watchdog.conf, dst: /usr/share/doc/ftagent/examples/watchdog.conf, packager: deb}
  - {src: systemd/watchdog.conf, dst: /usr/share/doc/ftagent/examples/watchdog.conf, type: doc, packager: rpm}
  - {src: ../LICENSE, dst: /usr/share/licenses/ftagent/LICENSE, type: license, packager: rpm}
  - {src: dist/third-party-licenses.txt, dst: /usr/share/doc/ftagent/third-party-licenses.txt, packager: deb}
  - {src: dist/third-party-licenses.txt, dst: /usr/share/licenses/ftagent/third-party-licenses.txt, type: license, packager: rpm}
scripts:
  postinstall: scripts/postinstall.sh
  preremove: scripts/preremove.sh
  postremove: scripts/postremove.sh
# The hypervisor is only recommended, because witnesses and archives do not need it.
overrides:
  deb:
    depends: [adduser, systemd]
    recommends: ["libvirt-daemon-system (>= 7.0)", libvirt-clients, qemu-system-x86, qemu-utils]
    suggests: [fence-agents, virt-viewer, guestfish]
  rpm:
    depends: [systemd]
    recommends: ["libvirt-daemon-kvm >= 7.0", libvirt-client, qemu-img]
    suggests: [fence-agents-all, libguestfs]
rpm:
  group: System Environment/Daemons
  summary: High availability for KVM guests under libvirt
  buildhost: reproducible
  compression: gzip
deb:
  breaks: ["libvirt-daemon (<< 7.0)"]
  compression: gzip # xz would make the package 10% smaller, but takes nfpm half a minute
