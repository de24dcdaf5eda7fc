package config

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"ftagent/internal/ft"
)

var rewrite = flag.Bool("rewrite", false, "renew the expected mistakes in testdata")

func TestMistakes(t *testing.T) {
	const file = "testdata/mistakes.txtar"
	a, err := txtar.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i+1 < len(a.Files); i += 2 {
		in, want := &a.Files[i], &a.Files[i+1]
		name := strings.TrimSuffix(in.Name, ".toml")
		if want.Name != name+".want" {
			t.Fatalf("%s is followed by %s", in.Name, want.Name)
		}
		t.Run(name, func(t *testing.T) {
			err := wrongIn("ftagent.toml", in.Data)
			var all Errors
			if !errors.As(err, &all) {
				t.Fatalf("error %v is not an Errors", err)
			}
			got := all.Error() + "\n"
			if *rewrite {
				want.Data = []byte(got)
				return
			}
			if d := cmp.Diff(string(want.Data), got); d != "" {
				t.Errorf("-want +got:\n%s", d)
			}
		})
	}
	if *rewrite {
		if err := os.WriteFile(file, txtar.Format(a), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// wrongIn returns all mistakes in a file, as shown by ftagent validate.
func wrongIn(name string, data []byte) error {
	c, err := Parse(name, data)
	if err == nil && len(c.Unknown) > 0 {
		return c.Unknown
	}
	return err
}

// An agent can start with the file of a newer version.
func TestNewerFile(t *testing.T) {
	c, err := Parse("f", []byte("[host]\nname = \"h1\"\nlabel = \"x\"\n[tomorrow]\na = 1\n[host.labels]\nrack = \"r1\""))
	if err != nil || c.Host.Name != "h1" || c.Host.Labels.Rack != "r1" {
		t.Fatalf("got %+v, %v", c, err)
	}
	want := []string{"ignored: f:3: host.label: unknown key; did you mean host.name?", "ignored: f:4: tomorrow: unknown table"}
	if d := cmp.Diff(want, c.Warnings()[:2]); d != "" {
		t.Errorf("-want +got:\n%s", d)
	}
	c, err = Parse("f", []byte("failover.mode = \"later\"\npolicy.approach = \"best\"\nlog.level = \"warn\""))
	if err != nil || c.Failover.Mode != "auto" || c.Policy.Approach != ft.ApproachAuto || c.Log.Level != "warn" {
		t.Fatalf("words that are not known: got %+v, %v", c, err)
	}
	if got := c.Warnings()[0]; got != `ignored: f:1: failover.mode: "later" is not one of off, confirm, auto` {
		t.Errorf("got %q", got)
	}
	if _, err := Parse("f", []byte("policy.separation = \"room\"")); err == nil {
		t.Error("a separation that is not known became that of racks")
	}
}

func TestTooLong(t *testing.T) {
	var keys strings.Builder
	for i := range keysMax + 1 {
		fmt.Fprintf(&keys, "k%d = 1\n", i)
	}
	_, err := Parse("f", []byte(keys.String()))
	if want := "f: too many keys (2001): the limit is 2000"; err == nil || err.Error() != want {
		t.Errorf("error %v, want %q", err, want)
	}
	_, err = Parse("f", make([]byte, fileMax+1))
	if want := "f: too large (65537 bytes): the limit is 65536"; err == nil || err.Error() != want {
		t.Errorf("error %v, want %q", err, want)
	}
}
