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

	"sigs.k8s.io/yaml"

	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// A cluster with racks has the default settings, whether ftctl, the manual or Ansible has set it up.
func TestSettingsOfANewCluster(t *testing.T) {
	dir := t.TempDir()
	m := Machine{ConfigFile: filepath.Join(dir, "ftagent.toml"), Root: dir, Stdout: io.Discard, Stderr: io.Discard}
	if err := os.WriteFile(m.ConfigFile, fmt.Appendf(nil, "[cluster]\ndata_dir = %q\n", filepath.Join(dir, "data")), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := m.Init(t.Context(), Host{Name: "host-a", Address: "127.0.0.1", Labels: ft.Labels{Rack: "r1"}}, nil); err != nil {
		t.Fatal(err)
	}
	first, err := os.ReadFile(m.ConfigFile)
	if err != nil {
		t.Fatal(err)
	}
	for source, file := range map[string][]byte{"ftctl cluster init": first, "setup.md": settingsInManual(t), "the Ansible example": settingsInAnsibleExample(t)} {
		c, err := config.Parse(source, file)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Shared(); len(got) > 0 {
			t.Errorf("%s sets %v, want the defaults", source, got)
		}
	}
}

func settingsInManual(t *testing.T) []byte {
	t.Helper()
	page, err := os.ReadFile("../../../docs/setup.md")
	tables := regexp.MustCompile("```toml\n(\\[host\\][^`]*)").FindSubmatch(page)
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
