package mirror_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// They are the guest's only other images, although its metadata name no host after a failover.
func TestAFailedFailbackKeepsTheOldImages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withCopy(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
		p, x := w.Hosts["p"], w.Hosts["x"]
		failOver(t, w, p, x)
		p.Secondaries.Agent = withCertificate(t, "p")
		e := w.Engine(t, "x", func(o *mirror.Options) { o.Agent = withCertificate(t, "x") })
		o, refused := protecttest.MirrorOrder("", "p"), errors.New("connection refused")
		o.Pair.Primary.Host, x.Relay().Fail["Join"] = "x", refused
		err := e.Execute(t.Context(), protecttest.Lease(), o, false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if err == nil || !strings.Contains(err.Error(), refused.Error()) {
			t.Fatalf("got %v, want %v", err, refused)
		}
		if at := x.Metadata().Replication.Peer.Host; !p.Images[protecttest.WebImage] || at != "p" {
			t.Errorf("p has the images %v, and the guest's metadata name %q: want them kept there", p.Images, at)
		}
	})
}
