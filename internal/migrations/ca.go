package migrations

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"ftagent/internal/base/atomicfile"
)

// CA migrates the directory of a certificate authority. It runs when the CA is opened, because only ftctl may write there.
//
// An earlier ftctl kept the successor of a CA in DIR.next during "ftctl ca rotate". CA moves it to successorDir. It copies the
// files, because DIR may be a mount point, and copies ca.pem last, so that an interrupted copy is not taken for a CA.
func CA(dir, successorDir string) error {
	earlierDir := filepath.Clean(dir) + ".next"
	if !hasCA(earlierDir) || hasCA(successorDir) {
		return nil
	}
	if err := os.MkdirAll(successorDir, 0o700); err != nil {
		return err
	}
	const issued = "issued"
	for _, name := range []string{issued, "ca.key", "ca.pem"} {
		content, err := os.ReadFile(filepath.Join(earlierDir, name))
		if name == issued && errors.Is(err, fs.ErrNotExist) {
			continue // The CA has issued no certificate yet.
		}
		if err != nil {
			return err
		}
		if err := atomicfile.Write(filepath.Join(successorDir, name), content, 0o600); err != nil {
			return err
		}
	}
	return os.RemoveAll(earlierDir)
}

func hasCA(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "ca.pem"))
	return err == nil
}
