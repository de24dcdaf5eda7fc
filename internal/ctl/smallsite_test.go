package ctl

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

func TestASmallSiteNeedsNoEdit(t *testing.T) {
	first, witness := hostFiles(t), hostFiles(t)
	types := func(file, line string, want int) {
		t.Helper()
		if errs, code := command(t.Context(), io.Discard, new(int), append(strings.Fields(line), "--config", file)...); code != want {
			t.Fatalf("%s: exit %d, want %d: %s", line, code, want, errs)
		}
	}
	const begin = "cluster init --name host-a --address 127.0.0.1 "
	for _, wrong := range []string{"--separation row", "--separation=", "--separation pod --rack r1", "--separation host --replication-address 10.9.9.1/30"} {
		types(first, begin+wrong, exit.Usage)
	}
	types(first, begin+"--separation host --replication-address 10.9.9.1", 0)
	token, invited := invite(t, first)
	types(witness, "join --witness --libvirt "+token, exit.Usage)
	types(witness, "join --witness --name small "+token, 0)
	<-invited
	if c := loaded(t, first); c.Replication.Address != "10.9.9.1" {
		t.Errorf("host-a: %+v", c.Replication)
	}
	if c := loaded(t, witness); c.Libvirt.Driver != ft.DriverNone || c.Policy.Separation != ft.LevelHost || c.Replication.Address != "" {
		t.Errorf("the witness: %+v, %+v, %+v", c.Libvirt, c.Policy, c.Replication)
	}
}

func TestRacksAreOptionalUnlessTheClusterHasThem(t *testing.T) {
	for _, tt := range []struct {
		name, init, inFile string
		want               ft.Level
		needsRack          bool
	}{
		{name: "no rack", want: ft.LevelHost},
		{name: "a rack", init: "--rack r1", want: ft.LevelRack, needsRack: true},
		{name: "a rack in the file", inFile: `"r1"`, want: ft.LevelRack, needsRack: true},
		{name: "one rack for all", init: "--rack r1 --separation host", want: ft.LevelHost, needsRack: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			first, second := hostFiles(t), hostFiles(t)
			if tt.inFile != "" {
				edited, err := config.Write(first, []byte(read(t, first)), config.Edit{Key: "host.labels.rack", Value: tt.inFile})
				if err := errors.Join(err, os.WriteFile(first, edited, 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			run := func(file, line string) (string, int) {
				return command(t.Context(), io.Discard, new(int), append(strings.Fields(line), "--config", file)...)
			}
			if errs, code := run(first, "cluster init --name host-a --address 127.0.0.1 "+tt.init); code != 0 {
				t.Fatalf("init: exit %d: %s", code, errs)
			}
			token, invited := invite(t, first)
			before := read(t, second)
			errs, code := run(second, "join --name host-b "+token)
			if tt.needsRack {
				if code != exit.Usage || !strings.Contains(errs, "give --rack") || read(t, second) != before {
					t.Fatalf("join without a rack: exit %d: %s", code, errs)
				}
				errs, code = run(second, "join --name host-b --rack r2 "+token)
			}
			if code != 0 || <-invited != 0 {
				t.Fatalf("join: exit %d: %s", code, errs)
			}
			for _, file := range []string{first, second} {
				c := loaded(t, file)
				if c.Policy.Separation != tt.want || c.Host.Labels.Domain(c.Host.Name, tt.want) == "" {
					t.Errorf("%s has the separation %v and the labels %+v, want a fault domain at %v", c.Host.Name, c.Policy.Separation, c.Host.Labels, tt.want)
				}
			}
		})
	}
}
