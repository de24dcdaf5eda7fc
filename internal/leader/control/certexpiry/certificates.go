package certexpiry

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// The leader warns of host certificates that expire soon. It learns each host's certificate from the TLS connection on which
// that host sends its report.

// maxHostsPerExpiryDate is the maximum number of hosts that the alarm names for one expiry date.
const maxHostsPerExpiryDate = 8

// certificateCheckInterval is how often the expiry dates are checked at most.
const certificateCheckInterval = 5 * time.Second

// Watch collects the hosts' certificates from their reports.
type Watch struct {
	host ft.HostID
	own  func() *x509.Certificate

	mu           sync.Mutex
	certificates map[ft.HostID]*x509.Certificate // certificates are the certificates with which hosts have sent their reports.
	expiryAlarms []ft.Alarm                      // expiryAlarms are the cached alarms about certificates that expire soon.
	checkedAt    time.Time                       // checkedAt is when expiryAlarms was last updated.
}

// New returns a watch for the given host. own returns that host's certificate, or nil without TLS.
func New(host ft.HostID, own func() *x509.Certificate) *Watch {
	return &Watch{host: host, own: own, certificates: map[ft.HostID]*x509.Certificate{}}
}

// Record stores the certificate with which a host has sent its report.
func (w *Watch) Record(ctx context.Context, h ft.HostID) {
	c := api.PeerCertificate(ctx)
	if c == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.certificates[h] = c
}

// Alarms returns an alarm if certificates of members expire soon. Views are built often, so the result is cached for
// certificateCheckInterval.
func (w *Watch) Alarms(members []ft.Member, now time.Time) []ft.Alarm {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.checkedAt) < certificateCheckInterval {
		return w.expiryAlarms
	}
	if own := w.own(); own != nil {
		w.certificates[w.host] = own
	}
	byHost := map[ft.HostID]*x509.Certificate{}
	for _, m := range members {
		if c := w.certificates[m.Host]; c != nil {
			byHost[m.Host] = c
		}
	}
	w.checkedAt = now
	w.expiryAlarms = certificateAlarm(byHost, now)
	return w.expiryAlarms
}

// certificateAlarm returns one alarm that lists, by date, the hosts whose certificates expire soon. It returns nil if there are
// none.
func certificateAlarm(certificates map[ft.HostID]*x509.Certificate, now time.Time) []ft.Alarm {
	days := map[string][]ft.HostID{}
	for _, h := range slices.Sorted(maps.Keys(certificates)) {
		if end := certificates[h].NotAfter; end.Sub(now) <= ft.CertificateEndsSoon {
			day := end.UTC().Format(time.DateOnly)
			days[day] = append(days[day], h)
		}
	}
	if len(days) == 0 {
		return nil
	}
	var parts []string
	for _, day := range slices.Sorted(maps.Keys(days)) {
		hosts := days[day]
		named := text.List(hosts[:min(len(hosts), maxHostsPerExpiryDate)])
		if more := len(hosts) - maxHostsPerExpiryDate; more > 0 {
			named += fmt.Sprintf(" and %d more", more)
		}
		parts = append(parts, day+" ("+named+")")
	}
	return []ft.Alarm{{
		Code: ft.AlarmCertificate,
		Text: reasons.CertificatesExpire.With(strings.Join(parts, ", ")).String(),
	}}
}
