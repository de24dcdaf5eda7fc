package setup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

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

	for example, tables := range map[string][]byte{"setup.md": settingsInManual(t), "the Ansible example": settingsInAnsibleExample(t)} {
		other, err := config.Parse(example, tables)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(other.Shared(), first.Shared()); diff != "" || other.Protect.Kind != first.Protect.Kind {
			t.Errorf("%s protects by %v, want %v (-got +want):\n%s", example, other.Protect.Kind, first.Protect.Kind, diff)
		}
	}
}

func settingsInManual(t *testing.T) []byte {
	t.Helper()
	page, err := os.ReadFile("../../../docs/setup.md")
	tables := regexp.MustCompile("host.key\"\n([^`]*)").FindSubmatch(page) // what is before that is the host's own
	if tables == nil {
		t.Fatalf("setup.md has no configuration: %v", err)
	}
	return tables[1]
}

// settingsInAnsibleExample returns the settings that the role and the example inventory give every host, as TOML.
func settingsInAnsibleExample(t *testing.T) (tables []byte) {
	t.Helper()
	var role struct {
		Settings map[string]json.RawMessage `json:"ftagent_base_settings"`
	}
	var inventory struct {
		Hypervisors struct {
			Vars struct {
				Settings map[string]json.RawMessage `json:"ftagent_settings"`
			}
		}
	}
	for file, into := range map[string]any{"roles/ftagent/vars/main.yml": &role, "inventory.example.yml": &inventory} {
		content, err := os.ReadFile("../../../docs/ansible/" + file)
		if err := errors.Join(err, yaml.Unmarshal(content, into)); err != nil {
			t.Fatal(err)
		}
	}
	maps.Copy(role.Settings, inventory.Hypervisors.Vars.Settings)
	for key, value := range role.Settings {
		if !bytes.Contains(value, []byte("{{")) {
			tables = fmt.Appendf(tables, "%s = %s\n", key, value)
		}
	}
	return tables
}
