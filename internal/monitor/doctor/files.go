package doctor

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// expiryErrorMargin is how long before its expiry a certificate becomes an error rather than a warning.
const expiryErrorMargin = 3 * 24 * time.Hour

// fileKinds gives, for each kind of key or certificate file, its description and how to renew it. HOST stands for the host's
// name.
var fileKinds = map[string]struct{ name, renew string }{
	"ca":     {"the cluster's CA certificate", "run ftctl ca rotate on the host that has the CA, to replace it"},
	"cert":   {"the host's certificate", "run ftctl ca renew on the host that has the CA. Normally a timer does this daily: systemctl status ftagent-certificates.timer"},
	"qemu":   {"QEMU's certificate, for disk replication,", "run ftctl ca renew on the host that has the CA, then ftctl ca install here; or use ftctl ca issue HOST --libvirt"},
	"key":    {"the host's private key", "create a new one with ftctl ca issue HOST"},
	"gossip": {"the gossip key", "copy it from another host: all hosts need the same key"},
}

// checkFiles reports keys and certificates that cannot be read, are accessible to all users, or are outside their validity period.
func checkFiles(r *examination) (all []Finding) {
	for _, c := range r.reports {
		for _, f := range c.Files {
			k := fileKinds[f.Kind]
			k.renew = strings.ReplaceAll(k.renew, "HOST", string(c.Host))
			what := k.name + " " + f.Path
			isCertificate := f.Kind == "ca" || f.Kind == "cert" || f.Kind == "qemu"
			switch {
			case f.Error != "":
				all = append(all, Finding{
					"file-" + f.Kind, Error, c.Host, what + ": " + f.Error,
					"The agent still works with the copy that it has loaded, but would fail to restart.", k.renew,
				})
				continue
			case !isCertificate && f.Mode&0o007 != 0:
				all = append(all, Finding{
					"file-open", Error, c.Host, fmt.Sprintf("%s is accessible to every user of the machine (mode %04o)", what, f.Mode),
					"Anyone who reads it can act as this host, and so move guests.", "chmod o= " + text.Shell(f.Path) + "; if other users have access to the machine, create a new one",
				})
			}
			if !f.NotBefore.IsZero() && r.At.Before(f.NotBefore) {
				all = append(all, Finding{
					"file-" + f.Kind, Error, c.Host, fmt.Sprintf("%s is not valid before %s", what, day(f.NotBefore)),
					"Other hosts refuse every connection.", "check the clocks: timedatectl status",
				})
			}
			if !f.NotAfter.IsZero() {
				all = append(all, checkExpiry(c.Host, what, f.NotAfter, r.At, ownExpiryEffect, k.renew)...)
			}
		}
	}
	return all
}

// These sentences describe the effect of an expired certificate, for the agent's own certificates and for libvirt's.
const (
	ownExpiryEffect     = "After that day guests keep running, but ftctl --host, libvirt and QEMU refuse the host, so no guest can be migrated to it."
	libvirtExpiryEffect = "After that day no guest can be migrated to the host."
)

// checkExpiry returns a finding if a certificate has expired or will expire soon.
func checkExpiry(host ft.HostID, what string, end, now time.Time, why, renew string) []Finding {
	remaining := end.Sub(now)
	f := Finding{"certificate", Warning, host, fmt.Sprintf("%s expires on %s, in %s", what, day(end), count(int(remaining/(24*time.Hour)), "day")), why, renew}
	switch {
	case remaining <= 0:
		f.Severity = Error
		f.What = fmt.Sprintf("%s expired on %s", what, day(end))
	case remaining <= expiryErrorMargin:
		f.Severity = Error
	case remaining > ft.CertificateEndsSoon:
		return nil
	}
	return []Finding{f}
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

func filesOK(r *examination) string {
	n := 0
	var first time.Time
	for _, c := range r.reports {
		n += len(c.Files)
		for _, f := range c.Files {
			if !f.NotAfter.IsZero() && (first.IsZero() || f.NotAfter.Before(first)) {
				first = f.NotAfter
			}
		}
	}
	switch {
	case n == 0:
		return ""
	case first.IsZero():
		return count(n, "key") + " readable only by the agent"
	}
	return "keys and certificates are in order; the first one expires on " + day(first)
}
