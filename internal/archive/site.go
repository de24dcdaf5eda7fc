// Package archive implements the archive, a backup server outside of the cluster. It pulls restore points from the guests'
// replicas, merges, expires and checks them, and sends them back for a restore. It does not trust the cluster, so a compromised
// host cannot change or delete existing restore points. See DESIGN.md.
package archive

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft/wire"
)

// These files are in the same directory as the archive's settings file.
const (
	invitationFile = "invitation.json"
	passphraseFile = "passphrase"
)

// Site is an archive's configuration on its machine: the settings file, and two files next to it. The invitation holds the
// certificate and the addresses for the cluster, and the passphrase encrypts restore points.
type Site struct {
	config.Archive
	File string // the path of the settings file
	// MayBeCopy reports that the operator named the directory explicitly, so it may be a copy of an archive. There may be no
	// service running on it, and its records of damage may describe the original's files.
	MayBeCopy bool
}

// Load reads the settings file. If this machine is not an archive, it returns fs.ErrNotExist and a Site with the default
// settings.
func Load(file string) (Site, error) {
	site := Site{Archive: config.DefaultArchive(), File: file}
	content, err := text.ReadFile(file)
	if err == nil {
		site.Archive, err = config.ParseArchive(file, content)
	}
	return site, err
}

// configPath returns the path of a file in the directory of the settings file.
func (s Site) configPath(name string) string { return filepath.Join(filepath.Dir(s.File), name) }

// Store returns the directory with the restore points.
func (s Site) Store() store.Store {
	return store.Store{Dir: s.Directory, Passphrase: s.configPath(passphraseFile), KeepFree: uint64(s.KeepFree) << 20, Template: new(store.Template)}
}

// Retention returns the retention rule for each guest. If any retention setting is implausible, all rules are suspended and
// keep every restore point.
func (s Site) Retention() store.Rules {
	const day = 24 * time.Hour
	suspended := s.CheckRetention() != nil
	return func(name string) store.Rule {
		settings := s.For(name)
		return store.Rule{
			Every: settings.Every, All: settings.KeepAll, Days: int((settings.KeepDaily + day - 1) / day),
			Weeks: settings.KeepWeekly, Months: settings.KeepMonthly, Years: settings.KeepYearly, Suspended: suspended,
		}
	}
}

// RetentionWarning explains why expiry is suspended, or returns an empty string if it is not.
func (s Site) RetentionWarning() string {
	if err := s.CheckRetention(); err != nil {
		return "restore points will not be expired, because " + err.Error()
	}
	return ""
}

// Expiring returns the restore points that the service would expire now, grouped by guest.
func (s Site) Expiring() (all []store.Point, err error) {
	histories, err := restore.Histories(s.Store())
	for _, h := range histories {
		var retention store.Retention = s.Retention()
		if s.isDeletionDue(h.Guest, time.Now()) {
			retention = store.Unheld{Now: time.Now()}
		}
		points, err := h.Guest.Expiring(retention)
		if err != nil {
			return nil, err
		}
		all = append(all, points...)
	}
	return all, err
}

// UnusedSettings returns a warning for each [[guest]] table and each skip_disks entry that applies to none of the guests with
// restore points.
func (s Site) UnusedSettings() (warnings []string) {
	histories, _ := restore.Histories(s.Store()) // Expiring reports the error
	if len(histories) == 0 {
		return nil
	}
	disks := map[string][]store.Disk{} // by the pattern that applies to their guests
	for _, h := range histories {
		pattern := s.For(h.Name).Pattern
		disks[pattern] = append(disks[pattern], h.Points[len(h.Points)-1].Disks...)
	}
	for _, table := range s.Guests {
		tableDisks, applies := disks[table.Pattern]
		delete(disks, table.Pattern)
		if !applies {
			warnings = append(warnings, fmt.Sprintf("the pattern %q is not the first match for any guest of this archive", table.Pattern))
			continue
		}
		for _, name := range table.SkipDisks {
			if !slices.ContainsFunc(tableDisks, func(d store.Disk) bool { return d.Name == name }) {
				warnings = append(warnings, fmt.Sprintf("no guest that matches the pattern %q has a disk %s", table.Pattern, name))
			}
		}
	}
	return warnings
}

// Endangered counts the restore points that starting the service would expire under the default retention. They may come from
// an earlier installation whose settings were lost. It returns 0 if retention is configured or the service is already running.
func (s Site) Endangered() (count int, err error) {
	hasDefaults := s.Schedule == config.DefaultArchive().Schedule && len(s.Guests) == 0
	if !hasDefaults || s.Store().IsOwned() {
		return 0, nil
	}
	points, err := s.Expiring()
	return len(points), err
}

// ReadInvitation reads the file that ftctl archive invite has written.
func ReadInvitation(file string) (invitation wire.ArchiveInvitation, err error) {
	content, err := text.ReadFile(file)
	if err != nil {
		return invitation, err
	}
	if json.Unmarshal(content, &invitation) != nil || invitation.Version != 1 || len(invitation.Hosts) == 0 {
		return invitation, fmt.Errorf("%s is not an invitation; create one with ftctl archive invite", file)
	}
	return invitation, nil
}

// Cluster returns the cluster that has invited the archive.
func (s Site) Cluster() (*Cluster, error) {
	invitation, err := ReadInvitation(s.configPath(invitationFile))
	if err != nil {
		return nil, err
	}
	return NewCluster(invitation, s.Directory, nil)
}

// CheckTools returns an error if a program that is needed to write restore points is not installed.
func CheckTools() error {
	for _, tool := range []string{"qemu-img", "qemu-nbd"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("an archive needs %s; install the package qemu-utils or qemu-img", tool)
		}
	}
	return nil
}

// Join sets up the archive, except for its passphrase. If the archive already exists, Join replaces only the invitation.
func (s Site) Join(invitation wire.ArchiveInvitation) error {
	if err := errors.Join(os.MkdirAll(filepath.Dir(s.File), 0o700), s.Store().Create()); err != nil {
		return err
	}
	content, err := json.Marshal(invitation)
	if err != nil {
		return err
	}
	return errors.Join(
		atomicfile.Write(s.configPath(invitationFile), content, 0o600),
		writeOnce(s.File, "directory = "+config.Text(s.Directory)+"\n"))
}

// writeOnce creates a file with the given content, unless it already exists.
func writeOnce(file, content string) error {
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.Write(file, []byte(content), 0o600)
}
