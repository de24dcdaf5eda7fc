package archive

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/bootlog"
)

// rehearsalErrorMax limits the length of the reason that a host gives for a failed rehearsal.
const rehearsalErrorMax = 300

// RehearsalLog returns the directory with the results of a guest's rehearsals, whether they ran on the archive or in the cluster.
func RehearsalLog(g store.Guest) bootlog.Dir { return bootlog.Dir(filepath.Join(g.Dir, "rehearsals")) }

// recordRehearsal stores the result that a host reports for one guest of its rehearsal.
func (a *Archive) recordRehearsal(g store.Guest, host ft.HostID, request stream.HostRequest) error {
	results := []string{wire.TestBootAnswered, wire.TestBootRan, wire.TestBootSilent, wire.TestBootFailed}
	if !slices.Contains(results, request.Result) {
		return fmt.Errorf("%.20q is not a result of a rehearsal", request.Result)
	}
	result := wire.TestBoot{Result: request.Result, Error: fmt.Sprintf("%.*s", rehearsalErrorMax, text.Line(request.Failure))}
	_, err := RehearsalLog(g).Add(time.Now(), fmt.Sprintf("restore point %d on %s", request.Source.Point, host), result)
	a.wakeReports.signal()
	return err
}
