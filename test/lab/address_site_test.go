//go:build lab

package lab

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// routedSite is a lab like a set of rented servers. The guest web is on a routed network that ends at its host, and br0 is only
// the host's uplink. Clients reach the guest through the host to which a mock of the provider routes its address.
type routedSite struct{ protectedGuest }

// loggingHook logs each call, and then runs the packaged example. A call hangs while the file hang-ACTION exists, and the file
// hang-ACTION-once makes only the next call hang.
const loggingHook = `#!/bin/sh
echo "$1 $FTAGENT_REASON $FTAGENT_GENERATION $FTAGENT_OTHER_HOST" >>/var/log/address.log
if rm "/var/log/hang-$1-once" 2>/dev/null || [ -e "/var/log/hang-$1" ]; then
	echo "waiting for the provider"
	: >"/var/log/hanging-$1"
	sleep 600
fi
exec sh /etc/ftagent/failover-ip "$1"
`

func uplinkAddress(h ft.HostID) string { return fmt.Sprintf("10.78.0.%d", 11+slices.Index(hosts, h)) }

// shellOn runs a script on a host. The arguments are available as $1 and so on.
func shellOn(t *testing.T, h ft.HostID, script string, args ...string) string {
	t.Helper()
	return lab(t, append([]string{"exec", string(h), "sh", "-ec", script, "sh"}, args...)...)
}

// codeInManual returns the first code block of a language in docs/networking.md.
func codeInManual(t *testing.T, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/networking.md")
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(string(page))[1]
}

// newRoutedSite starts the provider, and defines the guest web on a host. The guest has no address hook yet.
func newRoutedSite(t *testing.T, at ft.HostID) *routedSite {
	t.Helper()
	t.Cleanup(func() { // This runs after the guests have been removed.
		_ = labErr("client", "ip", "route", "del", guestAddress) // The test may have failed before the route existed.
		for _, h := range hosts {
			shellOn(t, h, `rm -rf /etc/ftagent/address.d /etc/libvirt/hooks/qemu.d/60-log /var/log/hang* /var/log/address.log /var/log/libvirt-hook.log
				virsh -q net-destroy routed || true; virsh -q net-undefine routed || true; ip addr flush dev br0`)
		}
	})
	withSettings(t, "FTLAB_FAILOVER=auto")
	t.Cleanup(func() {
		for _, h := range hosts {
			if t.Failed() && labErr("exec", string(h), "test", "-e", "/var/log/address.log") == nil {
				t.Logf("the calls on %s:\n%s", h, shellOn(t, h, "cat /var/log/address.log"))
			}
		}
	})
	s := &routedSite{protectedGuest{at: "host-a"}}
	provider := exec.Command("./lab", "client", "python3", "lib/provider.py", "10.78.0.1")
	network := codeInManual(t, "xml")
	for _, h := range hosts {
		shellOn(t, h, `mkdir -p /var/lib/libvirt/dnsmasq; echo "$1" >/run/routed.xml; virsh -q net-define /run/routed.xml`, network)
		s.connect(t, h)
		provider.Args = append(provider.Args, string(h)+"="+uplinkAddress(h))
	}
	if err := provider.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = provider.Process.Kill()
		_ = provider.Wait() // It reports the signal.
	})
	definition, err := exec.Command("./mkdom", "web", "--memory", "128", "--serve", guestAddress+"/24", "--disk", "/var/lib/libvirt/images/web.qcow2:qcow2").Output()
	if err != nil {
		t.Fatal(err)
	}
	definition = regexp.MustCompile(`<uuid>.*</uuid>`).ReplaceAll(definition, nil)
	onNetwork := strings.NewReplacer("type='bridge'", "type='network'", "bridge='br0'", "network='routed'").Replace(string(definition))
	shellOn(t, at, `qemu-img create -q -f qcow2 /var/lib/libvirt/images/web.qcow2 64M; virsh -q pool-refresh default
		echo "$1" >/run/web.xml; virsh -q define /run/web.xml`, onNetwork)
	s.settled(t)
	return s
}

// connect sets up the network of a host that has just booted. The lab's guest has no default route, so the host answers the
// guest's ARP requests for its clients.
func (*routedSite) connect(t *testing.T, h ft.HostID) {
	t.Helper()
	shellOn(t, h, `ip addr add "$1/24" dev br0; virsh -q net-start routed; echo 1 >/proc/sys/net/ipv4/conf/virbr-routed/proxy_arp`, uplinkAddress(h))
}

// installLibvirtHook gives every host a libvirt hook that logs the guest's starts, and recognizes replicas as the manual explains.
func (*routedSite) installLibvirtHook(t *testing.T) {
	t.Helper()
	hook := "#!/bin/sh\n" + codeInManual(t, "sh") + `[ "$1 $2" != "web start" ] || echo start >>/var/log/libvirt-hook.log`
	for _, h := range hosts {
		shellOn(t, h, `: >/var/log/libvirt-hook.log; cd /etc/libvirt/hooks/qemu.d; printf %s "$1" >60-log; chmod 755 60-log`, hook)
	}
}

// installAddressHook gives every host the guest's address hook.
func (*routedSite) installAddressHook(t *testing.T) {
	t.Helper()
	example, err := os.ReadFile("../../packaging/address/address-failover-ip")
	if err != nil {
		t.Fatal(err)
	}
	edited := strings.NewReplacer("203.0.113.10", guestAddress, "https://api.example.com/v1", "http://10.78.0.1:8080").Replace(string(example))
	for _, h := range hosts {
		shellOn(t, h, `cd /etc/ftagent; umask 022; mkdir -p address.d; : >/var/log/address.log
			echo "Authorization: Bearer lab" >provider-token
			printf %s "$1" >failover-ip
			printf %s "$2" >hook; chmod 755 hook; mv hook address.d/web`, edited, loggingHook)
	}
}

// reachedOn waits until the provider routes the guest's address to a host, and the guest answers there.
func (*routedSite) reachedOn(t *testing.T, h ft.HostID) {
	t.Helper()
	eventually(t, 3*time.Minute, "the provider's route to "+string(h), func() error {
		if route := lab(t, "client", "ip", "route", "show", guestAddress); !strings.Contains(route, " via "+uplinkAddress(h)+" ") {
			return fmt.Errorf("the route is %q", route)
		}
		return nil
	})
	serves(t)
}

// withdrawnOn waits until a host has no route to the guest.
func (*routedSite) withdrawnOn(t *testing.T, h ft.HostID) {
	t.Helper()
	eventually(t, 2*time.Minute, "no route to the guest on "+string(h), func() error {
		if route := shellOn(t, h, `ip route show "$1"`, guestAddress); route != "" {
			return fmt.Errorf("the route is %q", route)
		}
		return nil
	})
}

// awaitHang waits until a call of the hook hangs on a host.
func (*routedSite) awaitHang(t *testing.T, h ft.HostID, action string) {
	t.Helper()
	eventually(t, 2*time.Minute, action+" to hang on "+string(h), func() error {
		return labErr("exec", string(h), "rm", "/var/log/hanging-"+action)
	})
}

// replicaHost waits until the guest has a current replica, and returns its host.
func (s *routedSite) replicaHost(t *testing.T, primary ft.HostID) (replica ft.HostID) {
	t.Helper()
	eventually(t, 3*time.Minute, "a current replica of the guest on "+string(primary), func() error {
		pair := s.line(t, "web")
		if pair.Primary.Host != primary || len(pair.Secondaries) == 0 || pair.Protection.State != ft.ProtectionProtected {
			return fmt.Errorf("%+v %+v", pair, pair.Protection)
		}
		replica = pair.FirstSecondary().Host
		return nil
	})
	return replica
}
