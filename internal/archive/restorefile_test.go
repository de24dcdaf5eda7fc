package archive

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"ftagent/internal/archive/files"
	"ftagent/internal/archive/store"
)

// guestfishScript answers like a guestfish that finds every path, and reads it without an error.
const guestfishScript = `#!/bin/sh
while read -r command argument; do
  case $command in
    echo) echo "$argument" ;;
    inspect-os | mounts) echo /dev/sda ;;
    -realpath) echo /fstab ;;
    is-file) echo true ;;
    ll) echo fstab ;;
    download) echo content >&3 ;;
  esac
done
`

// installGuestfish puts guestfishScript on the path, where the unprivileged user of guestfish can run it.
func installGuestfish(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Chmod(filepath.Dir(dir), 0o755))
	must(t, os.Chmod(dir, 0o755))
	must(t, os.WriteFile(filepath.Join(dir, "guestfish"), []byte(guestfishScript), 0o755))
	t.Setenv("PATH", dir)
	t.Setenv("TMPDIR", dir)
}

func TestFilesComeOnlyFromAnIntactRestorePoint(t *testing.T) {
	installGuestfish(t)
	path := files.Path{Device: "/dev/sda", Name: "/fstab"}
	for _, isDamaged := range []bool{false, true} {
		w := workerWithPassphrase(t)
		point := publishWithTPM(t, w)
		var want error
		if isDamaged {
			want = store.ErrDamaged
			must(t, os.WriteFile(w.guest.File(1, store.Original), []byte("rot"), 0o600))
		}
		dir := t.TempDir()
		file, _, err := files.Get(t.Context(), w.guest, point, path, dir)
		content, _ := os.ReadFile(file)
		written, _ := os.ReadDir(dir)
		if !errors.Is(err, want) || (string(content) == "content\n") == isDamaged || (len(written) == 0) != isDamaged {
			t.Errorf("damaged %v: got the file %q in %v, and %v", isDamaged, content, written, err)
		}
		if points, _ := w.guest.Points(); (points[0].Damaged != "") != isDamaged {
			t.Errorf("damaged %v: the manifest records %q", isDamaged, points[0].Damaged)
		}
		isShown := false
		err = files.List(t.Context(), w.guest, point, path, func(_, _ []string) error {
			isShown = true
			return nil
		})
		if !errors.Is(err, want) || !isDamaged && !isShown {
			t.Errorf("damaged %v: the listing was shown: %v, and ended with %v", isDamaged, isShown, err)
		}
	}
}
