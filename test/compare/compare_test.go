package main

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// sample has each kind of line of a scenario's recording.
const sample = `> ftctl switch g1
$ ftctl switch g1 --yes
exit 0
out|g1 is running on host-c, after 300ms
? the leader's status
exit 0
out|  "view_age_s": 4.948,
out|  "uuid": "01010101-0000-4000-8000-000000000000",
out|  "snapshot": "sha256:dc3664ad7859421e692846734025f9a9",
out|  "until": "2000-01-04T00:00:33.560639769Z"
? ftctl events
exit 0
out|2000-01-01 00:00:04  operation t-lvitjlyhccne has begun, and plan p-5980ff504c4f starts
out|2000-01-01 00:00:05  operation t-qkpsmwdmvdxu replaces t-lvitjlyhccne
ledger entry 0005 of term 2
{
  "target": "2476c125",
  "serial": 946684822539,
  "request": "MZXW6YTBOI2DKNRXGA3DQOJQGE",
  "on": "vm, process 10448",
  "memory_mib": 10000000
}
`

func TestOnlyTimesAndIDsAreIgnored(t *testing.T) {
	const poll = "? ftctl operations\nexit 0\nout|00:00:01 none\n"
	for _, tt := range []struct {
		old, new string
		isSame   bool
	}{
		{"4.948", "0.2", true},
		{"00:00:33.560639769Z", "00:01:00Z", true},
		{"00:00:04", "00:00:09", true},
		{"946684822539", "946684822540", true},
		{"t-lvitjlyhccne", "t-aaaaaaaaaaa2", true},
		{"p-5980ff504c4f", "p-000000000001", true},
		{"dc3664ad", "00000000", true},
		{"2476c125", "12345678", true},
		{"vm, process 10448", "ci-7.example, process 9", true},
		{"MZXW6YTB", "AAAA2222", true},
		{poll, poll + strings.Replace(poll, ":01", ":02", 1), true},
		{poll, poll + strings.Replace(poll, "none", "one", 1), false},
		{"is running", "runs", false},
		{"--yes\nexit 0", "--yes\nexit 1", false},
		{"host-c", "host-d", false},
		{"300ms", "900ms", false},
		{"view_age_s", "age_s", false},
		{"2000-01-04", "2000-01-02", false},
		{"01010101", "02020202", false},
		{"replaces t-lvitjlyhccne", "replaces t-qkpsmwdmvdxu", false},
		{"term 2", "term 3", false},
		{"10000000", "20000000", false},
	} {
		before := sample + poll
		after := strings.ReplaceAll(before, tt.old, tt.new)
		if isSame := normalize(before) == normalize(after); isSame != tt.isSame || before == after {
			t.Errorf("with %q instead of %q: got the same recording %v, want %v:\n%s", tt.new, tt.old, isSame, tt.isSame, normalize(after))
		}
	}
}

// stored has the recordings of the subject "s" by their numbers. The text "panic" stands for a crash.
type stored []string

func (s stored) subjects() []string {
	if len(s) == 0 {
		return nil
	}
	return []string{"s"}
}

func (s stored) recording(_ context.Context, _ string, number int) (string, error) {
	if s[number-1] == "panic" {
		return "", &crashError{"a tree", "panic"}
	}
	return s[number-1], nil
}

func TestVerdicts(t *testing.T) {
	tier.Check(t) // It needs diff.
	for _, tt := range []struct {
		base, working stored
		want          verdict
		details       string
	}{
		{stored{"a\n"}, stored{"a\n"}, same, ""},
		{stored{"a\nFAILED: why\n"}, stored{"a\nFAILED: why\n"}, same, "It fails in both trees: why"},
		{stored{"a\n", "a\n"}, stored{"b\n"}, different, "-a\n    +b\n"},
		{stored{"a\n", "c\n"}, stored{"b\n"}, unsteady, "-a\n    +c\n"},
		{nil, stored{"a\n"}, added, ""},
		{stored{"a\n"}, nil, removed, ""},
		{stored{"a\n"}, stored{"panic"}, crashed, "panic"},
	} {
		got, details, err := comparison{tt.base, tt.working, t.TempDir()}.judge(t.Context(), "s")
		if got != tt.want || !strings.Contains(details, tt.details) || err != nil {
			t.Errorf("%q and %q: got %s, %q and %v, want %s and %q", tt.base, tt.working, got, details, err, tt.want, tt.details)
		}
		if err := summarize(map[verdict][]string{got: {"s"}}, 1); (err == nil) != (tt.want == same) {
			t.Errorf("%s: got the error %v", got, err)
		}
	}
}

// A new version of Go may have changed the lines that are patched.
func TestThePatchesFitTheRuntime(t *testing.T) {
	goroot, err := output(exec.Command("go", "env", "GOROOT"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := writeOverlay(goroot, t.TempDir()); err != nil {
		t.Error(err)
	}
}
