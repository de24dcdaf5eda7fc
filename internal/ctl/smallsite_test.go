package ctl

import (
	"io"
	"strings"
	"testing"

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
