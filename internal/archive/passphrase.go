package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/text"
)

// EnsurePassphrase generates the passphrase with which the archive encrypts restore points, if it has none. It returns the locked
// guests: those whose existing restore points need a different passphrase. If that affects their disks, it generates none. Locked
// TPM states alone do not prevent a new passphrase, without which new restore points would have no TPM state either.
func (s Site) EnsurePassphrase(ctx context.Context) ([]store.Guest, error) {
	locked, err := s.Store().Locked(ctx)
	if err != nil || slices.ContainsFunc(locked, store.Guest.HasEncryptedDisks) {
		return locked, err
	}
	return locked, writeOnce(s.configPath(passphraseFile), rand.Text()+rand.Text())
}

// AdoptPassphrase installs the passphrase from the operator's saved copy in file, if it opens the restore points of one of the
// locked guests. The previous passphrase file is kept with a timestamp suffix, because other restore points may need it.
func (s Site) AdoptPassphrase(ctx context.Context, file string, locked []store.Guest) error {
	saved, err := text.ReadBinaryFile(file)
	if err != nil { // The message omits the file name, because the operator may have entered the passphrase instead.
		return fmt.Errorf("that file cannot be read (%w); give the full path of your copy", text.WithoutPath(err))
	}
	candidates, textErr := passphrasesIn(saved)
	current := s.configPath(passphraseFile)
	trial := s.Store()
	trial.Passphrase += ".new"
	defer func() { _ = os.Remove(trial.Passphrase) }() // it may not have been written

	for _, passphrase := range candidates {
		if err := atomicfile.Write(trial.Passphrase, passphrase, 0o600); err != nil {
			return err
		}
		if !slices.ContainsFunc(locked, func(g store.Guest) bool { return trial.Unlocks(ctx, g.UUID) }) {
			continue
		}
		if err := os.Rename(current, current+time.Now().Format(".20060102-150405")); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return atomicfile.Write(current, passphrase, 0o600)
	}
	if textErr != nil {
		return fmt.Errorf("%s does not open the restore points: %w", file, textErr)
	}
	return fmt.Errorf("the passphrase in %s does not open the restore points", file)
}

// passphrasesIn returns what the saved copy of a passphrase may stand for. The first is its text without white space, because
// editors add a line break or change the encoding. The last is its exact bytes, because an operator's own passphrase may be any
// bytes. textErr says why the copy is not text.
func passphrasesIn(saved []byte) (candidates [][]byte, textErr error) {
	plain, textErr := text.Decode(saved)
	if textErr != nil {
		return [][]byte{saved}, textErr
	}
	return [][]byte{bytes.TrimSpace(plain), saved}, nil
}
