package protect_test

import (
	"syscall"
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

func TestBootList(t *testing.T) {
	now := time.Now()
	instance := []ft.Guest{{UUID: "u", State: ft.GuestShutOff, Pair: &ft.PairMetadata{Replication: &ft.Replication{}}}}
	for _, tt := range []struct {
		name, want string
		unlisted   bool
		next       worker.Listing
	}{
		{name: "libvirt has not answered", want: "u"},
		{name: "withheld", next: worker.Listing{At: now, UndescribedUUIDs: []string{"u", "v"}}, want: "u"},
		{name: "redefined", next: worker.Listing{At: now, Guests: []ft.Guest{{UUID: "u"}, {UUID: "v"}}}, want: "u"},
		{name: "started without metadata", next: worker.Listing{At: now, Guests: []ft.Guest{{UUID: "u", State: ft.GuestRunning}}}},
		{name: "undefined", next: worker.Listing{At: now}},
		{name: "being unprotected", unlisted: true, next: worker.Listing{At: now, Guests: instance}},
		{name: "not unprotected after all", unlisted: true, next: worker.Listing{At: now.Add(time.Minute), Guests: instance}, want: "u"},
	} {
		dir := statefile.Dir(t.TempDir())
		protect.NewNoAutostartList(dir, "consent /a b").Follow(worker.Listing{At: now, Guests: instance})
		b := protect.NewNoAutostartList(dir, "consent /a b")
		if tt.unlisted {
			b.Unlist(now, "u")
		}
		b.Follow(tt.next)
		if got, err := dir.Read("protected-guests"); err != nil || string(got) != "consent /a b\n"+tt.want {
			t.Errorf("%s: %q, %v, want %q", tt.name, got, err, tt.want)
		}
	}
}

type fullDisk struct{ statefile.Store }

func (fullDisk) Write(string, []byte) error { return syscall.ENOSPC }

func TestTheHookStillAsksForConsentIfAGuestIsUnlistedOnAFullDisk(t *testing.T) {
	for _, files := range []statefile.Store{statefile.Dir(t.TempDir()), new(statefile.Memory)} {
		if err := files.Write("protected-guests", []byte("consent /a b\nu\nv")); err != nil {
			t.Fatal(err)
		}
		if err := protect.NewNoAutostartList(fullDisk{files}, "consent /a b").Unlist(time.Now(), "u"); err != nil {
			t.Fatal(err)
		}
		if got, err := files.Read("protected-guests"); err != nil || string(got) != "consent /a b\n" {
			t.Errorf("%T: %q, %v; want only the announcement", files, got, err)
		}
	}
}
