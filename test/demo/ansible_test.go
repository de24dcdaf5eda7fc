//go:build !race

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// playbook runs the example playbooks for one host, host-e, whose files are in a temporary directory.
type playbook struct {
	t         *testing.T
	dir, bin  string
	variables map[string]any
	selection []string // selection has the flags that leave out the tasks which would change this machine.
}

func newPlaybook(t *testing.T) *playbook {
	t.Helper()
	if _, err := exec.LookPath("ansible-playbook"); err != nil {
		t.Skip("Ansible is missing: apt-get install ansible-core")
	}
	p := &playbook{t: t, dir: t.TempDir(), bin: t.TempDir(), variables: map[string]any{"ansible_become": false}}
	p.selection = []string{"--skip-tags", "system"}
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", p.bin, "ftagent/cmd/ftctl", "ftagent/cmd/ftagent").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p.write("inventory", "[hypervisors]\nhost-e ansible_connection=local ansible_python_interpreter=/usr/bin/python3\n")
	return p
}

func (p *playbook) path(name string) string { return filepath.Join(p.dir, name) }

func (p *playbook) write(name, content string) {
	p.t.Helper()
	if err := os.MkdirAll(filepath.Dir(p.path(name)), 0o700); err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(p.path(name), []byte(content), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

func (p *playbook) read(name string) string {
	p.t.Helper()
	content, err := os.ReadFile(p.path(name))
	if err != nil {
		p.t.Fatal(err)
	}
	return string(content)
}

// wants runs a playbook without the tasks that install packages or control services, and returns its output.
func (p *playbook) wants(pattern, file string, flags ...string) string {
	p.t.Helper()
	variables, err := json.Marshal(p.variables)
	if err != nil {
		p.t.Fatal(err)
	}
	args := append([]string{"-i", p.path("inventory"), "-e", string(variables), "../../docs/ansible/" + file}, slices.Concat(p.selection, flags)...)
	play := exec.CommandContext(p.t.Context(), "ansible-playbook", args...)
	play.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_HOME="+p.dir, "ANSIBLE_REMOTE_TMP="+p.dir, "ANSIBLE_GATHERING=explicit",
		"PYTHONDONTWRITEBYTECODE=1", "PATH="+p.bin+":"+os.Getenv("PATH"))
	said, err := play.CombinedOutput()
	if !regexp.MustCompile(pattern).Match(said) {
		p.t.Fatalf("%s %v: %v, want %q:\n%s", file, flags, err, pattern, said)
	}
	p.t.Logf("%s %v:\n%s", file, flags, said)
	return string(said)
}

// standIn replaces a program with a shell script.
func (p *playbook) standIn(name, script string) {
	p.t.Helper()
	if err := os.WriteFile(filepath.Join(p.bin, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil { //nolint:gosec // The script must be executable.
		p.t.Fatal(err)
	}
}

// addDeadHost puts a host at the beginning of the inventory. Its ssh fails without a connection.
func (p *playbook) addDeadHost() {
	p.standIn("dead-ssh", "echo 'ssh: No route to host' >&2; exit 255")
	line := "host-a ansible_connection=ssh ansible_ssh_executable=" + filepath.Join(p.bin, "dead-ssh")
	p.write("inventory", strings.Replace(p.read("inventory"), "\n", "\n"+line+"\n", 1))
}

func TestTheAnsibleRoleProtectsGuestsOnce(t *testing.T) {
	tier.Check(t)
	p := newPlaybook(t)
	t.Parallel()
	o := newOwnerWho(t, func(*owner) {})
	p.variables["ftagent_ftctl"] = []string{"ftctl", "--socket", o.room.socket()}
	p.variables["ftagent_cluster_settings"] = map[string]any{"protect": map[string]any{"replicas": 2}}
	p.variables["ftagent_guests"] = []map[string]any{{"name": "web-a", "replicas": 1}, {"name": "web-b", "priority": -5}}
	p.variables["ftagent_rules"] = []map[string]any{{"pattern": "db-*", "replicas": 2, "delay": "1h"}}

	p.wants(`(?s)\+setting protect.replicas\n.*\+guest web-b\n.*\+  priority: -5\n.* changed=1 .* failed=0 `, "guests.yml", "--check", "--diff")
	o.wants("export", `settings: \{\}\nrules: \[\]\nexemptions: \[\]\nguests: \[\]\n`)
	p.wants(" changed=1 .* failed=0 ", "guests.yml")
	p.addDeadHost()
	p.variables["ftagent_exemptions"] = nil
	p.variables["ftagent_groups"] = []map[string]any{{"name": "later", "members": []string{"new-1", "new-2"}}}
	p.wants(`(?s)is\s+skipped.*host-e +: ok=2 +changed=0 .* failed=0 `, "guests.yml")
	o.wants("status web-b", `(?s)\nreplica .*\nreplica .*priority -5`)
	o.wants("rule list", `db-\* +2 `)

	p.variables["ftagent_guests"] = []map[string]any{{"name": "web-a", "replicas": 7}}
	p.wants(`(?s)web-a.*replicas must be a whole number from 1 to 3.* changed=0 .* failed=1 `, "guests.yml")
}

// releasedConfiguration is the ftagent.toml that the role of version 0.6 writes, with a placeholder for its directory.
const releasedConfiguration = `[host]
name = "host-e"
[host.labels]
rack = "3"
[cluster]
join = ["10.88.0.11:7946", "10.88.0.13:7946"]
voters = ["host-a", "host-c", "host-e"]
[gossip]
advertise = "10.88.0.15:7946"
key_file = "%[1]s/gossip.key"
[tls]
ca = "%[1]s/ca.pem"
cert = "%[1]s/host.pem"
key = "%[1]s/host.key"
`

func TestTheAnsibleRoleInstallsAHostOnce(t *testing.T) {
	tier.Long(t)
	p := newPlaybook(t)
	t.Parallel()
	p.write("cluster/ftagent.toml", fmt.Sprintf("[cluster]\ndata_dir = %q\n", p.path("data")))
	for _, line := range []string{
		"cluster init --name lab --rack none --address 127.0.0.1 --no-start",
		"ca issue host-e --address 10.88.0.15 --out files",
		"ca issue host-e --address 10.88.0.15 --libvirt --out files/libvirt",
	} {
		ftctl := exec.CommandContext(t.Context(), filepath.Join(p.bin, "ftctl"), append(strings.Fields(line), "--config", p.path("cluster/ftagent.toml"), "--socket", p.path("none"))...)
		ftctl.Dir = p.dir
		if said, err := ftctl.CombinedOutput(); err != nil {
			t.Fatalf("ftctl %s: %v:\n%s", line, err, said)
		}
	}
	p.write("etc/ftagent.toml", "")
	user, group := strconv.Itoa(os.Getuid()), strconv.Itoa(os.Getgid())
	p.variables = map[string]any{
		"ansible_become": false, "ftagent_address": "10.88.0.15", "ftagent_rack": 3,
		"ftagent_voters": []string{"host-a", "host-c", "host-e"}, "ftagent_join": []string{"10.88.0.11:7946", "10.88.0.13:7946"},
		"ftagent_files": p.path("files"), "ftagent_gossip_key": p.path("cluster/gossip.key"), "ftagent_etc": p.path("etc"), "ftagent_pki": p.path("pki"),
		"ftagent_owner": user, "ftagent_owner_group": group, "ftagent_group": group, "ftagent_qemu_group": group,
	}

	said := p.wants(`(?s)\+name = "host-e"\n.* changed=7 .* failed=0 `, "site.yml", "--check", "--diff")
	if strings.Contains(said, "PRIVATE KEY") || strings.Contains(said, strings.TrimSpace(p.read("cluster/gossip.key"))) {
		t.Error("--diff shows a key")
	}
	p.wants(" changed=7 .* failed=0 ", "site.yml")
	if got, want := p.read("etc/ftagent.toml"), fmt.Sprintf(releasedConfiguration, p.path("etc")); got != want {
		t.Errorf("without ftagent_settings, the role writes\n%s\nwant the file of version 0.6:\n%s", got, want)
	}

	const rotatedKey = "MDEyMzQ1Njc4OWFiY2RlZg==\n"
	p.write("etc/gossip.key", rotatedKey)
	p.variables["ftagent_voters"] = []string{"host-e", "host-a", "host-c"}
	p.variables["ftagent_settings"] = nil
	p.wants(" changed=0 .* failed=0 ", "site.yml")
	if got := p.read("etc/gossip.key"); got != rotatedKey {
		t.Errorf("the rotated gossip key was replaced with %q", got)
	}

	p.variables["ftagent_settings"] = map[string]any{
		"failover.mode": "confirm", "gossip.advertise": nil, "host": map[string]any{"labels": map[string]any{"power": []string{"a", "b"}}},
		"policy.limits.cluster": 2, "notify": []map[string]any{{"name": "chat", "program": "/bin/true"}},
	}
	p.wants(`(?s)\+power = \["a", "b"\]\n.*-advertise = "10.88.0.15:7946"\n.*\+mode = "confirm"\n.*\+\[policy.limits\]\n\+cluster = 2\n\+\[\[notify\]\]\n.* changed=1 .* failed=0 `, "site.yml", "--diff")

	// No run has prepared libvirt or restarted the agent, as if each had failed before that. No file changes any more.
	p.addDeadHost()
	p.standIn("ftctl", `echo "ftctl $*" >>`+p.path("calls"))
	p.standIn("systemctl", `echo "systemctl $*" >>`+p.path("calls")+`
case "$*" in *ExecMainStartTimestamp*) echo "Thu 2020-01-02 03:04:05 UTC" ;; show*) printf 'LoadState=loaded\nActiveState=active\n' ;; esac`)
	p.selection = []string{"--tags", "services"}
	p.wants(`host-e +: .* failed=0 `, "site.yml")
	if calls := p.read("calls"); !strings.Contains(calls, "ftctl cluster prepare --yes") || !strings.Contains(calls, "systemctl restart ftagent") {
		t.Errorf("after failed runs, the role has run\n%s\nwant it to prepare libvirt and to restart the agent", calls)
	}
}
