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

// oneBlock is a full disk on which a file has a single, small block.
type oneBlock struct{ fullDisk }

func (d oneBlock) Overwrite(name string, data []byte) error {
	if len(data) > 20 {
		return syscall.ENOSPC
	}
	return d.Store.Overwrite(name, data)
}

func TestTheHookAsksForConsentOnAFullDisk(t *testing.T) {
	for _, tt := range []struct{ name, stored, want string }{
		{"a guest is unlisted", "consent /a b\nu\nv", "consent /a b\nv"},
		{"the list has never had the announcement", "v\nw", "consent /a b\nv\nw"},
		{"only the announcement fits", "v\nw\nx\ny\nz", "consent /a b\n"},
	} {
		for _, files := range []statefile.Store{statefile.Dir(t.TempDir()), new(statefile.Memory)} {
			if err := files.Write("protected-guests", []byte(tt.stored)); err != nil {
				t.Fatal(err)
			}
			err := protect.NewNoAutostartList(oneBlock{fullDisk{files}}, "consent /a b").Unlist(time.Now(), "u")
			if got, _ := files.Read("protected-guests"); err != nil || string(got) != tt.want {
				t.Errorf("%s, %T: got %q, %v; want %q", tt.name, files, got, err, tt.want)
			}
		}
	}
}
