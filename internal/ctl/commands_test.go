package ctl

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/ctl/help"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// These tests walk all commands, so that a new one is held to them, too.

// eachCommand calls do with every command, and its words after ftctl.
func eachCommand(do func(c *cobra.Command, words []string)) {
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		do(c, slices.Clip(strings.Fields(c.CommandPath())[1:]))
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	root := Command()
	root.InitDefaultCompletionCmd()
	walk(root)
}

// onlyLook are the commands that change nothing on any host, other than a file that they are asked to write.
var onlyLook = []string{
	"audit", "bundle", "check", "doctor", "drill", "events", "explain", "export", "group list", "group show", "guests", "history", "hosts", "leader",
	"maintain status", "matrix", "migrations", "notify test", "ok-to-stop", "operations", "pairs", "place", "plan list", "plan show", "points", "preflight",
	"report", "rule list", "config list", "config get", "cluster dump", "status", "version", "voters", "whatif",
	"console", "virsh", // they only start a client of libvirt
	"web",                                                                                          // its buttons run other commands
	"", "archive", "ca", "cluster", "config", "group", "keyring", "notify", "pair", "plan", "rule", // they only contain others
}

func TestEveryChangeTakesTheSameFlags(t *testing.T) {
	eachCommand(func(c *cobra.Command, words []string) {
		if slices.Contains(onlyLook, strings.Join(words, " ")) || words[0] == "completion" {
			return
		}
		if f := c.Flags(); f.Lookup("dry-run") == nil || f.Lookup("reason") == nil || f.Lookup("yes") == nil || f.ShorthandLookup("y") == nil {
			t.Errorf("%s lacks changeFlags, or is missing in onlyLook", c.CommandPath())
		}
	})
}

func TestHelpFits(t *testing.T) {
	eachCommand(func(c *cobra.Command, words []string) {
		got := ftctl(t.Context(), nil, append(words, "--help")...)
		for line := range strings.Lines(got.stdout) {
			if len([]rune(line)) > help.Columns+1 {
				t.Errorf("%s: %s", c.CommandPath(), line)
			}
		}
		if !strings.Contains(got.stdout, "Usage:") || strings.Contains(got.stdout, "plan cancel") && !c.Hidden {
			t.Errorf("%s: no help, or a second spelling in it:\n%s", c.CommandPath(), got.stdout)
		}
	})
}

func TestAnUnknownCommandIsAnError(t *testing.T) {
	eachCommand(func(c *cobra.Command, words []string) {
		if takesNames := strings.Contains(c.Use, " "); c.HasSubCommands() && !takesNames && c.Name() != "completion" {
			if got := ftctl(t.Context(), &fake{}, append(words, "frob")...); got.code != exit.Usage {
				t.Errorf("%s frob: %+v", c.CommandPath(), got)
			}
		}
	})
}

// withWindows is a cluster with a protected guest whose pair has another name.
func withWindows() *fake {
	status := lineOf("Windows-10", "Windows 10")
	f := &fake{Reported: overview.Status{Pairs: []overview.PairStatus{status}}, Layout: ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}}
	f.Layout.Hosts = []ft.Host{{Name: "host-a"}, {Name: "host-b"}}
	f.Layout.Pairs = []ft.Pair{{Name: status.Name, Mechanism: status.Mechanism, Primary: &status.Primary.Instance, Secondaries: []ft.Instance{status.FirstSecondary().Instance}}}
	f.Reported.Hosts = []overview.HostStatus{{Host: f.Layout.Hosts[0]}, {Host: f.Layout.Hosts[1]}}
	return f
}

func TestCompletionOffersGuestsAndHosts(t *testing.T) {
	offers := func(placeholder string, words ...string) {
		want := map[string]string{"GUEST": "Windows 10", "PAIR": "Windows 10", "HOST": "host-b", "HOSTS": "host-b"}[placeholder]
		f := withWindows()
		f.Reported.Hosts[1].State, f.VoterHosts = ft.StateDead, []ft.HostID{"host-b"}
		got := ftctl(t.Context(), f, slices.Concat([]string{cobra.ShellCompRequestCmd}, words, []string{""})...)
		if want != "" && !slices.Contains(strings.Split(got.stdout, "\n"), want) {
			t.Errorf("ftctl %s: %q, want %s", strings.Join(words, " "), got.stdout, want)
		}
	}
	first := regexp.MustCompile(`^\S+ (?:\[|--all\|)?([A-Z]+)`)
	eachCommand(func(c *cobra.Command, words []string) {
		if m := first.FindStringSubmatch(c.Use); m != nil {
			offers(m[1], words...)
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			placeholder, _ := pflag.UnquoteUsage(f)
			offers(placeholder, append(words, "--"+f.Name)...)
		})
	})
	offers("HOST", "preflight", "web")
	offers("HOST", "failover", "--all")
	offers("GUEST", "switch", "web")
}

func TestTheFirstInterruptEndsWhatDoesNotNoticeIt(t *testing.T) {
	eachCommand(func(c *cobra.Command, words []string) {
		if !slices.Contains([]string{"status", "hosts", "pairs", "matrix", "rebalance"}, strings.Join(words, " ")) {
			return
		}
		if c.Flags().Lookup("dry-run") != nil {
			words = append(words, "--dry-run")
		}
		synctest.Test(t, func(t *testing.T) {
			stuck, never := io.Pipe()
			defer never.Close()
			ctx, interrupt := context.WithCancel(t.Context())
			go func() { synctest.Wait(); interrupt() }()
			var out output
			if code := Run(ctx, Options{Args: append(words, "--from-dump", "-"), Stdin: stuck, Stdout: &out, Stderr: &out}); code != exit.Interrupted {
				t.Errorf("%s: exit %d, %s", c.CommandPath(), code, &out)
			}
		})
	})
}

func TestAnEndlessFileIsRefused(t *testing.T) {
	for _, line := range []string{"labels /dev/zero", "apply -f /dev/zero", "ca install --config /dev/zero", "cluster init --rack r1 --config /dev/zero --dry-run"} {
		if got := ftctl(t.Context(), &fake{}, strings.Fields(line)...); got.code == 0 || !strings.Contains(got.stderr, "larger than 32 MiB") {
			t.Errorf("%s: %+v", line, got)
		}
	}
}

// Neither ftctl's own colours nor a line break get through from a name or a reason.
func TestNamesBeginNoLineAndHaveNoColour(t *testing.T) {
	const typed = "web\x1b[32m\nFORGED\x1b[1A\x1b[J"
	f := withWindows()
	f.Reported.Pairs[0].Primary.Domain, f.Reported.Pairs[0].Reason, f.Reported.Pairs[0].Status = typed, typed, ft.PairUnprotected
	f.Reported.Alarms = []ft.Alarm{{Code: ft.AlarmDisk, Text: typed}}
	f.Reported.Controls = &ft.Controls{Pause: &ft.Pause{AuditInfo: ft.AuditInfo{Reason: typed}}, Cordons: []ft.Control{{Target: "host-a", AuditInfo: ft.AuditInfo{Reason: typed}}}}
	f.OnEvents = func(wire.EventFilter) ([]ft.Event, error) {
		return []ft.Event{{Seq: 1, Kind: ft.EventOperator, Text: typed, Reason: typed}}, nil
	}
	f.Audited = wire.Audit{Records: []wire.AuditedRequest{{ID: "1", Who: typed, What: typed, Reason: typed}}}
	for _, line := range []string{"status", "check", "pairs -o wide", "hosts", "events", "audit", "switch Windows-10 --dry-run", "unprotect Windows-10 --dry-run", "unprotect --all"} {
		got := ftctl(t.Context(), f, strings.Fields(line)...)
		if all := got.stdout + got.stderr; strings.Contains(all, "\x1b") || regexp.MustCompile(`(?m)^(ftctl:)?\s*FORGED`).MatchString(all) || !strings.Contains(all, "FORGED") {
			t.Errorf("%s:\n%q", line, all)
		}
	}
}

// A guest in no pair exists, and is told from a name that does not.
func TestAnUnknownNameIsAnErrorInEveryCommand(t *testing.T) {
	rest := map[string][]string{"virsh": {"--", "list"}, "suspend-mirror": {"--", "true"}, "resize": {"vda", "+1GiB"}, "preflight": {"host-b"}, "discard": {"host-b"}}
	eachCommand(func(c *cobra.Command, words []string) {
		leaderDecides := c.Name() == "protect" || c.Name() == "standalone"
		if !regexp.MustCompile(`^\S+ \[?(GUEST|PAIR)`).MatchString(c.Use) || leaderDecides {
			return
		}
		f := withWindows()
		f.Reported.GuestCount, f.Reported.Guests = &overview.GuestCount{}, []overview.GuestStatus{{Name: "Windows 10", Pair: "Windows-10"}, {Name: "müller-db"}}
		if got := ftctl(t.Context(), f, slices.Concat(words, []string{"nobody"}, rest[c.Name()])...); got.code != exit.Usage || !strings.Contains(got.stderr, `"nobody"`) {
			t.Errorf("%s nobody: %+v", c.CommandPath(), got)
		}
		got := ftctl(t.Context(), f, slices.Concat(words, []string{"müller-db"}, rest[c.Name()])...)
		if strings.Contains(got.stderr, "no guest") || strings.Contains(got.stderr, "not a host") {
			t.Errorf("%s müller-db: %+v", c.CommandPath(), got)
		}
	})
}
