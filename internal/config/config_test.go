package config

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/ft"
)

const packaged = "../../packaging/ftagent.toml"

var ignoreLines = cmp.Options{cmpopts.IgnoreUnexported(Config{}), cmp.Comparer(func(a, b ft.Window) bool { return a == b })}

// settingRE matches a setting of the packaged file, commented out or not.
var settingRE = regexp.MustCompile(`^#?([a-z_]+) = (.*)$`)

func TestPackagedFileIsTheDefaults(t *testing.T) {
	data, err := os.ReadFile(packaged)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Parse("ftagent.toml", data)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(Default(), got, ignoreLines); d != "" {
		t.Errorf("-defaults +packaged file:\n%s", d)
	}
}

// The packaged file has every setting once, in the order of the reference, with its default if there
// is one.
func TestPackagedFileShowsEverySetting(t *testing.T) {
	data, err := os.ReadFile(packaged)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	shown := map[string]string{}
	table := ""
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "[") {
			table = strings.Trim(line, "[]") + "."
		} else if m := settingRE.FindStringSubmatch(line); m != nil {
			got = append(got, table+m[1])
			shown[table+m[1]] = m[2]
		}
	}
	var want []string
	for _, s := range Reference() {
		want = append(want, s.Key)
		if s.Default != "" && s.Default != "[]" && shown[s.Key] != s.Default {
			t.Errorf("%s = %s in the packaged file, default %s", s.Key, shown[s.Key], s.Default)
		}
		if s.Text == "" || s.Values == "" {
			t.Errorf("%s has no description: %+v", s.Key, s)
		}
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-reference +packaged file:\n%s", d)
	}
}

// Every example in the packaged file is valid when uncommented.
func TestPackagedExamples(t *testing.T) {
	data, err := os.ReadFile(packaged)
	if err != nil {
		t.Fatal(err)
	}
	on := regexp.MustCompile(`(?m)^#([a-z_]+ = )`).ReplaceAll(data, []byte("$1"))
	c, err := Parse("ftagent.toml", on)
	if err != nil {
		t.Fatal(err)
	}
	memory, disk, nic, cpu, two := ft.MiB(80<<10), ft.MiB(400<<10), Mbps(4000), int64(40), 2
	want := Default()
	want.Host.Name, want.Host.NIC = "host-a", "eth0"
	want.Host.DiskOvercommit = 2
	want.Host.Labels = ft.Labels{Datacenter: "dc1", Pod: "p1", Rack: "r1", Chassis: "c1"}
	want.Host.Capacity = Capacity{CPU: &cpu, Memory: &memory, Disk: &disk, NIC: &nic}
	want.Cluster.Join = []string{"10.0.0.11:7946", "10.0.0.12:7946"}
	want.Cluster.Voters = []ft.HostID{"host-a", "host-c", "host-e"}
	want.Gossip = Gossip{Bind: "0.0.0.0:7946", Advertise: "10.0.0.11:7946", KeyFile: "/etc/ftagent/gossip.key"}
	want.Metrics.Bind = "127.0.0.1:7950"
	want.API.Bind, want.API.Advertise, want.API.SocketGroup = "0.0.0.0:7947", "10.0.0.11:7947", "ftagent"
	want.API.OperatorGroup, want.API.ViewerGroup = "ftoperators", "ftviewers"
	want.TLS = TLS{CA: "/etc/ftagent/ca.pem", Cert: "/etc/ftagent/host.pem", Key: "/etc/ftagent/host.key"}
	want.Libvirt.Socket, want.Libvirt.MigrateURI = "/run/libvirt/libvirt-sock", "tcp://10.0.1.11"
	want.Libvirt.MigrationPorts = Ports{49152, 49215}
	want.Libvirt.SharedPaths = []string{"/srv/shared"}
	want.Libvirt.ReplicaPool = "tank"
	want.Migration.DowntimeMax = 300 * time.Millisecond
	want.Migration.TLS = new(true)
	want.Migration.AutoConvergeInitial, want.Migration.AutoConvergeIncrement = 20, 10
	want.Replication.Address = "10.0.1.11"
	want.Protect.Ignore = []string{"build-1"}
	want.Protect.NoClients = []string{"default"}
	want.Protect.ResetAfter = 2 * time.Minute
	want.Promotion.InGuest = "/usr/local/sbin/promote"
	want.Group.InGuest = "/usr/local/sbin/may-move"
	want.Page = Page{Bind: "127.0.0.1:7949", TokenFile: "/etc/ftagent/page.token", Names: []string{"ftagent.example.org"}}
	want.Failover.Watchdog = "/dev/watchdog0"
	night, err := ft.ParseWindow("* 22-5 * * *")
	if err != nil {
		t.Fatal(err)
	}
	want.Auto.Windows = []ft.Window{night}
	want.Policy.Limits.DomainIn, want.Policy.Limits.DomainOut = &two, &two
	if d := cmp.Diff(want, c, ignoreLines); d != "" {
		t.Errorf("-want +got:\n%s", d)
	}
	if got := c.MigrationURI(); got != "qemu+tls://host-a/system" {
		t.Errorf("MigrationURI = %q", got)
	}
	if got := c.Warnings(); got != nil {
		t.Errorf("warnings: %q", got)
	}
}

func TestNameHost(t *testing.T) {
	c := Default()
	if err := c.NameHost("not ok"); err == nil || !strings.HasSuffix(err.Error(), "set host.name") {
		t.Errorf("NameHost(%q) = %v", "not ok", err)
	}
	if err := c.NameHost("h1"); err != nil || c.Host.Name != "h1" {
		t.Errorf("NameHost: %v, name %q", err, c.Host.Name)
	}
	if err := c.NameHost("h2"); err != nil || c.Host.Name != "h1" {
		t.Errorf("NameHost over a name: %v, name %q", err, c.Host.Name)
	}
}

// By default, a port is only open to the network if its connections are encrypted.
func TestDefaultBinds(t *testing.T) {
	const keys = "[tls]\nca='/c'\ncert='/c'\nkey='/k'\n"
	tests := []struct{ name, file, gossip, api string }{
		{"nothing", "", "127.0.0.1:7946", "127.0.0.1:7947"},
		{"gossip key", "gossip.key_file='/g'", "127.0.0.1:7946", "127.0.0.1:7947"},
		{"tls", keys, "127.0.0.1:7946", "0.0.0.0:7947"},
		{"both", keys + "[gossip]\nkey_file='/g'", "0.0.0.0:7946", "0.0.0.0:7947"},
		{"named", "gossip.bind='127.0.0.2:0'\napi.bind='[::1]:1'", "127.0.0.2:0", "[::1]:1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c, err := Parse("f", []byte(tt.file))
			if err != nil {
				t.Fatal(err)
			}
			if c.Gossip.Bind != tt.gossip || c.API.Bind != tt.api {
				t.Errorf("gossip %s, api %s; want %s, %s", c.Gossip.Bind, c.API.Bind, tt.gossip, tt.api)
			}
		})
	}
}

func TestNumberOfVoters(t *testing.T) {
	for n := range 8 {
		file := "[tls]\nca='/c'\ncert='/c'\nkey='/k'\n[cluster]\nvoters=["
		for i := range n {
			file += "'h" + string(rune('0'+i)) + "',"
		}
		_, err := Parse("f", []byte(file+"]"))
		if want := n <= 3 || n == 5; (err == nil) != want {
			t.Errorf("%d voters: %v", n, err)
		}
	}
}
