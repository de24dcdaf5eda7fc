package ctl

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// The hosts of a batch are worked on at the same time: here, each program waits for the others.
func TestRoundByRack(t *testing.T) {
	for flags, batches := range map[string][]string{
		"--by rack":             {"host-4 host-5 host-6", "host-2 host-3 host-1"},
		"--at-once 2":           {"host-4 host-5", "host-6", "host-2 host-3", "host-1"},
		"--by rack --at-once 2": {"host-4 host-5", "host-6", "host-2 host-3", "host-1"},
	} {
		t.Run(flags, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				script := "cd " + dir + "\ntouch $1\ncase $1 in\n"
				for _, b := range batches {
					script += strings.ReplaceAll(b, " ", "|") + ") all='" + b + "';;\n"
				}
				script += `esac
for _ in $(seq 1000); do
  ls $all >/dev/null 2>&1 && echo upgraded && exit
  sleep 0.01
done
exit 1`
				program, ran := logged(t, script)
				f := newFleet(numbered(6, 2, 0))
				got := ftctl(t.Context(), f, append([]string{"maintain", "--all", "--each", program, "--yes"}, strings.Fields(flags)...)...)
				is := f.Ledger.Controls.Maintenance
				var want []string
				for _, b := range batches {
					want = append(want, "["+b+"]")
				}
				if got.code != 0 || is.Phase != ft.MaintenanceDone || fmt.Sprint(is.Batches) != fmt.Sprint(want) || len(strings.Fields(ran())) != 6 {
					t.Errorf("exit %d, %v, %v, want %v; it ran for %s\n%s%s", got.code, is, is.Batches, want, ran(), got.stdout, got.stderr)
				}
				if !slices.Contains(strings.Split(got.stdout, "\n"), "host-5: upgraded") {
					t.Errorf("no line of host-5:\n%s", got.stdout)
				}
			})
		})
	}
}

// If the program fails for one host of a batch, it still ends for the others, and is repeated only for that host.
func TestRoundWithOneFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repaired := filepath.Join(t.TempDir(), "repaired")
		program, ran := logged(t, "[ $1 != host-3 ] || [ -e "+repaired+" ]")
		f := newFleet(numbered(4, 2, 0))
		got := ftctl(t.Context(), f, "maintain", "rack=r2", "--by", "rack", "--each", program, "--yes")
		if is := f.Ledger.Controls.Maintenance; got.code != exit.Failed || fmt.Sprint(is.Worked) != "[host-4]" || !strings.Contains(is.Detail, "host-3: exit status 1") {
			t.Errorf("exit %d, %+v\n%s%s", got.code, is, got.stdout, got.stderr)
		}
		if err := os.WriteFile(repaired, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		got = ftctl(t.Context(), f, "maintain", "resume")
		if all := ran(); got.code != 0 || strings.Count(all, "host-3") != 2 || strings.Count(all, "host-4") != 1 {
			t.Errorf("exit %d, it ran for %s\n%s%s", got.code, all, got.stdout, got.stderr)
		}
	})
}

// A program may leave a process behind that holds its output open.
func TestProgramLeavesAProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	each := "cd " + dir + "; (for _ in $(seq 300); do [ ! -e over ] || exit; sleep 0.1; done; touch waited) & true"
	out := new(output)
	err := runProgram(t.Context(), each+" #", "host-1", out, false)
	if _, waited := os.Stat(filepath.Join(dir, "waited")); err != nil || waited == nil {
		t.Errorf("%v; the process has ended: %v", err, waited == nil)
	}
	if err := os.WriteFile(filepath.Join(dir, "over"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestLinesOfAHost(t *testing.T) {
	out := new(output)
	l := &hostLines{to: out, name: "host-1"}
	long := strings.Repeat("x", lineMax)
	for _, part := range []string{"one\ntw", "o\n\n", long, "end"} {
		if n, err := l.Write([]byte(part)); n != len(part) || err != nil {
			t.Errorf("%q: %d, %v", part, n, err)
		}
	}
	if got, want := out.String(), "host-1: one\nhost-1: two\nhost-1: \nhost-1: "+long+"\n"; got != want || string(l.partial) != "end" {
		t.Errorf("got %q and %q, want %q", got, l.partial, want)
	}
}
