package setup

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// A new cluster verifies its replicas weekly, at night. A host that is installed by hand or by Ansible gets the same settings as the first.
func TestSettingsOfANewCluster(t *testing.T) {
	dir := t.TempDir()
	m := Machine{ConfigFile: filepath.Join(dir, "ftagent.toml"), Stdout: io.Discard, Stderr: io.Discard}
	if err := os.WriteFile(m.ConfigFile, fmt.Appendf(nil, "[cluster]\ndata_dir = %q\n", filepath.Join(dir, "data")), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := m.Init(t.Context(), Host{Name: "host-a", Address: "127.0.0.1"}, nil); err != nil {
		t.Fatal(err)
	}
	first, err := m.dir().readConfig()
	if err != nil {
		t.Fatal(err)
	}
	if v := first.Verify; v.Every != 7*24*time.Hour || fmt.Sprint(v.Windows) != "[* 1-4 * * *]" {
		t.Errorf("it verifies every %v within %v, want weekly from 1:00 to 4:59", v.Every, v.Windows)
	}
	if first.Policy.Reserve != ft.ReserveOneFailure {
		t.Errorf("the reserve is %v, want one-failure", first.Policy.Reserve)
	}

	afterTLS := regexp.MustCompile("host.key\"\n([^`]*)") // what is before that is the host's own
	jinjaStatement := regexp.MustCompile(`\{%.*%\}`)
	for _, example := range []string{"setup.md", "ansible/roles/ftagent/templates/ftagent.toml.j2"} {
		page, err := os.ReadFile("../../../docs/" + example)
		tables := afterTLS.FindSubmatch(page)
		if tables == nil {
			t.Fatalf("%s has no configuration: %v", example, err)
		}
		other, err := config.Parse(example, jinjaStatement.ReplaceAll(tables[1], nil))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(other.Shared(), first.Shared()); diff != "" || other.Protect.Kind != first.Protect.Kind {
			t.Errorf("%s protects by %v, want %v (-got +want):\n%s", example, other.Protect.Kind, first.Protect.Kind, diff)
		}
	}
}
