package ft_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layers are the folders of internal, lowest first, and then the programs. Outside of its tests, a package imports nothing from a later one.
var layers = strings.Fields(`base ft migrations fdmatrix planner config machine hostinfo relay gossip cluster monitor archive leader livemigrate host operation ctl agent sim
	cmd packaging test`)

// pure are the packages that take values and return values. They import only each other.
const pure = "base/enum base/extent base/saturating base/text ft/... fdmatrix planner monitor/summary monitor/doctor " + deciders

// deciders are the pure packages of the leader, lowest first.
const deciders = `leader/retry leader leader/voters leader/reported leader/contact leader/allowedhosts leader/view leader/assess leader/round
	leader/verify leader/archives leader/hostloss leader/leases leader/stale leader/records leader/restores leader/starts
	leader/movecapacity leader/replicas leader/compliance leader/plans leader/switchover leader/moves leader/failover leader/pause
	leader/failback leader/rules leader/events leader/uptimerecord leader/status leader/decide`

// leaderParts are all packages of the leader, lowest first. None imports a later one.
var leaderParts = strings.Fields(deciders + `
	leader/control/lookup leader/control/loop leader/control/fencing leader/control/voting leader/control/notifier leader/control/preflight
	leader/control/backups leader/control/certexpiry leader/control`)

// filesMax is how many files a package in one of the limitedTrees may have, without its tests.
const (
	filesMax     = 50
	limitedTrees = "leader/... operation/... machine/..."
)

// xmlImports is all that the packages of machine/virtxml may import, except for each other and the pure packages. It keeps them from libvirt,
// from the machine and from goroutines. Of diskimage they use only names and values, and of migrations only the conversion of metadata.
const xmlImports = `cmp crypto/sha256 encoding/hex encoding/json encoding/xml errors fmt hash/crc32 io io/fs maps net net/netip path regexp slices
	strconv strings time libvirt.org/go/libvirtxml machine/virtxml/... machine/diskimage migrations`

// xmlExceptions has one further import for some of those packages. Package domainxml needs os for the size of a memory page.
var xmlExceptions = map[string]string{"machine/virtxml/domainxml": "os", "machine/virtxml/xmltest": "testing"}

// virtParts are the packages that virt.Client consists of, lowest first. None imports a later one.
var virtParts = strings.Fields(`machine/hostfs machine/virt/driver machine/virt/driver/rpc machine/virt/driver/native machine/virt/daemon machine/virt/jobs
	machine/virt/storage machine/virt/inventory machine/virt/qemu machine/virt/capability machine/virt`)

// families are the packages with goals, and stepParts has what several of them use.
const (
	families = `operation/apply operation/disk operation/drain operation/failback operation/maintain operation/move operation/power
		operation/protect operation/rebalance operation/restore operation/shutdown`
	stepParts = "operation/plans operation/replicas operation/notes operation/forecast"
)

// belowStatus are the packages that store or change the state of hosts and guests. None reads what operators are shown.
const belowStatus = `ft/ledger ft/ownership ft/resync machine/... hostinfo relay/... gossip livemigrate
	host host/protect/... host/gate host/lease host/syncrep host/worker host/metadata host/copystate`

// forbidden are the imports that the layers would allow, but the design does not.
var forbidden = []struct{ from, to, why string }{
	{"ft", "ft/...", "the data model knows none of the packages that are built on it"},
	{"ft/overview", "ft/ledger ft/ownership ft/wire leader/... planner fdmatrix", "the status does not know how it is computed or sent"},
	{belowStatus, "ft/overview", "only the leader and its clients know the status"},
	{"host/... livemigrate", "leader/... planner fdmatrix", "a host does not decide for the cluster"},
	{"ctl/... cmd/ftctl", "host/... machine/... hostinfo livemigrate leader/control/... agent", "ftctl only asks an agent"},
	{"agent/...", "ctl/...", "the daemon is no client of itself"},
	{"ctl/... cmd/ftctl", "operation/engine", "only the leader runs operations"},
	{"ctl/backup ctl/attend ctl/selftest ctl/ui", "ctl", "a group of commands gets what it needs from ctl as an argument"},
	{"operation", "operation/...", "the core knows no goal"},
	{families + " " + stepParts, "operation/engine operation/goals", "a goal does not know who runs it"},
	{families + " " + stepParts, "base/clock", "only a run waits and retries"},
	{stepParts, families, "the shared parts of steps know no goal"},
	{"operation/... ctl/ui", "leader/...", "only a dump is assessed without an agent"},
	{"leader/status leader/events leader/uptimerecord", "leader/round", "what is shown to operators causes no action"},
	{"host/... livemigrate", "machine/virt/... machine/virtxml/... machine/hostfs", "the simulator must be able to stand in for libvirt"},
	{"machine/... agent/... cmd/...", "machine/virt/virttest machine/virtxml/xmltest", "they are for tests"},
	{"host/syncrep relay/...", "machine/... hostinfo host/protect/...", "a held write can block libvirt and QEMU"},
	{"host/protect host/protect/colo", "host/protect/mirror/...", "only a driver knows its kind of protection"},
	{"host/protect host/protect/mirror/...", "host/protect/colo", "only a driver knows its kind of protection"},
	{"host/worker host/metadata", "host/protect/... host/lease host/syncrep machine/... hostinfo relay/...", "the owner of a guest knows no kind of protection"},
	{"host/gate host/copystate", "host/protect/... host/lease host/syncrep machine/... hostinfo relay/...", "who may run is decided in one small place"},
	{"leader/... livemigrate host/gate host/lease host/syncrep", "archive/...", "no archive decides who may run a guest"},
	{"cmd/...", "sim/...", "the simulators are not shipped"},
}

// only lists the imports that just a few packages may have. A name that ends in a slash does not match longer names beside it.
var only = map[string]string{
	"github.com/hashicorp/memberlist":             "gossip",
	"github.com/hashicorp/raft":                   "cluster/consensus",
	"go.etcd.io/bbolt":                            "cluster/consensus",
	"github.com/digitalocean/go-libvirt":          "machine/virt/...", // Above the drivers, only its values and constants are used.
	"github.com/digitalocean/go-libvirt/socket":   "machine/virt/driver/rpc machine/virt/virttest",
	"libvirt.org/go/libvirt/":                     "machine/virt/driver/native",
	"libvirt.org/go/libvirtxml":                   "machine/virt/... machine/virtxml/...",
	"ftagent/internal/machine/virt/driver/rpc":    "machine/virt/daemon",
	"ftagent/internal/machine/virt/driver/native": "machine/virt/daemon",
	"net/http":                    "cluster/api monitor/notify monitor/webui monitor/webui/webuitest",
	"github.com/BurntSushi/toml":  "config",
	"github.com/wneessen/go-mail": "monitor/notify",
	"github.com/prometheus/":      "monitor/metrics",
}

// among reports whether a package is in a list. A name that ends in /... includes the packages below it.
func among(list, pkg string) bool {
	return slices.ContainsFunc(strings.Fields(list), func(name string) bool {
		tree, below := strings.CutSuffix(name, "...")
		return name == pkg || below && strings.HasPrefix(pkg+"/", tree)
	})
}

func layerOf(pkg string) int {
	folder, _, _ := strings.Cut(pkg, "/")
	if pkg == "migrations/quorums" { // It changes a running guest on behalf of the mirror driver.
		folder = "host"
	}
	return slices.Index(layers, folder)
}

// objection returns why one of our packages may not import a path; empty: it may.
func objection(pkg, path string) string {
	for module, owners := range only {
		if strings.HasPrefix(path+"/", module) && !among(owners, pkg) {
			return "it belongs to " + owners + " alone"
		}
	}
	path, ours := strings.CutPrefix(path, "ftagent/")
	switch path = strings.TrimPrefix(path, "internal/"); {
	case layerOf(pkg) < 0:
		return "its own folder is in no layer"
	case among("machine/virtxml/...", pkg) && !among(xmlImports+" "+pure+" "+xmlExceptions[pkg], path):
		return "the handling of XML is pure"
	case !ours:
		return ""
	case layerOf(path) > layerOf(pkg):
		return "it is in a higher layer"
	case slices.Contains(virtParts, pkg) && slices.Index(virtParts, path) > slices.Index(virtParts, pkg):
		return "it is a higher part of the client for libvirt"
	case among("leader/...", pkg) && !slices.Contains(leaderParts, pkg):
		return "it is missing in the list of the leader's packages"
	case among("leader/...", pkg) && slices.Index(leaderParts, path) > slices.Index(leaderParts, pkg):
		return "it is a higher part of the leader"
	case among(pure, pkg) && !among(pure, path):
		return "it is not pure"
	}
	for _, f := range forbidden {
		if among(f.from, pkg) && among(f.to, path) {
			return f.why
		}
	}
	return ""
}

func TestImportsKeepToTheLayers(t *testing.T) {
	const root = "../../"
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".git")) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		file := strings.TrimPrefix(path, root)
		for _, spec := range f.Imports {
			if why := objection(strings.TrimPrefix(filepath.Dir(file), "internal/"), strings.Trim(spec.Path.Value, `"`)); why != "" {
				t.Errorf("%s may not import %s: %s", file, spec.Path.Value, why)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestPackagesStaySmall(t *testing.T) {
	files := map[string]int{}
	err := fs.WalkDir(os.DirFS(".."), ".", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			files[filepath.Dir(path)]++
		}
		return err
	})
	if err != nil || files["leader"] == 0 {
		t.Fatalf("got %v and the counts %v, want the files of internal", err, files)
	}
	for pkg, count := range files {
		if among(limitedTrees, pkg) && count > filesMax {
			t.Errorf("%s has %d files without its tests, want at most %d", pkg, count, filesMax)
		}
	}
}

func TestWrongImportsAreFound(t *testing.T) {
	for pkg, path := range map[string]string{
		"leader/control": "ftagent/internal/host/lease",
		"leader":         "ftagent/internal/base/clock",
		"leader/view":    "ftagent/internal/leader/assess",
		"leader/status":  "ftagent/internal/leader/round",
		"leader/decide":  "ftagent/internal/leader/control/loop",
		"leader/new":     "ftagent/internal/ft",
		"host/lease":     "ftagent/internal/planner",
		"ctl":            "ftagent/internal/machine/virt",
		"agent":          "net/http",
		"ctl/backup":     "ftagent/internal/operation/engine",
		"operation/move": "ftagent/internal/base/clock",

		"ft":          "ftagent/internal/ft/overview",
		"ft/overview": "ftagent/internal/ft/wire",
		"host/gate":   "ftagent/internal/ft/overview",

		"machine/virtxml/editor":    "os",
		"machine/virtxml/diskxml":   "github.com/digitalocean/go-libvirt",
		"machine/virtxml/secondary": "ftagent/internal/machine/hostfs",
		"machine/virt":              "libvirt.org/go/libvirt",
		"machine/virt/daemon":       "github.com/digitalocean/go-libvirt/socket/dialers",
		"machine/virt/qemu":         "ftagent/internal/machine/virt/driver/rpc",
		"machine/virt/storage":      "ftagent/internal/machine/virt/inventory",

		"util": "fmt",
	} {
		if objection(pkg, path) == "" {
			t.Errorf("%s may import %s", pkg, path)
		}
	}
}
