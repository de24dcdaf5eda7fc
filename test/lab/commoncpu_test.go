//go:build lab

package lab

import (
	"regexp"
	"strings"
	"testing"
)

// One host names another CPU. A guest must start and move with the command that doctor prints.
func TestTheCommonCPUModel(t *testing.T) {
	withSettings(t)
	shellOn(t, "host-d", "sed 's/^model name.*/model name : Another CPU/' /proc/cpuinfo >/run/cpuinfo; mount --bind /run/cpuinfo /proc/cpuinfo")
	t.Cleanup(func() { shellOn(t, "host-d", "umount /proc/cpuinfo") })
	p := &protectedGuest{at: "host-a"}
	p.settled(t)
	out, _, _ := ftctl(t, p.at, "doctor")
	t.Log(out)
	found := regexp.MustCompile(`virt-xml GUEST --edit --cpu ([^,]+),\S+`).FindStringSubmatch(out)
	if found == nil {
		fatalf(t, "doctor prints no virt-xml command")
	}
	shellOn(t, "host-b", "qemu-img create -q -f qcow2 /var/lib/libvirt/images/web.qcow2 64M")
	define(t, "host-b", "web", "--memory", "128", "--serve", guestAddress+"/24", "--disk", "/var/lib/libvirt/images/web.qcow2:qcow2")
	shellOn(t, "host-b", strings.Replace(found[0], "GUEST", "web", 1)+"; virsh -q destroy web; virsh -q start web")
	serves(t)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-d", "--yes")
	p.copied(t, "web", "host-d")
	p.ftctl(t, "switch", "web", "--yes")
	serves(t)
	if live := lab(t, "virsh", "host-d", "dumpxml", "web"); !strings.Contains(live, ">"+found[1]+"</model>") {
		errorf(t, "the guest does not have the model %s:\n%s", found[1], live)
	}
}
