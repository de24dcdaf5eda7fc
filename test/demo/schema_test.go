//go:build !race

package main

import (
	"encoding/json"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ctl"
	"ftagent/test/schematest"
)

// runSeparately is like run, but keeps stdout apart from stderr, and has something on stdin.
func (o *owner) runSeparately(line, stdin string) (stdout, stderr string, code int) {
	var out, errs strings.Builder
	args := append([]string{"--socket", o.room.socket()}, strings.Fields(line)...)
	code = ctl.Run(o.t.Context(), ctl.Options{Args: args, Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs, By: "ann"})
	return out.String(), errs.String(), code
}

// The scripts in cmd/ftctl validate the results of every command, but their agent leaves many fields empty. This test validates
// what real agents report about mirrored guests.
func TestResultsFitTheSchema(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	schema := schematest.Load(t, "../..")
	o := newOwnerWho(t, func(*owner) {})
	o.await("a leader", settled)
	validate := func(line string) {
		t.Helper()
		command, _, err := ctl.Command().Find(strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		stdout, stderr, code := o.runSeparately(line+" -o json", "")
		if code != 0 {
			if err := schema.Check("Fault", []byte(stderr[strings.LastIndex(stderr, "\n{")+1:])); err != nil {
				t.Errorf("ftctl %s: %v:\n%s", line, err, stderr)
			}
		}
		if stdout == "" {
			t.Errorf("ftctl %s: exit code %d and no result:\n%s", line, code, stderr)
		}
		for results := json.NewDecoder(strings.NewReader(stdout)); results.More(); {
			var result json.RawMessage
			if err := results.Decode(&result); err != nil {
				t.Fatalf("ftctl %s: %v:\n%s", line, err, stdout)
			}
			if err := schema.CheckResult(strings.TrimPrefix(command.CommandPath(), "ftctl "), result); err != nil {
				t.Errorf("%s: %v", line, err)
			}
		}
	}
	change := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			validate(line + " --dry-run")
			validate(line + " --yes")
		}
	}
	change("protect web-b --to host-d", "protect web-a --replicas 2 --priority 3 --after web-b --allowed-hosts rack=fd1,rack=fd2,rack=fd3",
		"protect web-a --prefer host-b", "rule set db-*", "config set protect.replicas 1", "autostart web-b on", "resize web-b vda 40GiB")
	o.protectedOn("host-b")
	for line := range strings.SplitSeq("status, status web-a, status other-a, guests, hosts, pairs, matrix, explain web-a, drill rack=fd1, drill --all, "+
		"doctor, ok-to-stop host-a, plan list, plan show, migrations, history, history web-a, report, events, audit, export, rule list, voters, leader, "+
		"cluster dump -, maintain status, maintain --all --each true --restart-guests --dry-run, protect --all --dry-run, rebalance --dry-run, "+
		"drain host-d --dry-run, drain host-b --primaries --dry-run, unprotect --all --dry-run, leader transfer --dry-run, voters auto --dry-run, "+
		"voters add host-b --dry-run, keyring rotate --dry-run, reboot web-b --dry-run, discard --all --dry-run", ", ") {
		validate(line)
	}
	change("verify web-b", "switch web-b")
	o.protectedOn("host-d")
	change("protect web-b --prefer host-b", "failback web-b")
	o.protectedOn("host-b")
	change("suspend-mirror web-a --begin", "suspend-mirror web-a --end", "stop web-b")
	validate("status web-b")
	change("start web-b", "unprotect web-b", "rule remove db-*", "cordon host-d", "uncordon host-d")
	o.isRefused("maintain host-f --each false --restart-guests --yes") // The round stays open, because its program fails.
	validate("maintain resume --dry-run")
	change("maintain pause", "maintain abort")
}
