package hostparts

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/machine/virtxml/credentials"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/secondary"
	"ftagent/internal/machine/virtxml/xmltest"
	"ftagent/internal/machine/virtxml/xmltree"

	"github.com/google/go-cmp/cmp"
)

// hostWith returns a host with an address that meets all needs but these, as far as a real one can tell.
func hostWith(address string, lacks ...Need) *Host {
	own := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/8"), netip.MustParsePrefix(address + "/24")}
	return &Host{
		Addresses: func() []netip.Prefix { return own }, CPUs: func() string { return "0-3" },
		Shared: func(file string) bool { return strings.HasPrefix(file, "/srv/nfs/") },
		Meets: func(n Need) Availability {
			switch {
			case slices.Contains(lacks, n):
				return Unmet
			case n.Kind == NeedAddress:
				return MetIf(CanListenOn(netip.MustParseAddr(n.Name), own))
			case needKinds[n.Kind].problem == "":
				return Unchecked
			}
			return met
		},
	}
}

func domainWith(top, devices string) string {
	return "<domain type='kvm'><name>web</name><metadata><app xmlns='urn:app'>a &amp; b</app></metadata>" + top + "<devices>" + devices + "</devices></domain>"
}

func adapted(t *testing.T, doc string, h *Host, use ft.Use, failed int) ft.Adaptation {
	t.Helper()
	a, _, err := Adapt(doc, h, use, failed)
	if err != nil {
		t.Fatal(err)
	}
	if again, _, err := Adapt(a.Definition, h, use, failed); err != nil || again.Changed {
		t.Errorf("%v: adapted twice, it changes again:\n%s", err, again.Definition)
	}
	return a
}

// settings returns the attributes and texts of a definition with their paths, without our metadata.
func settings(t *testing.T, doc string) (all []string) {
	t.Helper()
	domain, err := xmltree.Parse(doc)
	if err != nil {
		t.Fatal(err)
	}
	var walk func(string, *xmltree.Tag)
	walk = func(path string, e *xmltree.Tag) {
		all = append(all, path+"="+e.Get(""))
		for _, a := range e.Attrs {
			all = append(all, path+"@"+a[0]+"="+a[1])
		}
		for _, c := range e.All("*") {
			walk(path+"/"+c.Name, c)
		}
	}
	walk("", domain.Drop("metadata/adapted"))
	slices.Sort(all)
	return all
}

func vnc(attrs, address string) string {
	return "<graphics type='vnc' " + attrs + " listen='" + address + "' passwd='secret'><listen type='address' address='" + address + "'/></graphics>"
}

func nic(kind, content string) string {
	return "<interface type='" + kind + "'><mac address='52:54:00:00:00:01'/>" + content + "</interface>"
}

func TestEachPartOfAHostIsAdaptedOrNamed(t *testing.T) {
	const fixed, nicName = "port='5901' autoport='no'", "interface 52:54:00:00:00:01: "
	const ofNIC = " (interface 52:54:00:00:00:01)"
	tests := []struct {
		name, top, devices string
		lacks              Need
		failed             int
		note, has, gone    string // of the adapted definition
		degraded           string
		yields             bool
	}{
		{
			name: "fixed port", devices: vnc(fixed, "127.0.0.1"), lacks: Need{NeedPort, "5901"}, yields: true,
			note: "VNC console: port 5901 is in use, so libvirt chooses its port", has: "@autoport=yes", gone: "5901",
		},
		{
			name: "only TLS", devices: "<graphics type='spice' tlsPort='5901' autoport='no'><listen type='address'/></graphics>", lacks: Need{NeedPort, "5901"}, yields: true,
			note: "SPICE console: port 5901 is in use, so libvirt chooses its port", has: "@defaultMode=secure", gone: "5901",
		},
		{
			name: "WebSocket", devices: vnc("autoport='yes' websocket='5700'", "0.0.0.0"), lacks: Need{NeedPort, "5700"}, yields: true,
			note: "VNC console: port 5700 is in use, so it has no WebSocket", has: "@listen=0.0.0.0", gone: "5700",
		},
		{
			name: "own address", devices: vnc("autoport='yes'", "10.0.0.1"),
			note: "VNC console: 10.0.0.1 is not an address of the host, so it listens on 10.0.0.3", has: "listen@address=10.0.0.3", gone: "10.0.0.1",
		},
		{
			name: "network", devices: "<graphics type='vnc' autoport='yes'><listen type='network' network='admin'/></graphics>", lacks: Need{NeedNetwork, "admin"},
			note: "VNC console: the libvirt network admin is not active, so it listens on 127.0.0.1", has: "@listen=127.0.0.1", gone: "admin",
		},
		{
			name: "socket", devices: "<graphics type='vnc' socket='/run/x/vnc'><listen type='socket' socket='/run/x/vnc'/></graphics>", lacks: Need{NeedPath, "/run/x/vnc"},
			note: "VNC console: /run/x/vnc is in a directory that does not exist, so libvirt chooses its socket", has: "listen@type=socket", gone: "/run/x",
		},
		{
			name: "telnet", lacks: Need{NeedPort, "4555"}, yields: true,
			devices: "<serial type='tcp'><source mode='bind' host='127.0.0.1' service='4555'/><protocol type='telnet'/><target port='1'/></serial>",
			note:    "serial port 1: port 4555 is in use, so it is a terminal for virsh console", has: "serial@type=pty", gone: "telnet",
		},
		{
			name: "telnet on its own address", devices: "<serial type='tcp'><source mode='bind' host='10.0.0.1' service='4555'/></serial>", yields: true,
			note: "serial port 0: 10.0.0.1 is not an address of the host, so it listens on 10.0.0.3", has: "@service=4555", gone: "10.0.0.1",
		},
		{
			name: "one of two", lacks: Need{NeedPort, "1"}, yields: true, has: "@host=10.0.0.3", gone: "10.0.0.1",
			devices: "<redirdev type='tcp'><source mode='bind' host='127.0.0.1' service='1'/></redirdev><redirdev type='tcp'><source mode='bind' host='10.0.0.1' service='2'/></redirdev>",
		},
		{
			name: "UDP", devices: "<parallel type='udp'><source mode='bind' service='99'/><source mode='connect' host='h' service='98'/></parallel>", lacks: Need{NeedUDP, "99"}, yields: true,
			note: "parallel port 0: UDP port 99 is in use, so it is not connected", has: "parallel@type=null", gone: "99",
		},
		{
			name: "file", devices: "<serial type='file'><source path='/srv/nfs/log'/></serial>", lacks: Need{NeedPath, "/srv/nfs/log"}, yields: true,
			note: "serial port 0: /srv/nfs/log is in a directory that does not exist, so it is a terminal for virsh console", has: "serial@type=pty", gone: "nfs",
		},
		{
			name: "log", devices: "<console type='pty'><log file='/x/log'/><target type='virtio' port='0'/></console>", lacks: Need{NeedPath, "/x/log"},
			note: "console 0: /x/log is in a directory that does not exist, so it has no log", has: "console@type=pty", gone: "/x/log",
		},
		{
			name: "channel", devices: "<channel type='unix'><source mode='bind' path='/x/ga'/><target type='virtio' name='ga'/></channel>", lacks: Need{NeedPath, "/x/ga"},
			note: "channel ga: /x/ga is in a directory that does not exist, so libvirt chooses its socket", has: "source@mode=bind", gone: "/x/ga",
		},
		{
			name: "pipe", devices: "<smartcard mode='passthrough' type='pipe'><source path='/x/p'/></smartcard>", failed: 2, yields: true,
			note: "smartcard: a start with /x/p has failed, so it is not connected", has: "smartcard@type=null", gone: "/x/p",
		},
		{
			name: "entropy", devices: "<rng model='virtio'><backend model='random'>/dev/hwrng</backend></rng>", lacks: Need{NeedDevice, "/dev/hwrng"}, yields: true,
			note: "rng: /dev/hwrng does not exist, so it reads /dev/urandom", has: "backend=/dev/urandom", gone: "hwrng",
		},
		{
			name: "CID", devices: "<vsock><cid auto='no' address='7'/></vsock>", failed: 2, yields: true,
			note: "vsock: a start with CID 7 has failed, so it has CID 1073741824", has: "@address=1073741824", gone: "=7",
		},
		{
			name: "audio", devices: "<audio id='1' type='alsa'><output dev='/dev/dsp'/></audio>", failed: 2, yields: true,
			note: "audio: a start with the host's alsa has failed, so it has no audio", has: "audio@type=none", gone: "dsp",
		},
		{
			name: "input", devices: "<input type='tablet'/><input type='evdev'><source dev='/dev/input/event9'/></input>", lacks: Need{NeedDevice, "/dev/input/event9"}, yields: true,
			note: "input: /dev/input/event9 does not exist, so the setting is omitted", has: "@type=tablet", gone: "evdev",
		},
		{
			name: "tap name", devices: nic("bridge", "<target dev='web0'/>"), lacks: Need{NeedName, "web0"}, yields: true,
			note: nicName + "the name web0 is in use, so libvirt names its device", has: "@type=bridge", gone: "web0",
		},
		{
			name: "own tap", devices: nic("ethernet", "<target dev='web0' managed='no'/>"), lacks: Need{NeedTap, "web0"}, yields: true,
			degraded: "the tap device web0 does not exist" + ofNIC, has: "@type=ethernet", gone: "web0",
		},
		{
			name: "tunnel", devices: nic("server", "<source port='5558'/>"), lacks: Need{NeedPort, "5558"}, yields: true,
			degraded: "port 5558 is in use" + ofNIC, has: "@type=ethernet", gone: "5558",
		},
		{
			name: "passt", devices: nic("user", "<backend type='passt'/><portForward proto='tcp'><range start='8000' end='8009'/></portForward>"), yields: true,
			lacks: Need{NeedPort, "8005"}, degraded: "port 8005 is in use" + ofNIC, has: "@type=passt", gone: "portForward",
		},
		{
			name: "pinning", top: "<vcpu cpuset='40'>2</vcpu><cputune><vcpupin vcpu='0' cpuset='2'/><vcpupin vcpu='1' cpuset='40'/></cputune>", lacks: Need{NeedCPUs, "40"},
			note: "CPU pinning: the CPU set 40 includes CPUs that the host does not have, so it runs on any CPU", has: "vcpupin@cpuset=2", gone: "40",
		},
		{
			name: "partition", top: "<resource><partition>/gold</partition></resource>", failed: 2,
			note: "resource partition: a start with /gold has failed, so the setting is omitted", has: "/resource", gone: "gold",
		},
		{name: "filter", devices: nic("bridge", "<filterref filter='web'/>"), lacks: Need{NeedFilter, "web"}, degraded: "the network filter web is not defined" + ofNIC, has: "@filter=web"},
		{name: "label", top: "<seclabel type='dynamic' model='selinux'/>", lacks: Need{NeedModel, "selinux"}, degraded: "the security driver selinux is not in use (seclabel)", has: "selinux"},
		{name: "ACPI", top: "<os><acpi><table type='slic'>/x/slic</table></acpi></os>", lacks: Need{NeedFile, "/x/slic"}, degraded: "/x/slic does not exist (os)", has: "/x/slic"},
		{
			name: "GPU", devices: "<graphics type='egl-headless'/>", lacks: Need{NeedFile, "/dev/dri/renderD*"},
			degraded: "/dev/dri/renderD* does not exist (EGL-HEADLESS console)", has: "egl-headless",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			doc, own, other := domainWith(tt.top, tt.devices), hostWith("10.0.0.1"), hostWith("10.0.0.3", tt.lacks)
			if a := adapted(t, doc, own, ft.UseBoot, 0); a.Definition != doc || a.Changed || a.Lacks != "" {
				t.Errorf("on its own host it is %+v", a)
			}
			a := adapted(t, doc, other, ft.UseBoot, tt.failed)
			if a.Lacks != tt.degraded || tt.note != "" && !slices.Equal(a.Notes, []string{tt.note}) {
				t.Errorf("it lacks %q with the notes %q, want %q and %q", a.Lacks, a.Notes, tt.degraded, tt.note)
			}
			if has := strings.Join(settings(t, a.Definition), "\n"); !strings.Contains(has, tt.has) || tt.gone != "" && strings.Contains(has, tt.gone) {
				t.Errorf("want %s, and not %q:\n%s", tt.has, tt.gone, has)
			}
			if strings.Count(a.Definition, "secret") != strings.Count(doc, "secret") {
				t.Errorf("the password is lost, or in the metadata:\n%s", a.Definition)
			}
			if got := NeedsOf(a.Definition).Notes; !slices.Equal(got, a.Notes) {
				t.Errorf("its definition tells %q, want %q", got, a.Notes)
			}
			waits := adapted(t, a.Definition, own, ft.UseWait, 0)
			if held := slices.ContainsFunc(NeedsOf(waits.Definition).All, own.replicaMustOmit); held || waits.Definition == doc && tt.yields {
				t.Errorf("a waiting replica holds %v", NeedsOf(waits.Definition).All)
			}
			if why, err := RestartReason(doc, doc, hostWith("10.0.0.1"), ft.UseWait); err != nil || (why != "") != tt.yields {
				t.Errorf("a process with the owner's settings is restarted because of %q, %v; want that: %v", why, err, tt.yields)
			}
			if why, err := RestartReason(waits.Definition, doc, hostWith("10.0.0.1"), ft.UseWait); err != nil || why != "" {
				t.Errorf("it is restarted again: %s, %v", why, err)
			}
			if why, err := RestartReason(waits.Definition, doc, own, ft.UseReceive); err != nil || (why != "") != tt.yields {
				t.Errorf("before a switchover it is restarted because of %q, %v; want that: %v", why, err, tt.yields)
			}
			back := adapted(t, waits.Definition, own, ft.UseReceive, 0)
			if diff := cmp.Diff(settings(t, doc), settings(t, back.Definition)); diff != "" || strings.Contains(back.Definition, adaptedSpace) {
				t.Errorf("back on its own host (-want +got):\n%s\n%s", diff, back.Definition)
			}
		})
	}
}

func TestWhatLibvirtChoosesIsLeftAlone(t *testing.T) {
	doc := domainWith("<resource><partition>/machine</partition></resource><seclabel type='dynamic' model='dac'><label>+1:+1</label></seclabel>",
		vnc("port='5900' autoport='yes'", "127.0.0.1")+nic("bridge", "<target dev='vnet3'/>")+"<vsock><cid auto='yes' address='3'/></vsock>"+
			"<serial type='pty'><source path='/dev/pts/1'/></serial><rng><backend model='random'>/dev/urandom</backend></rng><audio type='spice'/>"+
			"<channel type='unix'><source mode='bind' path='/run/libvirt/qemu/channel/3-web/ga'/></channel>"+
			"<channel type='unix'><source mode='bind' path='/var/lib/libvirt/qemu/channel/target/domain-3-web/ga'/></channel>")
	for _, use := range []ft.Use{ft.UseWait, ft.UseReceive, ft.UseBoot} {
		if a := adapted(t, doc, hostWith("10.0.0.3"), use, ft.FailedForAll); a.Changed {
			t.Errorf("use %d: %s", use, a.Definition)
		}
	}
}

func TestTheHostsOwnGuestsComeFirst(t *testing.T) {
	h := hostWith("10.0.0.3")
	h.Others = map[Need]string{}
	for _, n := range NeedsOf(domainWith("", vnc("port='5901' autoport='no'", "127.0.0.1"))).All {
		h.Others[n] = "mail"
	}
	want := []string{"VNC console: guest mail is using port 5901, so libvirt chooses its port"}
	if a := adapted(t, domainWith("", vnc("port='5901' autoport='no'", "127.0.0.1")), h, ft.UseBoot, 0); !slices.Equal(a.Notes, want) {
		t.Errorf("notes %q, want %q", a.Notes, want)
	}
	auto := domainWith("", vnc("port='-1' autoport='yes'", "127.0.0.1"))
	if a := adapted(t, auto, h, ft.UseWait, 0); !strings.Contains(a.Definition, "<listen type='none'/>") {
		t.Errorf("libvirt may give a replica the port of mail:\n%s", a.Definition)
	}
	for port, restart := range map[string]bool{"5900": false, "5901": true} {
		if why, err := RestartReason(strings.Replace(auto, "-1", port, 1), auto, h, ft.UseWait); err != nil || (why != "") != restart {
			t.Errorf("a replica with port %s is restarted because of %q, %v; want that: %v", port, why, err, restart)
		}
	}
}

// libvirt chooses the lowest CID that no running guest has.
func TestAReplicaLeavesTheCIDOfAGuestThatIsShutOff(t *testing.T) {
	h := hostWith("10.0.0.3")
	h.Others = map[Need]string{{needCID, "3"}: "mail"}
	withCID := func(uuid, attrs string) string {
		return domainWith("<uuid>"+uuid+"</uuid>", "<vsock><cid "+attrs+"/></vsock>")
	}
	for want, doc := range map[string]string{"1626815469": withCID("1", "auto='yes'"), "1186295683": withCID("2", "auto='no' address='7'")} {
		waits := adapted(t, doc, h, ft.UseWait, 0).Definition
		if !strings.Contains(waits, "<cid auto='no' address='"+want+"'/>") {
			t.Errorf("want CID %s:\n%s", want, waits)
		}
		if diff := cmp.Diff(settings(t, doc), settings(t, adapted(t, waits, h, ft.UseBoot, 0).Definition)); diff != "" {
			t.Errorf("after a failover (-want +got):\n%s", diff)
		}
	}
	for cid, restart := range map[string]bool{"3": true, "4": false} {
		if why, err := RestartReason(withCID("1", "auto='yes' address='"+cid+"'"), withCID("1", "auto='yes'"), h, ft.UseWait); err != nil || (why != "") != restart {
			t.Errorf("a replica with CID %s is restarted because of %q, %v; want that: %v", cid, why, err, restart)
		}
	}
}

// libvirt leaves <listen> out of the description of a transient guest that has the default address, and adds it to a definition.
func TestAConsoleWithoutAListenerGetsItsPortBack(t *testing.T) {
	const listen = "<listen type='address'/>"
	for was, is := range map[string]string{"": listen, listen: ""} {
		doc := domainWith("", "<graphics type='vnc' port='5901' autoport='no'>"+was+"<mouse/></graphics>")
		moved := adapted(t, doc, hostWith("10.0.0.3", Need{NeedPort, "5901"}), ft.UseBoot, 0).Definition
		back := adapted(t, strings.Replace(moved, was+"<mouse/>", is+"<mouse/>", 1), hostWith("10.0.0.1"), ft.UseBoot, 0).Definition
		if !slices.Contains(NeedsOf(back).All, Need{NeedPort, "5901"}) {
			t.Errorf("back on its own host:\n%s", back)
		}
	}
}

func TestAnEditOfAnAdaptedPartStays(t *testing.T) {
	a := adapted(t, domainWith("", vnc("port='5901' autoport='no'", "192.168.0.1")), hostWith("10.0.0.3", Need{NeedPort, "5901"}), ft.UseBoot, 0)
	if !strings.Contains(a.Definition, "address='127.0.0.1'") {
		t.Fatalf("the console is open to another network:\n%s", a.Definition)
	}
	edited := strings.ReplaceAll(a.Definition, "'127.0.0.1'", "'0.0.0.0'")
	got := adapted(t, edited, hostWith("192.168.0.1"), ft.UseBoot, 0).Definition
	if diff := cmp.Diff(settings(t, domainWith("", vnc("port='5901' autoport='no'", "0.0.0.0"))), settings(t, got)); diff != "" {
		t.Errorf("want the owner's first port and last address (-want +got):\n%s", diff)
	}
}

func TestWhatAStartMustNotWaitForOrTake(t *testing.T) {
	doc := domainWith("", "<redirdev bus='usb' type='tcp'><source mode='connect' host='desk' service='4000'/></redirdev><hostdev type='usb'/>")
	a := adapted(t, doc, hostWith("10.0.0.3"), ft.UseBoot, 0)
	if has := strings.Join(settings(t, a.Definition), "\n"); !strings.Contains(has, "reconnect@enabled=yes") || strings.Contains(has, "hostdev") {
		t.Errorf("want a connection in the background, and no device of this host:\n%s", has)
	}
	if want := "a device of its own host is in its definition (host device)"; a.Lacks != want {
		t.Errorf("it lacks %q, want %q", a.Lacks, want)
	}
	if next := adapted(t, a.Definition, hostWith("10.0.0.4"), ft.UseBoot, 0); next.Lacks != "" {
		t.Errorf("its next replica lacks what the guest does without: %s", next.Lacks)
	}
}

func TestARunningGuestKeepsItsNetwork(t *testing.T) {
	doc := domainWith("", nic("server", "<source port='5558'/>"))
	if a := adapted(t, doc, hostWith("10.0.0.3", Need{NeedPort, "5558"}), ft.UseReceive, ft.FailedForAll); a.Changed || a.Lacks == "" {
		t.Errorf("it would move to %+v", a)
	}
}

// A start can fail for a reason that passes. The next one must not succeed without the guest's network.
func TestFailedStartsCostNoNetworkThatTheHostCanGive(t *testing.T) {
	doc := domainWith("", nic("server", "<source port='5558'/>"))
	if a := adapted(t, doc, hostWith("10.0.0.3"), ft.UseBoot, ft.FailedForAll); a.Changed {
		t.Errorf("it would start as %s", a.Definition)
	}
}

func TestWhatCannotBeCheckedMustHaveBeenTried(t *testing.T) {
	doc := domainWith("<seclabel type='static' model='dac'><label>web:web</label></seclabel>", "")
	for runs, degraded := range map[string]bool{doc: false, domainWith("", ""): true} {
		h := hostWith("10.0.0.3")
		h.Process = new(NeedsOf(runs))
		if a := adapted(t, doc, h, ft.UseBoot, 0); strings.Contains(a.Lacks, "web:web") != degraded {
			t.Errorf("it lacks %q with the process %s", a.Lacks, runs)
		}
	}
}

func TestAReplicaHasItsOwnersNamesAndPasswords(t *testing.T) {
	const spice = `<graphics type="spice" autoport="yes" passwd="third"></graphics>`
	runs := strings.Replace(xmltest.GuestWith(t, nil, xmltest.LocalDisk+vnc("autoport='yes'", "127.0.0.1")), "<model ", "<target dev='web0'/><model ", 1)
	g, err := secondary.Read(runs, diskxml.Storage{}, fstest.MapFS{})
	if err != nil {
		t.Fatal(err)
	}
	home := strings.NewReplacer("passwd='secret'", `passwd="second"`, "</devices>", spice+"</devices>").Replace(runs) // as libvirtxml writes it
	doc, err := g.Secondary(*xmltest.ReplicaMark(), &wire.OriginalDomain{Definition: home}, "br-colo", "10.0.0.2", ft.Ports{Migrate: 1, Mirror: 2, Compare: 3, NBD: 4})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(NeedsOf(doc).All, Need{NeedName, "web0"}) {
		t.Errorf("after a switchover its tap device has another name:\n%s", doc)
	}
	replica, err := secondary.Read(doc, diskxml.Storage{}, fstest.MapFS{})
	if err != nil {
		t.Fatal(err)
	}
	stored, err := replica.OriginalDefinition(ft.PairMetadata{})
	if err != nil || strings.Contains(stored.Definition, "passwd") {
		t.Errorf("%v: its metadata have a password:\n%s", err, stored.Definition)
	}
	if diff := cmp.Diff(settings(t, home), settings(t, credentials.WithPasswords(stored.Definition, doc))); diff != "" {
		t.Errorf("after a failover (-want +got):\n%s", diff)
	}
	if why, err := RestartReason(runs, doc, hostWith("10.0.0.3"), ft.UseReceive); err != nil || why == "" {
		t.Errorf("%v: the guest would move into a process with the old password", err)
	}
}
