package ft

import (
	"slices"
	"time"
)

// Alarm is a problem that needs an operator's attention.
type Alarm struct {
	// The machine-readable kind of problem, such as `silent`, `disk` or `seen-twice`.
	Code string `json:"code"`
	Host HostID `json:"host,omitempty"` // the host concerned
	Pair string `json:"pair,omitempty"` // the pair concerned
	Text string `json:"text"`           // what is wrong, in a sentence
	// The archive that reports a problem of its own, or whose backups are reduced. Omitted for other alarms.
	Archive string `json:"archive,omitempty"`
	// The part of `text` that says what `ftctl archive acknowledge` would confirm, without the advice to run it. Omitted for other alarms.
	Change string `json:"change,omitempty"`
}

// Severity returns how urgent the alarm is.
func (a Alarm) Severity() Severity {
	if i := slices.IndexFunc(alarmKinds, func(kind AlarmKind) bool { return kind.Code == a.Code }); i >= 0 {
		return alarmKinds[i].Severity
	}
	return SeverityWarning // The code comes from a newer version.
}

// CertificateEndsSoon is how long before its expiry a certificate causes an alarm.
const CertificateEndsSoon = 60 * 24 * time.Hour

// AlarmKind describes the alarms that have one code. alarmcodes.go declares all kinds.
type AlarmKind struct {
	Code     string
	Topic    AlarmTopic
	Severity Severity
	Meaning  string
	Remedy   string
}

// AlarmTopic groups the kinds of alarms in the manual.
type AlarmTopic uint8

// The topics of alarms.
const (
	GuestAlarms AlarmTopic = iota
	StorageAlarms
	BackupAlarms
	ClusterAlarms
)

// alarmKinds is filled while the package's variables are initialised, and does not change afterwards.
var alarmKinds []AlarmKind

// Kinds returns the kinds of alarms about the topic, in the order of their declarations.
func (t AlarmTopic) Kinds() []AlarmKind {
	return slices.DeleteFunc(slices.Clone(alarmKinds), func(kind AlarmKind) bool { return kind.Topic != t })
}

// warning declares a kind of alarm that can wait, and returns its code.
func (t AlarmTopic) warning(code, meaning, remedy string) string {
	alarmKinds = append(alarmKinds, AlarmKind{code, t, SeverityWarning, meaning, remedy})
	return code
}

// critical declares a kind of alarm that needs an operator now, and returns its code.
func (t AlarmTopic) critical(code, meaning, remedy string) string {
	alarmKinds = append(alarmKinds, AlarmKind{code, t, SeverityCritical, meaning, remedy})
	return code
}
