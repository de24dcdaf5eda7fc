package ft_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layers lists, for each of our packages, which of our other packages it may import outside of its
// tests. For a new package or import, add it here.
var layers = map[string][]string{
	"internal/ft":          {},
	"internal/atomicfile":  {},
	"internal/connlimit":   {},
	"internal/fdmatrix":    {"internal/ft"},
	"internal/planner":     {"internal/ft", "internal/fdmatrix"},
	"internal/config":      {"internal/ft"},
	"internal/doctor":      {"internal/ft"},
	"internal/leader":      {"internal/ft", "internal/fdmatrix", "internal/planner"},
	"internal/virt":        {"internal/ft"},
	"internal/hostinfo":    {"internal/ft"},
	"internal/gossip":      {"internal/ft", "internal/atomicfile", "internal/connlimit"},
	"internal/consensus":   {"internal/ft", "internal/atomicfile"},
	"internal/livemigrate": {"internal/ft", "internal/atomicfile"},
	"internal/protect":     {"internal/ft"},
	"internal/fence":       {"internal/ft"},
	"internal/promote":     {"internal/ft", "internal/atomicfile"},
	"internal/notify":      {"internal/ft"},
	"internal/watchdog":    {},
	"internal/audit":       {"internal/ft"},
	"internal/metrics":     {"internal/ft"},
	"internal/page":        {"internal/ft", "internal/connlimit"},
	"internal/api":         {"internal/ft", "internal/connlimit"},
	"internal/api/apitest": {},
	"internal/pki":         {"internal/ft", "internal/atomicfile", "internal/connlimit"},
	"internal/sim/virtsim": {"internal/ft"},
	"internal/sim/qemusim": {"internal/ft"},
	"internal/sim/memnet":  {},
	"internal/golden":      {"internal/ft"},
	"internal/agent": {
		"internal/ft", "internal/atomicfile", "internal/fdmatrix", "internal/planner", "internal/config", "internal/leader", "internal/virt",
		"internal/hostinfo", "internal/gossip", "internal/consensus", "internal/livemigrate", "internal/protect", "internal/api", "internal/pki", "internal/fence", "internal/promote", "internal/notify", "internal/watchdog", "internal/audit",
		"internal/metrics", "internal/page",
	},
	// The simulator runs the real decisions of the leader and the hosts. Those of livemigrate are pure,
	// and colo uses the clock that it is given.
	"internal/sim/cluster": {"internal/ft", "internal/fdmatrix", "internal/planner", "internal/leader", "internal/livemigrate", "internal/protect", "internal/sim/qemusim"},
	"internal/ctl":         {"internal/ft", "internal/atomicfile", "internal/fdmatrix", "internal/planner", "internal/config", "internal/api", "internal/pki", "internal/doctor"},
	"internal/build":       {},
	"cmd/ftagent":          {"internal/ft", "internal/agent", "internal/build", "internal/config", "internal/virt"},
	"cmd/ftctl":            {"internal/build", "internal/ctl"},
	"test/demo":            {"internal/ft", "internal/agent", "internal/config", "internal/sim/virtsim", "internal/api/apitest"},
	"test/scale":           {"internal/ft", "internal/agent", "internal/config", "internal/sim/virtsim", "internal/api", "internal/api/apitest"},
	"test/lab":             {},
	"test/mixed":           {},
	// Also built with the released agent.
	"test/mixed/host":   {"internal/agent", "internal/config", "test/mixed/remote"},
	"test/mixed/remote": {"internal/ft"},
	"test/mirror":       {},
	// Generates files for the packages from the code.
	"packaging/gen": {"internal/ctl", "internal/config", "internal/metrics", "internal/ft", "internal/notify"},
}

// only lists external modules that just one package may import.
var only = map[string]string{
	"github.com/hashicorp/memberlist":    "internal/gossip",
	"github.com/hashicorp/raft":          "internal/consensus",
	"go.etcd.io/bbolt":                   "internal/consensus",
	"github.com/digitalocean/go-libvirt": "internal/virt",
	"libvirt.org/":                       "internal/virt",
	"net/http":                           "internal/api internal/notify internal/page",
	"github.com/BurntSushi/toml":         "internal/config",
	"github.com/prometheus/":             "internal/metrics",
}

func TestImportsKeepToTheTable(t *testing.T) {
	const root = "../.."
	seen := map[string]bool{}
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
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		pkg := filepath.ToSlash(filepath.Dir(rel))
		seen[pkg] = true
		allowed, ok := layers[pkg]
		if !ok {
			t.Errorf("%s: package %s is not in the table of layers", rel, pkg)
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range f.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			if ours, ok := strings.CutPrefix(name, "ftagent/"); ok && !slices.Contains(allowed, ours) {
				t.Errorf("%s imports %s: the table does not allow it", rel, ours)
			}
			for module, owner := range only {
				if strings.HasPrefix(name, module) && !slices.Contains(strings.Fields(owner), pkg) {
					t.Errorf("%s imports %s, which belongs to %s alone", rel, name, owner)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for pkg := range layers {
		if !seen[pkg] {
			t.Errorf("the table of layers has %s, the tree has not", pkg)
		}
	}
}
