package mirror_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

const installerImage = "/nas/installer.iso"

func addInstaller(p, x *protecttest.Host) {
	p.Files[installerImage], x.Files[installerImage] = qemusim.Large, qemusim.Large
}

func withInstaller(t *testing.T, test func(replicated)) {
	t.Helper()
	onReplicated(t, withMedia(ft.Medium{Target: "hdc", Path: installerImage, Drive: true}), addInstaller, test)
}

func TestAStalledMediumStopsNeitherTheGuestNorItsReplica(t *testing.T) {
	withInstaller(t, func(r replicated) {
		watch, stop := r.watched()
		time.Sleep(mirror.UpdateEvery * 3 / 2) // The routine has run once.
		r.Lock()
		resumes := []func(){r.p.StallMedium(installerImage), r.x.StallMedium(installerImage)}
		r.Unlock()
		time.Sleep(20 * time.Minute)
		if h, _ := watch.Health(protecttest.GuestUUID); h.Protection != ft.ProtectionProtected {
			t.Errorf("the guest is %v: %s", h.Protection, h.Reason)
		}
		stop()
		if why := r.unready(); why != "" || r.p.QEMU().Deaf() || r.x.QEMU().Deaf() {
			t.Fatalf("the replica is unready (%q), or a QEMU hangs", why)
		}
		for _, resume := range resumes {
			resume()
		}
		if err := r.switchOver(); err != nil || !slices.Equal(r.x.Dom().Live.Media, []ft.Medium{{Target: "hdc", Path: installerImage, Drive: true}}) {
			t.Errorf("after the switchover (%v), the guest has the media %+v", err, r.x.Dom().Live.Media)
		}
	})
}

// A new process of the replica could not open the medium.
func TestAChangeWaitsForAStalledMedium(t *testing.T) {
	for _, host := range []ft.HostID{"p", "x"} {
		withInstaller(t, func(r replicated) {
			resume, process := r.Hosts[host].StallMedium(installerImage), r.x.QEMU()
			nic := r.p.Dom().Live.NICs[0]
			nic.NetDev = "hostnet1"
			for _, d := range []*qemusim.Definition{r.p.Dom().Config, r.p.Dom().Live} {
				d.NICs = append(slices.Clone(d.NICs), nic)
			}
			h := healthAfterUpdates(r.t, r.World, r.e)
			if h.Protection != ft.ProtectionDegraded || !strings.Contains(h.Reason, installerImage+" does not answer") || r.x.QEMU() != process {
				t.Fatalf("stalled on %s: the guest is %v (%s), or its replica was restarted", host, h.Protection, h.Reason)
			}
			resume()
			r.update()
			if len(r.x.Dom().Live.NICs) != 2 {
				t.Errorf("stalled on %s: the replica has not got the new interface", host)
			}
		})
	}
}

func TestQEMUHangsIfItLooksUpAStalledMedium(t *testing.T) {
	withInstaller(t, func(r replicated) {
		r.p.StallMedium(installerImage)
		q := qmp.On(r.p.QEMU())
		if _, err := q.QueryBlockstats(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := q.QueryNamedBlockNodes(t.Context()); qmp.Answered(err) || !r.p.QEMU().Deaf() {
			t.Errorf("got %v, want no answer", err)
		}
	})
}

// A new agent does not know yet whether a resize is in progress, during which the guest must stay paused.
func TestAStalledMediumDoesNotKeepAGuestPaused(t *testing.T) {
	for name, tt := range map[string]struct{ hasThreads, isGrowing bool }{
		"an ordinary guest":  {},
		"with an I/O thread": {hasThreads: true},
		"during a resize":    {isGrowing: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := withMedia(ft.Medium{Target: "hdc", Path: installerImage, Drive: true})
			d.Threads = tt.hasThreads
			onReplicated(t, d, addInstaller, func(r replicated) {
				ctx := r.t.Context()
				session, err := r.p.OpenSession(ctx, protecttest.GuestUUID)
				if err != nil {
					r.t.Fatal(err)
				}
				defer session.Close()
				err = protect.On(session).Stop(ctx)
				if err == nil && tt.isGrowing {
					err = datapath.Growth{Disk: "vda", Bytes: 1 << 40}.Begin(ctx, protect.On(session))
				}
				if err != nil {
					r.t.Fatal(err)
				}
				r.Lock()
				r.p.StallMedium(installerImage)
				r.Unlock()
				_, err = r.Engine(r.t, "p").Resume(ctx, r.p.Described(r.t), session)
				if runs := r.Primary().Run == "running"; runs == tt.isGrowing || qmp.IsWithheld(err) != tt.isGrowing {
					r.t.Errorf("the guest runs: %v (%v)", runs, err)
				}
			})
		})
	}
}
