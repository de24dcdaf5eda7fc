package setup

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/cluster/pki"
)

// fakeHost stands in for systemctl, virsh, virt-admin and the firewall's programs. Like systemd, it refuses to start a socket of a
// running service, and starts a service when a client uses its socket.
type fakeHost struct {
	t                               *testing.T
	root                            string
	guestDaemon                     string
	installed                       []string
	active, enabled                 map[string]bool
	resources                       map[string]string // The state of "pool-NAME" or "net-NAME": inactive, active or autostart.
	job, firewalld, routes, secrets string
	refusesTLS, refusesNAT          bool
	liveWorkers                     string
	stopped                         []string
	withAutostart                   []string // the running guests besides "my web", which has no autostart
}

const guestsScript = "initconfdir=\"%s\"\nON_BOOT=\"%s\"\nON_SHUTDOWN=\"%s\"\nPARALLEL_SHUTDOWN=0\ntest -f \"$initconfdir\"/libvirt-guests &&\n    . \"$initconfdir\"/libvirt-guests\n"

func newFakeHost(t *testing.T, daemons ...string) *fakeHost {
	h := &fakeHost{
		t: t, root: t.TempDir(), guestDaemon: daemons[0], installed: []string{"libvirt-guests.service"},
		active: map[string]bool{}, enabled: map[string]bool{}, resources: map[string]string{}, job: "None",
	}
	for _, daemon := range daemons {
		h.write("usr/sbin/"+daemon, "")
		h.write("etc/libvirt/"+daemon+".conf", "#max_workers = 20")
		for _, suffix := range []string{".service", ".socket", "-ro.socket", "-admin.socket", "-tcp.socket", "-tls.socket"} {
			h.installed = append(h.installed, daemon+suffix)
		}
		h.enabled[daemon+".socket"] = true
	}
	h.write("ftagent.toml", "[cluster]\ndata_dir = '"+h.root+"/data'\n")
	return h
}

// debian returns a host on which libvirtd is running a guest.
func debian(t *testing.T) *fakeHost {
	h := newFakeHost(t, "libvirtd")
	h.write("usr/lib/libvirt/libvirt-guests.sh", fmt.Sprintf(guestsScript, "/etc/default", "ignore", "shutdown"))
	for _, unit := range []string{"libvirtd.service", "libvirtd.socket", "libvirtd-ro.socket", "libvirtd-admin.socket", "libvirt-guests.service"} {
		h.active[unit], h.enabled[unit] = true, true
	}
	h.resources["net-default"] = "inactive"
	return h
}

// rhel returns a host on which the modular daemons were just installed, so that nothing is running.
func rhel(t *testing.T) *fakeHost {
	h := newFakeHost(t, "virtqemud", "virtproxyd", "virtstoraged", "virtnetworkd", "libvirtd")
	delete(h.enabled, "libvirtd.socket")
	h.write("usr/libexec/libvirt-guests.sh", fmt.Sprintf(guestsScript, "/etc/sysconfig", "start", "suspend"))
	h.write("etc/sysconfig/other", "")
	return h
}

func (h *fakeHost) write(file, content string) {
	path := filepath.Join(h.root, file)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o640)); err != nil {
		h.t.Fatal(err)
	}
}

func (h *fakeHost) read(file string) string {
	content, _ := os.ReadFile(filepath.Join(h.root, file))
	return string(content)
}

// state describes everything that a preparation may change.
func (h *fakeHost) state() string {
	state := fmt.Sprintln(h.active, h.enabled, h.resources, h.stopped, h.liveWorkers)
	filepath.WalkDir(filepath.Join(h.root, "etc"), func(path string, _ os.DirEntry, _ error) error {
		content, _ := os.ReadFile(path)
		state += path + "\n" + string(content)
		return nil
	})
	return state
}

func (h *fakeHost) run(ctx context.Context, name string, args ...string) (string, error) {
	switch line := name + " " + strings.Join(args, " "); {
	case name == "systemctl":
		return h.systemctl(args[0], args[1:])
	case name == "sh":
		return RunProgram(ctx, name, args...)
	case name == "virsh":
		return h.virsh(args[3], args[4:])
	case strings.HasPrefix(line, fmt.Sprintf("virt-admin --connect %s:///system server-threadpool-set %[1]s --max-workers ", h.guestDaemon)):
		h.liveWorkers = args[5]
		return "", nil
	case line == "ip -4 route show":
		return "default via 10.0.0.1 dev eth0\n128.0.0.0/1 dev tun0\n" + h.routes, nil
	case line == "firewall-cmd --list-services" && h.firewalld != "":
		return h.firewalld, nil
	case line == "firewall-cmd --list-services", line == "ufw status":
		return "", errors.New("not found")
	default:
		h.t.Fatalf("unexpected command: %s", line)
		return "", nil
	}
}

func (h *fakeHost) systemctl(verb string, units []string) (string, error) {
	if verb == "show" {
		word := func(isSet bool, yes, no string) string { return map[bool]string{true: yes, false: no}[isSet] }
		unit := units[1]
		return fmt.Sprintf("LoadState=%s\nActiveState=%s\nUnitFileState=%s\n", word(slices.Contains(h.installed, unit), "loaded", "not-found"),
			word(h.active[unit], "active", "inactive"), word(h.enabled[unit], "enabled", "disabled")), nil
	}
	starts := verb == "start" || units[0] == "--now"
	for _, unit := range slices.DeleteFunc(slices.Clone(units), func(u string) bool { return u == "--now" }) {
		if !slices.Contains(h.installed, unit) {
			return "", fmt.Errorf("no unit %s", unit)
		}
		switch verb {
		case "enable":
			h.enabled[unit] = true
		case "stop":
			h.stopped = append(h.stopped, unit)
			daemon, isService := strings.CutSuffix(unit, ".service")
			if !isService || !h.active[daemon+".socket"] { // Otherwise a client starts the service again at once.
				delete(h.active, unit)
			}
		case "try-restart":
			if h.active[unit] {
				h.stopped = append(h.stopped, unit)
			}
		case "start", "reset-failed":
		default:
			h.t.Fatalf("unexpected command: systemctl %s %s", verb, unit)
		}
		if starts {
			if err := h.start(unit); err != nil {
				return "", err
			}
		}
	}
	return "", nil
}

func (h *fakeHost) start(unit string) error {
	daemon := unit[:strings.IndexAny(unit, "-.")]
	cert, _ := pki.LibvirtFiles("server")
	switch {
	case h.active[unit]:
	case daemon == "libvirtd" && h.guestDaemon != daemon:
		h.t.Fatalf("%s conflicts with the modular daemons", unit)
	case strings.HasSuffix(unit, ".socket") && h.active[daemon+".service"]:
		return errors.New("Socket service already active, refusing")
	case strings.HasSuffix(unit, "-tls.socket"):
		h.active[daemon+".socket"] = true
	case unit == daemon+".service" && h.active[daemon+"-tls.socket"] && (h.refusesTLS || h.read(cert) == ""):
		return errors.New("Cannot read certificate")
	}
	h.active[unit] = true
	return nil
}

func (h *fakeHost) virsh(command string, args []string) (string, error) {
	if !h.active[h.guestDaemon+".socket"] {
		return "", errors.New("failed to connect to the hypervisor")
	}
	h.active[h.guestDaemon+".service"] = true
	kind, verb, _ := strings.Cut(command, "-")
	switch {
	case command == "list" && slices.Contains(args, "--no-autostart"):
		return "my web\n\n", nil
	case command == "list":
		return "my web\n" + strings.Join(h.withAutostart, "\n") + "\n", nil
	case command == "secret-list":
		return h.secrets, nil
	case command == "domjobinfo" && args[1] == "my web":
		return "Job type:         " + h.job + "        \n", nil
	case verb == "list":
		var names string
		for _, key := range slices.Sorted(maps.Keys(h.resources)) {
			if name, ok := strings.CutPrefix(key, kind+"-"); ok && (h.resources[key] != "inactive" || slices.Contains(args, "--all")) {
				names += name + "      \n"
			}
		}
		return names, nil
	case verb == "define":
		var defined struct {
			Name string `xml:"name"`
		}
		content, err := os.ReadFile(args[0])
		if err := errors.Join(err, xml.Unmarshal(content, &defined)); err != nil || h.resources[kind+"-"+defined.Name] != "" {
			return "", fmt.Errorf("not defined: %w", err)
		}
		h.resources[kind+"-"+defined.Name] = "inactive"
	case command == "net-start" && h.refusesNAT:
		return "", errors.New("Network is already in use by interface eth0")
	case verb == "start" && h.resources[kind+"-"+args[0]] == "inactive":
		h.resources[kind+"-"+args[0]] = "active"
	case verb == "autostart" && h.resources[kind+"-"+args[0]] == "active":
		h.resources[kind+"-"+args[0]] = "autostart"
	default:
		h.t.Fatalf("unexpected command: virsh %s %q", command, args)
	}
	return "", nil
}
