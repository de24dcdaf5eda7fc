//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Somebody deletes the definition of a mirrored guest by mistake, first after it was stopped, then while it runs. It starts from its
// replica, but only with --force, since it may have been deleted on purpose.
//
//test:long
func TestMirrorDeleted(t *testing.T) {
	p := newProtectedGuest(t, "host-c", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-f", "--yes")
	p.mirrored(t, "host-f")
	at, to := ft.HostID("host-c"), ft.HostID("host-f")
	for _, commands := range [][]string{{"destroy", "undefine"}, {"undefine", "destroy"}} { // the second may leave it transient
		last := lastState(probe(t))
		for _, c := range commands {
			lab(t, "virsh", string(at), c, "web")
		}
		eventually(t, time.Minute, "a refusal that explains itself", func() error {
			_, errs, code := ftctl(t, p.at, "failover", "web")
			if want := fmt.Sprintf("it was deleted on %s; its replica on %s has everything", at, to); code != 5 || !strings.Contains(errs, want) {
				return fmt.Errorf("exit %d: %s", code, errs)
			}
			return nil
		})
		p.ftctl(t, "failover", "web", "--force")
		p.has(t, to, last)
		serves(t)
		eventually(t, time.Minute, "the guest on "+string(to), func() error {
			if line := p.line(t, "web"); line.Primary == nil || line.Primary.Host != to {
				return errors.New("it is elsewhere")
			}
			return nil
		})
		at, to = to, p.mirrored(t, "")
	}
}
