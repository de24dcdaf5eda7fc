package ft

// OverlaysRule is the command that lets QEMU open the overlays of a COLO secondary if AppArmor denies that.
const OverlaysRule = "echo 'include if exists <abstractions/libvirt-qemu.d/ftagent>' >>/etc/apparmor.d/local/abstractions/libvirt-qemu"
