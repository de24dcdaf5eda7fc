//go:build lab

package lab

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// A transient guest moves to its replica and back, and then its host loses power. It starts from the replica, and is still transient.
//
//test:long
func TestMirrorTransient(t *testing.T) {
	confirmFailovers(t)
	p := newProtectedGuest(t, "host-b", false)
	lab(t, "virsh", "host-b", "undefine", "web")
	w := probe(t)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-c", "--yes")
	p.mirrored(t, "host-c")
	p.ftctl(t, "switch", "web", "--yes")
	p.mirrored(t, "host-b")
	p.ftctl(t, "switch", "web", "--yes")
	p.mirrored(t, "host-c")
	w.goesOn(t)
	steady(t, w.seen())

	lab(t, "crash", "host-b")
	eventually(t, 2*time.Minute, "the failover", func() error {
		if _, errs, code := ftctl(t, p.at, "failover", "web"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	serves(t)
	if all := lab(t, "virsh", "host-c", "list", "--transient", "--name"); !strings.Contains(all, "web") {
		t.Errorf("the transient guests of its new host: %q", all)
	}
}
