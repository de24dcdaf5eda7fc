//go:build !race

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// applies runs ftctl apply for a file, and checks its exit code and everything that it prints.
func (o *owner) applies(file, flags string, wantCode int, pattern string) {
	o.t.Helper()
	stdout, stderr, code := o.runSeparately("apply -f - "+flags, file)
	o.t.Logf("ftctl apply %s:\n%s%s", flags, stdout, stderr)
	if code != wantCode || !regexp.MustCompile(pattern).MatchString(stdout+stderr) {
		o.t.Fatalf("got exit code %d, want %d and %q", code, wantCode, pattern)
	}
}

func (o *owner) export() string {
	o.t.Helper()
	stdout, stderr, code := o.runSeparately("export", "")
	if code != 0 {
		o.t.Fatalf("ftctl export: exit code %d:\n%s", code, stderr)
	}
	return stdout
}

func (o *owner) wantsExport(want string) {
	o.t.Helper()
	if diff := cmp.Diff(o.export(), want); diff != "" {
		o.t.Fatalf("export (-got +want):\n%s", diff)
	}
}

const exported = `# The configuration of an ftagent cluster, for ftctl apply -f. It contains no data of the guests.
version: 1
settings:
  failover.mode: "off"
  policy.weights.cpu: 0.5
  protect.ignore:
    - other-e
    - other-f
  protect.replicas: 2
rules:
  - pattern: web-*
    replicas: default
    priority: 0
    delay: 2h
    allowed_hosts: []
    no_clients: false
  - pattern: db-*
    replicas: 3
    priority: 7
    delay: 90s
    allowed_hosts: [rack=fd1, rack=fd2]
    no_clients: false
exemptions:
  - other-c
  - web-e
guests:
  - name: web-a
    kind: mirror
    replicas: 2
    priority: 10
    after: [web-b]
    allowed_hosts: []
    no_clients: false
    preferred_host: host-c
    autostart: false
    separation: default
    separate_by: []
  - name: web-b
    kind: mirror
    replicas: 1
    priority: 0
    after: []
    allowed_hosts: [host-b, rack=fd3]
    no_clients: false
    preferred_host: host-b
    autostart: true
    separation: default
    separate_by: []
`

func TestExportAndApply(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	first := newOwnerWho(t, func(*owner) {})
	first.await("a leader", settled)
	first.types(
		"config set failover.mode off policy.weights.cpu 0.5 protect.ignore other-e,other-f protect.replicas 2",
		"protect web-b --kind mirror --replicas 1 --allowed-hosts rack=fd3,host-b --yes",
		"protect web-a --kind mirror --priority 10 --after web-b --prefer host-c --yes", "autostart web-a off",
		"rule set db-* --replicas 3 --priority 7 --delay 90s --allowed-hosts rack=fd2,rack=fd1 --yes",
		"rule set web-* --delay 2h --yes", "unprotect web-e --yes",
		// An exemption is exported even if no rule matches the guest any more.
		"rule set other-c --delay 2h --yes", "unprotect other-c --yes", "rule remove other-c",
	)
	first.wantsExport(exported)

	fresh := newOwnerWho(t, func(*owner) {})
	fresh.await("a leader", settled)
	empty := fresh.export()
	fresh.applies(exported, "--dry-run --exit-code", 3, `(?s)\+ setting failover.mode: off\n.*\+ exemption web-e\n\+ guest web-a\n.*10 changes would be made`)
	// A mistake that only the leader can find, at the end of the file, prevents all changes.
	fresh.applies(exported+"  - name: web-c\n    allowed_hosts: [rack=none]\n", "--yes", 2, `stdin:49: .*"rack=none" matches no host`)
	fresh.wantsExport(empty)
	fresh.applies(exported, "--yes", 0, `10 changes made\n`)
	fresh.wantsExport(exported)
	fresh.wants("status web-a", `(?s)\nreplica .*\nreplica `)
	fresh.applies(exported, "--dry-run --exit-code", 0, `^nothing to do`)
	fresh.applies(exported, "--yes -o json", 0, `"changes": \[\],\n  "changed": false`)
}

func TestApplyChangesOnlyWhatTheFileNames(t *testing.T) {
	t.Parallel()
	o := newOwnerWho(t, func(*owner) {})
	o.await("a leader", settled)
	o.applies(exported, "--yes --wait=false", 0, `10 changes made\n`)
	o.wantsExport(exported)
	o.applies("guests: []\nrules:\nsettings: {}\n", "--yes", 0, `^nothing to do`)
	o.awaitGuest("web-a", "two replicas", func(g *overview.GuestStatus) bool { return len(summary.SetOfGuest(g).InSync()) == 2 })
	// The file turns failovers off, so the guests stay degraded although their replicas are in sync.
	o.awaitGuest("web-b", "its replica", (*overview.GuestStatus).IsReplicated)
	o.await("a settled view", settled)

	// Reversing the start order must not pass through a cycle.
	o.applies(`
rules: [{pattern: db-*, priority: 8}]
guests: [{name: web-b, after: [web-a]}, {name: web-a, after: [], replicas: 1}]
`, "--yes", 0, `(?s)priority: 7 -> 8\n.*replicas: 2 -> 1\n.*3 changes made\n`)
	want := strings.NewReplacer("priority: 7", "priority: 8", "after: [web-b]", "after: []", "after: []", "after: [web-a]",
		"replicas: 2\n    priority: 10", "replicas: 1\n    priority: 10").Replace(exported)
	o.wantsExport(want)

	const removals = `
settings: {protect.ignore: {state: absent}}
rules: [{pattern: db-*, state: absent}]
guests: [{name: web-a, state: absent}]
`
	o.applies(removals, "--yes", 0, `(?s)- guest web-a \(its protection ends.*~ guest web-b .*after: \[web-a\] -> \[\].*4 changes made\n`)
	o.applies(removals, "--yes", 0, `^nothing to do`)
	got := o.export()
	if regexp.MustCompile(`protect.ignore|db-\*|name: web-a`).MatchString(got) || !strings.Contains(got, "  - web-a\n") || !strings.Contains(got, "name: web-b") {
		t.Errorf("after the removals:\n%s", got)
	}

	// The export has the requested values even while a guest's host is lost.
	o.power("host-b", false)
	o.awaitGuest("web-b", "its loss", func(g *overview.GuestStatus) bool { return g.State == overview.ServiceDown })
	o.wantsExport(got)
}

func TestApplyWhenAReplicaHasNoHost(t *testing.T) {
	t.Parallel()
	o := newOwnerWho(t, func(*owner) {})
	o.await("a leader", settled)
	empty := o.export()
	const inOneRack = "guests:\n- {name: web-c}\n- {name: web-a, allowed_hosts: [rack=fd1]}\n"
	o.applies(inOneRack, "--yes", 5, `(?s)stdin:3: .*nothing was changed`)
	o.wantsExport(empty)

	// The dry run cannot tell whether another policy helps, so the command tries. A failure does not affect the other guest.
	o.applies(inOneRack+"settings: {policy.weights.cpu: 0.5}", "--yes", 1, `(?s)line 3 fails unless .*stdin:3: .*the other changes were made`)
	if got := o.export(); !strings.Contains(got, "name: web-c") || strings.Contains(got, "web-a") {
		t.Errorf("after the failure:\n%s", got)
	}
	o.applies(inOneRack+"settings: {policy.separation: host}", "--yes", 0, `2 changes made`)
	o.wants("status web-a", `\nreplica +host-b`)
}

const exportedMetadata = `    autostart: false
    separation: default
    separate_by: [host]
groups:
  - name: trio
    members: [other-b, other-c, other-e]
    keep: 2
    pinned: [other-e]
    separate_by: []
pairs:
  - name: db
    primary: other-a
    secondary: other-d
    separation: default
    separate_by: [rack]
    pinned: true
    migration: {post_copy: "yes"}
`

func TestApplyChangesTheMetadataOfGuests(t *testing.T) {
	t.Parallel()
	o := newOwnerWho(t, func(*owner) {})
	o.await("a leader", settled)
	o.applies("guests:\n  - name: web-a\n    allowed_hosts: [rack=fd1]\n"+exportedMetadata, "--yes", 0, `3 changes made\n`)
	if got := o.export(); !strings.HasSuffix(got, exportedMetadata) {
		t.Fatalf("got the export\n%s\nwant it to end with\n%s", got, exportedMetadata)
	}
	o.applies("guests: [{name: web-a, separate_by: [rack], allowed_hosts: [host-a, host-b]}]", "--yes", 5, `leave no place for a replica`)
	const undone = `
guests: [{name: web-a, autostart: yes, separate_by: [], allowed_hosts: []}]
groups: [{name: three, members: [other-b, other-c, other-f]}, {name: trio, state: absent}]
pairs: [{name: db, state: absent}]
`
	o.applies(undone, "--yes", 0, `4 changes made\n`)
	o.applies(undone, "--dry-run --exit-code", 0, `^nothing to do`)
}
