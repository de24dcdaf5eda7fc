package backups

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/archives"
)

// archiveLedger is a ledger that takes the entries about the archive "far".
type archiveLedger struct {
	t *testing.T
	ledger.Ledger
}

func (l *archiveLedger) apply(e ledger.Entry, err error) {
	l.t.Helper()
	if err == nil {
		err = l.Apply(e.Term, e)
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *archiveLedger) change(r wire.ArchiveChange) {
	l.t.Helper()
	r.Name = "far"
	l.apply(new(Archives).entryFor(r, l.ArchiveReports))
}

func (l *archiveLedger) report() {
	record := *l.ArchiveReports.Archives["far"]
	record.Heard = time.Now()
	l.apply(reportEntry(l.ArchiveReports, record, nil), nil)
}

func (l *archiveLedger) want(lastEvent string, warnings int) {
	l.t.Helper()
	var s overview.Status
	archives.PublishRemovedArchives(&s, l.ArchiveReports.Removed)
	if event := l.Events[len(l.Events)-1].Text; !strings.Contains(event, lastEvent) || len(s.Alarms) != warnings {
		l.t.Errorf("got the event %q and the alarms %+v, want %q and %d", event, s.Alarms, lastEvent, warnings)
	}
}

func removedArchive(t *testing.T) *archiveLedger {
	l := &archiveLedger{t: t}
	l.change(wire.ArchiveChange{})
	l.report()
	l.change(wire.ArchiveChange{Remove: true})
	l.want("the archive far is removed", 1)
	return l
}

func TestARemovedArchiveIsAWarningUntilAcknowledged(t *testing.T) {
	l := removedArchive(t)
	l.change(wire.ArchiveChange{Acknowledge: true})
	l.want("the removal of the archive far is acknowledged", 0)
	if len(l.ArchiveReports.Archives) > 0 {
		t.Error("the acknowledgement has brought the archive back")
	}
}

func TestANewInvitationEndsTheWarningOnlyWhenTheArchiveReports(t *testing.T) {
	l := removedArchive(t)
	l.change(wire.ArchiveChange{})
	l.want("the archive far is invited", 1)
	l.report()
	l.want("the archive far is invited", 0)
}

func TestRemovingAnArchiveThatNeverReportedIsNoWarning(t *testing.T) {
	l := &archiveLedger{t: t}
	l.change(wire.ArchiveChange{})
	l.change(wire.ArchiveChange{Remove: true})
	l.want("the archive far is removed", 0)
}
