package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"ftagent/internal/archive/restore"
	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/text"
	"ftagent/internal/config"
)

// encryptSetting is written at the top of the settings file, because a later line could belong to a table.
const encryptSetting = "encrypt = true\n"

// HasLostEncryption reports whether the archive has no settings file, although the newest restore point of a guest is encrypted. A
// reinstalled archive must not silently return to unencrypted restore points.
func (s Site) HasLostEncryption() bool {
	if _, err := os.Stat(s.File); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	histories, _ := restore.Histories(s.Store()) // A new archive has no directory.
	return slices.ContainsFunc(histories, func(h restore.History) bool { return h.Points[len(h.Points)-1].IsEncrypted() })
}

// CheckEncryptable returns an error if EnableEncryption would have to overrule the settings file.
func (s Site) CheckEncryptable() error {
	_, err := s.settingsWithEncryption()
	if errors.Is(err, fs.ErrNotExist) { // The archive is new.
		return nil
	}
	return err
}

// EnableEncryption adds the setting encrypt to the settings file, which must exist.
func (s Site) EnableEncryption() error {
	content, err := s.settingsWithEncryption()
	if err != nil {
		return err
	}
	return atomicfile.Write(s.File, content, 0o600)
}

func (s Site) settingsWithEncryption() ([]byte, error) {
	content, err := text.ReadFile(s.File)
	if err != nil || s.Encrypt {
		return content, err
	}
	content = append([]byte(encryptSetting), content...)
	if _, err := config.ParseArchive(s.File, content); err != nil { // The file was valid, so it has the key already.
		return nil, fmt.Errorf("%s has encrypt = false; change it to true there", s.File)
	}
	return content, nil
}
