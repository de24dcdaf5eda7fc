package published

import "time"

// ReportRequest selects the time that a report covers.
type ReportRequest struct {
	From string `query:"from" doc:"The beginning of the report, such as 2027-01-01T00:00:00Z. The default is 30 days before its end."`
	To   string `query:"to" doc:"The end of the report, in the same format. The default is now."`
}

// Report says how available the guests were in a range of time, and how they were backed up.
type Report struct {
	From time.Time `json:"from" doc:"The beginning of the report."`
	To   time.Time `json:"to" doc:"The end of the report, which is not later than now."`
	Now  time.Time `json:"now" doc:"When the report was made, by the leader's clock. Protection, stored restore points and checks are as of this time."`

	Leader       string          `json:"leader" doc:"The host that made the report."`
	RecordedFrom time.Time       `json:"recorded_from,omitzero" doc:"The earliest time of which the cluster has a record. Earlier time is not counted. Omitted if it has no record yet."`
	Total        ReportTotal     `json:"total" doc:"The figures for all guests together."`
	Guests       []ReportedGuest `json:"guests" doc:"The guests. Those without protection or without backups come first, then those with other trouble, then the least available ones. Deleted guests come last."`
}

// Uptime divides the recorded time of one guest or of several by their state.
type Uptime struct {
	Percent      *float64 `json:"available_percent,omitempty" doc:"The time of running, as a percentage of the time of running, outages and unknown state, rounded down. Omitted if there was no such time."`
	ProtectedS   int64    `json:"protected_s" doc:"Seconds of running with protection."`
	UnprotectedS int64    `json:"unprotected_s" doc:"Seconds of running without protection, or degraded."`
	StoppedS     int64    `json:"stopped_s" doc:"Seconds of being shut off or paused on purpose."`
	DownS        int64    `json:"down_s" doc:"Seconds of outages."`
	UnknownS     int64    `json:"unknown_s" doc:"Seconds of which no leader knows. They count as not available."`
	Outages      int      `json:"outages" doc:"The number of outages."`
	DataLosses   int      `json:"data_losses" doc:"The number of periods with data_lost."`
}

// BackupCount counts restore points.
type BackupCount struct {
	Taken       int64 `json:"taken" doc:"The restore points that were taken during the report, including those that have expired since."`
	Missed      int64 `json:"missed" doc:"The backup intervals that passed without a restore point while the guest was not stopped."`
	LongestGapS int64 `json:"longest_gap_s" doc:"The longest wait for a restore point that overlaps the report, in seconds."`
	Bounded     bool  `json:"bounded,omitempty" doc:"True if the archive has not reported the times of all restore points, so that missed and longest_gap_s are upper bounds."`
	Stored      int   `json:"stored" doc:"The restore points that are stored now."`
	Encrypted   int   `json:"encrypted" doc:"How many of the stored restore points are encrypted."`
	Held        int   `json:"held" doc:"How many of the stored restore points are held."`
}

// ReportTotal has the figures of a report for all guests together.
type ReportTotal struct {
	Guests            int `json:"guests" doc:"The number of guests in the report. A replicated pair and its guests count once."`
	WithoutProtection int `json:"without_protection" doc:"The number of guests with without_protection."`
	WithoutBackups    int `json:"without_backups" doc:"The number of guests with without_backups."`
	Uptime
	BackupCount
}

// ReportedGuest is one guest in a report.
type ReportedGuest struct {
	ID      string    `json:"id,omitempty" doc:"The guest's UUID. For a replicated pair, it is the pair's name after a prefix. Omitted if unknown."`
	Name    string    `json:"name" doc:"The guest's latest name."`
	Deleted bool      `json:"deleted,omitempty" doc:"True if the guest no longer exists."`
	PartOf  string    `json:"part_of,omitempty" doc:"The replicated pair that the guest has joined. The report has the guest's later time under that name. Omitted for other guests."`
	From    time.Time `json:"from" doc:"The beginning of the report, or the time at which the guest was first recorded if that is later."`

	Kind              string `json:"kind,omitempty" doc:"The kind of the guest's protection now, such as mirror. Omitted if it has none."`
	Protection        string `json:"protection,omitempty" doc:"The guest's protection now, as in the guest's status. Omitted if the guest no longer exists."`
	WithoutProtection bool   `json:"without_protection" doc:"True if the guest is not protected now, or ran during the report without ever being protected."`
	WithoutBackups    bool   `json:"without_backups" doc:"True if the guest has no restore point on an archive that still backs it up, or needed one during the report and got none."`
	Uptime
	Periods []ReportedPeriod `json:"periods" doc:"The periods in which the guest was not running with protection, oldest first, cut to the report."`

	Backups      []ReportedBackups `json:"backups" doc:"The guest's backups on each archive."`
	Verification *ReportedCheck    `json:"verification,omitempty" doc:"The last comparison of a replica with the guest's disks. Omitted if there was none."`
	TestBoot     *ReportedCheck    `json:"test_boot,omitempty" doc:"The last scheduled test boot from a replica. Omitted if there was none."`
}

// ReportedPeriod is a time during which a guest had one state.
type ReportedPeriod struct {
	State    string    `json:"state" doc:"down (an outage), unknown, unprotected, stopped (on purpose) or absent (the guest did not exist, or was part of a replicated pair). Newer versions may add values."`
	From     time.Time `json:"from" doc:"When the period began."`
	To       time.Time `json:"to" doc:"When the period ended, or the end of the report."`
	Seconds  int64     `json:"seconds" doc:"The length of the period. For a summary, it is the total of its parts."`
	Cause    string    `json:"cause,omitempty" doc:"Why the guest had this state. The wording is not stable."`
	Bounded  bool      `json:"bounded,omitempty" doc:"True if no leader saw the period begin or end. It has lasted at most this long."`
	Ongoing  bool      `json:"ongoing,omitempty" doc:"True if the period has not ended yet."`
	DataLost bool      `json:"data_lost,omitempty" doc:"True if the guest may have lost writes. It came back from an outdated replica, from a restore point, by a forced failover, or by the failover of a replicated pair."`
	Count    int       `json:"count,omitempty" doc:"The number of periods that this one summarises, because the guest had too many. Omitted for a single period."`
}

// ReportedBackups describes the backups of one guest on one archive.
type ReportedBackups struct {
	Archive string `json:"archive" doc:"The archive's name."`
	Ended   bool   `json:"ended,omitempty" doc:"True if the archive no longer backs the guest up. It may still store restore points, which are not counted here."`
	BackupCount
	Newest    time.Time      `json:"newest,omitzero" doc:"The time of the newest stored restore point. Omitted if there is none."`
	Checksums *ReportedCheck `json:"checksums,omitempty" doc:"The time since which every stored restore point was written or compared with its checksums. If any is damaged, it has a problem and the present time. Omitted if unknown."`
	TestBoot  *ReportedCheck `json:"test_boot,omitempty" doc:"The last test boot of a restore point. Omitted if there was none."`
	Rehearsal *ReportedCheck `json:"rehearsal,omitempty" doc:"The last rehearsal of a restore. Omitted if there was none."`
}

// ReportedCheck is the result of a verification, a test boot or a rehearsal.
type ReportedCheck struct {
	At          time.Time `json:"at" doc:"The time of the check."`
	Problem     string    `json:"problem,omitempty" doc:"What the check found. Omitted if it found no problem."`
	Unconfirmed bool      `json:"unconfirmed,omitempty" doc:"True if the guest of a test boot or a rehearsal kept running, but had no guest agent to confirm that it had booted."`
}
