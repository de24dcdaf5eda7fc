package livemigrate

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A disk on NFS that nobody has declared shared is never copied onto itself. It is copied to a host that has an export of its own.
func TestADiskOnNFS(t *testing.T) {
	const image = "/srv/vm/a.qcow2"
	for name, tt := range map[string]struct {
		paths    map[string]bool
		inode    uint64 // there
		copied   bool
		refused  string
		noMirror string
	}{
		"the same file":      {paths: map[string]bool{image: true}, inode: 12},
		"another file":       {paths: map[string]bool{image: true}, inode: 13, copied: true, noMirror: "a different file here"},
		"no file":            {paths: map[string]bool{image: false}, copied: true, noMirror: "Is it mounted?"},
		"nobody can tell it": {refused: "add that to libvirt.shared_paths"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				needs := func() {
					r.hosts["src"].SetNeeds("uuid-vm-1s", ft.GuestNeeds{Disks: []ft.DiskNeed{{Target: "vda", Path: image, Copy: true, GiB: 1, Inode: 12}}})
				}
				r.hosts["dst"].SetOffer(ft.HostOffer{Paths: tt.paths, Inodes: map[string]uint64{image: tt.inode}, Pools: []ft.Pool{{Name: "vm", Path: "/srv/vm", FreeGiB: 9}}})

				needs()
				mirror := order()
				mirror.Pair.Mechanism = ft.MechanismMirror
				n, err := r.executor.guestNeeds(t.Context(), mirror, ft.Guest{UUID: "uuid-vm-1s"})
				if err != nil {
					t.Fatal(err)
				}
				list, _, err := r.destinations["dst"].judgeRequest(t.Context(), wire.ReservationRequest{Order: mirror, Needs: n})
				if no := FirstFailure(list); err != nil || (no != nil) != (tt.noMirror != "") || no != nil && !strings.Contains(no.Error(), tt.noMirror) {
					t.Errorf("a mirrored guest: %v, %v, want %q", no, err, tt.noMirror)
				}

				needs()
				s := r.take(t, order())
				if tt.refused != "" {
					if !strings.Contains(s.Detail, tt.refused) || len(r.hosts["src"].Asked()) > 0 {
						t.Errorf("%+v, want it refused: %s", s, tt.refused)
					}
					return
				}
				asked := r.hosts["src"].Asked()
				if len(asked) != 1 || asked[0].CopyStorage != tt.copied || slices.Contains(asked[0].Shared, "vda") == tt.copied {
					t.Errorf("%+v; libvirt was asked %+v, want the disk copied: %v", s, asked, tt.copied)
				}
			})
		})
	}
}
