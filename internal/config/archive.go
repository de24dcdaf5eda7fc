package config

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// ArchivePath is the settings file of an archive (a backup server). The archive's invitation and passphrase are in the same
// directory.
const ArchivePath = "/etc/ftagent-archive/archive.toml"

const (
	oneDay = 24 * time.Hour
	// retentionYearsMax limits retention periods, only to prevent arithmetic overflow.
	retentionYearsMax = 100
	// guestTable is the name of the [[guest]] tables, each of which is decoded into a GuestSchedule.
	guestTable = "guest"
)

// Archive contains the settings of an archive. The descriptions in its keys method document the fields.
type Archive struct {
	Schedule
	Guests              []GuestSchedule
	Applications        []Application
	Directory           string
	BytesPerS           int64 // 0 means no limit
	KeepFree            ft.MiB
	MaxGuestSize        ft.MiB
	MaxGuests           int
	CheckEvery          time.Duration
	BootEvery, BootWait time.Duration
	BootFiles           []string
	Receivers           []Notify
	SendBack            bool
	MaxRequested        int
	MaxKeep             time.Duration
	KeepDeleted         time.Duration // 0 means forever
	Encrypt             bool
}

// Schedule determines when restore points of a guest are taken, and which of them are retained.
type Schedule struct {
	Every, KeepAll, KeepDaily           time.Duration
	KeepWeekly, KeepMonthly, KeepYearly int
	FreezeDaily                         Freeze
}

// GuestSchedule contains the settings for the guests whose names match Pattern.
type GuestSchedule struct {
	Pattern string
	Schedule
	SkipDisks []string
}

// DefaultArchive returns the settings of an empty file.
func DefaultArchive() Archive {
	return Archive{
		Directory: "/var/lib/ftagent-archive", Schedule: Schedule{Every: 15 * time.Minute, KeepAll: oneDay, KeepDaily: 30 * oneDay, FreezeDaily: FreezeAuto},
		KeepFree: 2 << 10, MaxGuestSize: 16 << 20, MaxGuests: 1000, CheckEvery: 7 * oneDay, BootWait: 2 * time.Minute,
		SendBack: true, MaxRequested: 30, MaxKeep: 365 * oneDay,
	}
}

func (a *Archive) keys() []key {
	return append(a.Schedule.keys(), []key{
		{"directory", "the directory that stores the restore points", str(&a.Directory, "path", checkPath)},
		{"bandwidth", "the bandwidth limit for all backups together", linkSpeed(&a.BytesPerS)},
		{"keep_free", "backups stop when the directory has less free space than this", size(&a.KeepFree, "GiB", 1, 1<<30)},
		{"max_guest_size", "the maximum total size of one guest's disks", size(&a.MaxGuestSize, "TiB", 1, 1<<30)},
		{"max_guests", "the maximum number of guests in the directory", integer(&a.MaxGuests, 1, 10_000)},
		{"check_every", "how often each file is compared with its checksum", days(&a.CheckEvery, time.Second, 365)},
		{"boot_every", "how often the newest restore point of each guest is test-booted", days(&a.BootEvery, 0, 365)},
		{"boot_wait", "how long a test boot waits for the guest agent", duration(&a.BootWait, "m", time.Second, 30*time.Minute)},
		{"boot_files", "additional directories from which a guest's definition may load kernels and firmware", stringList(&a.BootFiles, "list of paths", checkPath)},
		{"send_back", "whether the cluster may fetch restore points and restored guests", boolean(&a.SendBack)},
		{"max_requested", "the maximum number of restore points per guest that are kept at the cluster's request", integer(&a.MaxRequested, 0, 1000)},
		{"max_keep", "the longest hold that the cluster may request for a restore point", days(&a.MaxKeep, time.Hour, 365*retentionYearsMax)},
		{"keep_deleted", "how long the restore points of a deleted guest are kept, or 0s for forever", days(&a.KeepDeleted, 0, 365*retentionYearsMax)},
		{"encrypt", "whether all new restore points are encrypted with the archive's passphrase", boolean(&a.Encrypt)},
	}...)
}

func (s *Schedule) keys() []key {
	return []key{
		{"every", "the time between two restore points of a guest", duration(&s.Every, "m", time.Second, oneDay)},
		{"keep_all", "how long every restore point is kept", days(&s.KeepAll, time.Second, 365*retentionYearsMax)},
		{"keep_daily", "keep the first restore point of this many days, counting only days that have one", days(&s.KeepDaily, 0, 365*retentionYearsMax)},
		{"keep_weekly", "keep the first restore point of this many weeks, counting only weeks that have one", integer(&s.KeepWeekly, 0, 52*retentionYearsMax)},
		{"keep_monthly", "keep the first restore point of this many months, counting only months that have one", integer(&s.KeepMonthly, 0, 12*retentionYearsMax)},
		{"keep_yearly", "keep the first restore point of this many years, counting only years that have one", integer(&s.KeepYearly, 0, retentionYearsMax)},
		{"freeze_daily", "whether the guest agent freezes the file systems for the first restore point of each day", freezeValue(&s.FreezeDaily)},
	}
}

func (g *GuestSchedule) keys() []key {
	return append(g.Schedule.keys(), []key{
		{"pattern", "the pattern that the names of the guests must match", str(&g.Pattern, "pattern", ft.CheckPattern)},
		{"skip_disks", "the disks whose data is not backed up", stringList(&g.SkipDisks, "list of disks", checkDiskName)},
	}...)
}

var diskName = regexp.MustCompile(`^(vd|sd|hd|xvd)[a-z]{1,5}$`)

func checkDiskName(name string) error {
	if !diskName.MatchString(name) {
		return fmt.Errorf(`%q is not a disk name: use its target from virsh domblklist, such as "vdb"`, name)
	}
	return nil
}

// days returns the parser for a duration setting that is usually written in days.
func days(p *time.Duration, low time.Duration, maxDays int) value {
	parse := func(s string) (time.Duration, error) { return parseDuration(s, "d") }
	return amount(p, "d", low, time.Duration(maxDays)*oneDay, parse, func(d time.Duration) string {
		if d > 0 && d%oneDay == 0 {
			return fmt.Sprintf("%dd", d/oneDay)
		}
		return formatDuration(d)
	})
}

// linkSpeed returns the parser for a bandwidth limit that, unlike other limits, may be below 1MiB/s.
func linkSpeed(bytesPerS *int64) value {
	parse := func(s string) (int64, error) { return parseLimit(s, mbit) }
	return amount(bytesPerS, "Mbit/s", 0, 1000*gbit.factor, parse, func(speed int64) string { return Mbps(speed / mbit.factor).String() })
}

// For returns the settings of a guest: those of the first pattern that matches its name, or else the general ones.
func (a Archive) For(guest string) GuestSchedule {
	for _, g := range a.Guests {
		if ft.MatchesPattern(g.Pattern, guest) {
			return g
		}
	}
	return GuestSchedule{Schedule: a.Schedule}
}

// ShortestEvery returns the shortest interval between two restore points that applies to any guest.
func (a Archive) ShortestEvery() time.Duration {
	shortest := a.Every
	for _, g := range a.Guests {
		shortest = min(shortest, g.Every)
	}
	return shortest
}

// CheckRetention returns an error for a retention period that is almost certainly a mistake, such as "3m" (three minutes) for
// three months. Such a file still parses, so that backups continue, but the caller must not expire any restore point based on
// it.
func (a Archive) CheckRetention() error {
	if a.KeepDeleted > 0 && a.KeepDeleted < oneDay {
		return fmt.Errorf(`keep_deleted = %q is less than a day; use days, such as "90d", or "0s" to keep them forever`, formatDuration(a.KeepDeleted))
	}
	if err := a.checkRetention(); err != nil {
		return err
	}
	for _, g := range a.Guests {
		if err := g.checkRetention(); err != nil {
			return fmt.Errorf("for %q, %w", g.Pattern, err)
		}
	}
	return nil
}

func (s *Schedule) checkRetention() error {
	if s.KeepDaily > 0 && s.KeepDaily < oneDay {
		return fmt.Errorf(`keep_daily = %q is less than a day; use days, such as "90d", or "0s" for no daily restore points`, formatDuration(s.KeepDaily))
	}
	if s.KeepAll < min(s.Every, time.Hour) {
		return fmt.Errorf(`keep_all = %q is less than the time between two restore points; use at least %q, or days, such as "1d"`,
			formatDuration(s.KeepAll), formatDuration(s.Every))
	}
	return nil
}

// IsArchive reports whether a file contains the settings of an archive rather than those of an agent. Any archive key decides
// this, because the two kinds of file share only the tables of notification receivers.
func IsArchive(data []byte) bool {
	var given map[string]any
	_, _ = toml.Decode(string(data), &given) // invalid TOML yields no keys
	hasTables := given[guestTable] != nil || given[applicationTable] != nil
	return hasTables || slices.ContainsFunc(new(Archive).keys(), func(k key) bool { return given[k.name] != nil })
}

// ParseArchive decodes the settings of an archive, and returns all mistakes as one error. An unknown key is a mistake, because
// applying a default in place of a misspelled setting could expire restore points.
func ParseArchive(file string, data []byte) (Archive, error) {
	a := DefaultArchive()
	var given map[string]any
	if _, err := toml.Decode(string(data), &given); err != nil {
		return a, fmt.Errorf("%s: %w", file, err)
	}
	tables, areTables := given[guestTable].([]map[string]any)
	misplaced := given[guestTable+"s"] != nil || given["skip_disks"] != nil
	malformed := given[guestTable] != nil && !areTables
	if misplaced || malformed {
		return a, fmt.Errorf("%s: start the settings for specific guests with the line [[%s]] and a pattern", file, guestTable)
	}
	delete(given, guestTable)
	errs := a.takeReceivers(given, file)
	errs = append(errs, a.takeApplications(given, file)...)
	errs = append(errs, setKeys(a.keys(), given, file)...)
	for i, table := range tables {
		g := GuestSchedule{Schedule: a.Schedule}
		where := fmt.Sprintf("[[%s]] %d of %s", guestTable, i+1, file)
		errs = append(errs, setKeys(g.keys(), table, where)...)
		if table["pattern"] == nil {
			errs = append(errs, fmt.Errorf(`%s: pattern is missing: add a line like pattern = "db-*"`, where))
		}
		a.Guests = append(a.Guests, g)
	}
	return a, errors.Join(errs...)
}

// setKeys stores the given values in their keys, and returns an error for each invalid value and each unknown key. where
// describes the location in the file, for the errors.
func setKeys(keys []key, given map[string]any, where string) (errs []error) {
	var names []string
	for _, k := range keys {
		names = append(names, k.name)
		if given[k.name] == nil {
			continue
		}
		if err := k.value.set(given[k.name]); err != nil {
			errs = append(errs, fmt.Errorf("%s in %s: %w", k.name, where, err))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(names, name) {
			errs = append(errs, fmt.Errorf("%s: unknown key %q: %s", where, name, text.Suggest(name, names, "want "+strings.Join(names, ", "))))
		}
	}
	return errs
}
