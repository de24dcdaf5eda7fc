package mirror_test

import (
	"errors"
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

const installerImage = qemusim.FileServer + "installer.iso"

func addInstaller(p, x *protecttest.Host) {
	p.Files[installerImage], x.Files[installerImage] = qemusim.Large, qemusim.Large
}

func withInstaller(t *testing.T, test func(replicated)) {
	t.Helper()
	onReplicated(t, withMedia(ft.Medium{Target: "hdc", Path: installerImage, Drive: true}), addInstaller, test)
}

// stalledOn returns what is reported when a host gets no answer from the installer's file server.
func stalledOn(host ft.HostID) string {
	return installerImage + " on " + string(host) + " does not answer"
}

func hasInstaller(h *protecttest.Host) bool {
	return slices.Equal(h.Dom().Live.Media, []ft.Medium{{Target: "hdc", Path: installerImage, Drive: true}})
}

func TestOnlyTheGuestHasAMediumOnAFileServerOpen(t *testing.T) {
	inBothWays(t, func(t *testing.T, leave func(replicated) error) {
		withInstaller(t, func(r replicated) {
			if got := r.Engine(r.t, "x").WithReadiness(ft.Guest{UUID: protecttest.GuestUUID}).LoadedDrives; !slices.Equal(got, []string{"hdc"}) {
				r.t.Errorf("the replica reports media in %q, want hdc", got)
			}
			if why := r.unready(); why != "" || hasInstaller(r.x) || !hasInstaller(r.p) {
				r.t.Fatalf("the guest has %+v, and its replica %+v (unready: %q)", r.p.Dom().Live.Media, r.x.Dom().Live.Media, why)
			}
			if err := leave(r); err != nil || !hasInstaller(r.x) {
				r.t.Errorf("after the move (%v), the guest has %+v", err, r.x.Dom().Live.Media)
			}
		})
	})
}

func TestAMediumIsEjectedFromTheProcessThatAGuestHasLeft(t *testing.T) {
	withInstaller(t, func(r replicated) {
		process := r.p.QEMU()
		if err := r.switchOver(); err != nil {
			r.t.Fatal(err)
		}
		if err := r.Engine(r.t, "x").Update(r.t.Context(), protecttest.Lease(), protecttest.GuestUUID); err != nil {
			r.t.Fatal(err)
		}
		if hasInstaller(r.p) || r.p.QEMU() != process || r.p.Dom().Config.Media[0].Path != installerImage {
			r.t.Errorf("the replica was restarted, or has %+v and is defined with %+v", r.p.Dom().Live.Media, r.p.Dom().Config.Media)
		}
	})
}

// The process was started by an earlier version, or for a switchover that has failed.
func TestAReplicaAsksForTheEjectOfAMediumWhoseServerAnswers(t *testing.T) {
	withInstaller(t, func(r replicated) {
		r.x.Dom().Live.Media = r.p.Dom().Live.Media
		asks := func() bool {
			r.unready()
			return r.Engine(r.t, "x").WithReadiness(ft.Guest{UUID: protecttest.GuestUUID}).HoldsResources
		}
		resume := r.x.StallMedium(installerImage)
		if asks() {
			r.t.Error("it asks although the eject would hang")
		}
		if resume(); !asks() {
			r.t.Error("it does not ask")
		}
		r.e.ResendDefinition(protecttest.GuestUUID)
		if r.update(); asks() || hasInstaller(r.x) {
			r.t.Errorf("it still asks, or has %+v", r.x.Dom().Live.Media)
		}
	})
}

func TestAFailoverDoesNotWaitForAnEjectedMedium(t *testing.T) {
	withInstaller(t, func(r replicated) {
		r.x.StallMedium(installerImage)
		empty := []ft.Medium{{Target: "hdc", Drive: true}}
		r.p.Dom().Live.Media, r.p.Dom().Config.Media = empty, empty
		r.update()
		if err := r.failOver(); err != nil || r.x.QEMU().Run != "running" {
			r.t.Errorf("%v: want the guest to run", err)
		}
	})
}

func TestAFailoverNamesTheMediumThatItWaitsFor(t *testing.T) {
	withInstaller(t, func(r replicated) {
		resume, process := r.x.StallMedium(installerImage), r.x.QEMU()
		err := r.failOver()
		if err == nil || !strings.Contains(err.Error(), stalledOn("x")) || errors.As(err, new(*ft.Refusal)) {
			r.t.Fatalf("got %v, want an error that names the medium and is tried again", err)
		}
		if r.x.QEMU() != process {
			r.t.Error("the replica's process was ended")
		}
		resume()
		if err := r.failOver(); err != nil || !hasInstaller(r.x) {
			r.t.Errorf("%v: want the guest to run with its medium", err)
		}
	})
}

func TestAStalledMediumRefusesASwitchoverAndLeavesTheGuestProtected(t *testing.T) {
	for _, host := range []ft.HostID{"p", "x"} {
		withInstaller(t, func(r replicated) {
			resume := r.Hosts[host].StallMedium(installerImage)
			if err := r.switchOver(); !errors.As(err, new(*ft.Refusal)) || !strings.Contains(err.Error(), stalledOn(host)) {
				r.t.Errorf("stalled on %s: got %v, want a refusal that names the medium", host, err)
			}
			if h := healthAfterUpdates(r.t, r.World, r.e); h.Protection != ft.ProtectionProtected {
				r.t.Errorf("stalled on %s: the guest is %v: %s", host, h.Protection, h.Reason)
			}
			resume()
			if err := r.switchOver(); err != nil || !hasInstaller(r.x) {
				r.t.Errorf("stalled on %s: %v, want the guest to move with its medium afterwards", host, err)
			}
		})
	}
}

// A new agent does not know which definition the replica has.
func TestAStalledMediumIsNotReportedAsAnOlderDefinition(t *testing.T) {
	withInstaller(t, func(r replicated) {
		r.p.StallMedium(installerImage)
		h := healthAfterUpdates(r.t, r.World, r.p.RestartAgent(r.t))
		if !strings.HasPrefix(h.Reason, "changes to its definition cannot reach") || !strings.Contains(h.Reason, stalledOn("p")) {
			r.t.Errorf("the guest is %v: %s", h.Protection, h.Reason)
		}
	})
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
			if h.Protection != ft.ProtectionDegraded || !strings.Contains(h.Reason, stalledOn(host)) || r.x.QEMU() != process {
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
