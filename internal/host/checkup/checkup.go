// Package checkup collects the facts for ftctl doctor: a host's configuration, certificates and libvirt setup, and whether it
// can reach the other hosts. It only gathers facts; package doctor judges them.
package checkup

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/base/libvirtguests"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/promote"
	"ftagent/internal/host/protect"
	"ftagent/internal/hostinfo"
	"ftagent/internal/machine/sockdiag"
	"ftagent/internal/relay"
)

// Hypervisor is the part of the libvirt client that a checkup queries.
type Hypervisor interface {
	hostinfo.Hypervisor
	Driver() string
	Needs(ctx context.Context, uuid string) (ft.GuestNeeds, error)
}

// Collector examines this host and its connections to other hosts. It can also ask every other host to do the same (see
// Checkups).
type Collector struct {
	*membership.Cluster
	Settings     *config.Live
	AgentVersion string
	Root         fs.FS // this host's root file system
	Hypervisor   Hypervisor
	Hook         *Hook
	Peers        *api.Peers
	Promotions   *promote.Runner
	Leave        *promote.MoveCheck
	Watchdog     *lease.Watchdog                    // nil if no watchdog is configured
	Relay        relay.Control                      // nil if this host does not support protected guests
	Silences     func(now time.Time) []wire.Silence // nil if this host does not support protected guests
	Ports        *Ports                             // nil in a simulation, which has no real network to probe
	Labels       func() ft.Labels
	// Receivers returns the current receivers of notifications, which a reload of the configuration may have changed.
	Receivers func() []config.Notify
	// Offer reports which of a guest's requirements this host can meet.
	Offer func(context.Context, ft.GuestNeeds) (ft.HostOffer, error)
	// Certificates returns the PEM certificates that this host currently presents (key "cert") and trusts (key "ca").
	Certificates func() (map[string][]byte, error)
	// Replacing describes what still uses old certificates during or after a replacement of the cluster's CA
	// (wire.KeyFacts.Replacing).
	Replacing func(context.Context) string
	// WithMisnamedThreads returns the COLO guests that have an I/O thread whose name crashes libvirt
	// (wire.Checkup.CrashLibvirt).
	WithMisnamedThreads func(context.Context, []ft.Guest) []string
	// HasSlowHoles reports whether ZFS can block the QEMU of a mirrored guest or replica (wire.Checkup.ZFSWaits).
	HasSlowHoles func(context.Context, []ft.Guest) bool
	// AskFences queries the fence devices of the given hosts.
	AskFences func(context.Context, []ft.HostID) []wire.FenceFact
	// LeaderStatus returns the cluster's status. It works only while this host is the leader.
	LeaderStatus func(context.Context) (overview.Status, error)
}

// config returns the configuration in effect.
func (b *Collector) config() *config.Config { return b.Settings.Get() }

// credentialsEnv is the environment variable that names the directory of the files which systemd passes with LoadCredential=.
const credentialsEnv = "CREDENTIALS_DIRECTORY"

// Checkup examines this host, and probes the connections from it to each of the target hosts. Problems are recorded in the
// result instead of being returned as errors.
func (b *Collector) Checkup(ctx context.Context, targets []ft.HostID) (wire.Checkup, error) {
	c := wire.Checkup{
		Host: b.Host, Version: b.AgentVersion, Driver: b.Hypervisor.Driver(), CPU: hostinfo.CPUModel(b.Root), Labels: b.Labels(),
		Voters: b.VoterHosts(), Votes: len(b.Voter.Voters()) > 0, Leadership: b.Leadership(), Cluster: b.ID(), TLS: b.config().TLS.On(), Level: b.config().Policy.Separation,
		SharedPaths: b.config().Libvirt.SharedPaths, Files: b.ownFiles(),
		Failover: b.config().Failover.Mode, FencesItself: b.config().Failover.Fence, Watchdog: b.Watchdog != nil, WatchdogError: b.Watchdog.ArmError(),
		RelayError: b.relayError(ctx), ReplicationAddress: b.config().Replication.Address, ActivityLog: b.config().Replication.ActivityLog,
	}
	c.Overridden = slices.DeleteFunc(b.Settings.File().Describe(b.Settings.State()), func(s wire.Setting) bool { return s.Overrides == "" })
	addDigests(&c, b.config(), b.Receivers())
	if own, err := b.Certificates(); err == nil && b.config().Protect.TLS {
		c.QEMUDistrust = qemuDistrustReason(b.Root, own["cert"])
	}
	c.ToleranceS = b.config().Failover.TolerateSilence.Seconds()
	if b.Silences != nil {
		c.Silences = b.Silences(time.Now())
	}
	c.Keys = b.keyFacts(ctx)
	for _, m := range b.Gossip.Members() {
		if m.State == ft.StateAlive {
			c.Sees = append(c.Sees, m.Host)
		}
	}
	c.Warnings = append(warnings(b.config(), len(c.Sees)), replicaPoolWarnings(ctx, b.Hypervisor, b.config().Libvirt.ReplicaPool)...)
	chassis, err := hostinfo.Chassis(b.Root, credentials())
	c.Chassis = chassis
	if err != nil {
		c.ChassisError = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	if c.Switches, err = hostinfo.Switches(ctx, b.Root); err != nil {
		c.SwitchesError = err.Error()
	}
	c.Workers = hostinfo.Workers(b.Root, b.config().Libvirt.Socket)
	c.ResumesGuests = hostinfo.ResumesGuests(b.Root)
	c.SavesGuests = hostinfo.SavesGuests(b.Root)
	c.StopsInParallel = hostinfo.StopsInParallel(b.Root)
	c.AutoShutdown = libvirtguests.AutoShutdown(b.Root)
	if b.config().Protect.TLS || b.config().EncryptsMigrations() {
		c.ClosedDir = protect.ClosedCertificatesDir(b.Root)
	}
	c.Hook, c.HookFault = b.Hook.facts(ctx)
	c.OtherHooks = b.Hook.others()
	var guests []ft.Guest
	if f, err := b.Hypervisor.Facts(ctx); err != nil {
		c.HypervisorError = err.Error()
	} else {
		c.Hypervisor = f.Hypervisor
		c.Unable = f.Unable
		c.HostModel = b.hostModel(ctx)
	}
	if c.HypervisorError == "" {
		if guests, err = b.Hypervisor.Guests(ctx); err != nil {
			c.HypervisorError = err.Error()
		}
	}
	b.countInstances(&c, guests)
	c.Warnings = append(c.Warnings, postCopyWarnings(b.config(), guests)...)
	c.CrashLibvirt = b.WithMisnamedThreads(ctx, guests)
	c.ZFSWaits = b.HasSlowHoles(ctx, guests)
	if b.Ports != nil { // In a simulation, no QEMU has a real socket.
		if err := sockdiag.CanKill(ctx); err != nil {
			c.SeverError = err.Error()
		}
	}
	c.Promotions, c.PromotionErrors = b.Promotions.All()
	c.Leaves, c.LeaveErrors = b.Leave.All()
	c.OverlaysDenied = hostinfo.OverlaysDenied(b.Root)
	var fences sync.WaitGroup
	if b.Voter.ServerID() != "" { // Only a voter can become the leader, which is the only host that uses fence devices.
		fences.Go(func() { c.Fences = b.AskFences(ctx, targets) })
	}
	c.Probes = b.probeHosts(ctx, targets, wire.ProbeRequest{From: b.Host, Guests: b.sampleGuests(ctx, guests), Secondary: probesSecondaryPorts(b.config(), c.ProtectedInstances)})
	fences.Wait()
	return c, nil
}

// countInstances counts the primaries and secondaries among the guests. It also lists the running mirrored guests that can fail
// over only after this host has been fenced.
func (b *Collector) countInstances(c *wire.Checkup, guests []ft.Guest) {
	for _, g := range guests {
		if g.Pair == nil || !g.Pair.Mechanism.IsMirroredOrCOLO() {
			continue
		}
		c.ProtectedInstances++
		if !g.Pair.Mechanism.Has(ft.DiskReplica) {
			continue
		}
		c.Mirrors++
		if g.Pair.Role == ft.RolePrimary && g.State.Active() && b.needsFencing(g.Pair) {
			c.Startable = append(c.Startable, g.Name)
		}
	}
}

// probesSecondaryPorts reports whether the checkup should probe the other hosts' ports for secondaries. instances is the number
// of primaries
// and secondaries on this host. A host that has a replication address, or mirrors guests by default, probes those ports even before
// its first guest is protected.
func probesSecondaryPorts(c *config.Config, instances int) bool {
	if instances > 0 || c.Replication.Address != "" {
		return true
	}
	var kind ft.Mechanism
	return kind.UnmarshalText([]byte(c.Protect.Kind)) == nil && kind.Has(ft.DiskReplica)
}

// warnings returns the warnings about the configuration. liveHosts is the number of live hosts that this host sees, including
// itself. The warning that there is no host to join is dropped once the host sees another one.
func warnings(c *config.Config, liveHosts int) []string {
	return slices.DeleteFunc(c.Warnings(), func(w string) bool { return w == config.NobodyToJoin && liveHosts > 1 })
}

// addDigests adds the digests with which ftctl doctor checks that the hosts have the same settings. Settings includes the
// notification receivers other than mail. LeaderSettings includes no receivers.
func addDigests(checkup *wire.Checkup, c *config.Config, receivers []config.Notify) {
	var withoutMail []config.Notify
	checkup.Receivers = map[string]string{}
	for _, r := range receivers {
		if r.Mail == nil {
			withoutMail = append(withoutMail, r)
		} else {
			r.Mail = &config.Mail{To: r.Mail.To} // Each host may have its own sender address and mail server.
		}
		checkup.Receivers[r.Name] = hash(r)
	}
	checkup.Settings = digest(c, withoutMail)
	checkup.LeaderSettings = digest(c, nil)
}

// digest hashes the settings that must be the same on all voters, together with the given receivers. Hosts compare the digest
// during a rolling upgrade, so the same settings must keep it.
func digest(c *config.Config, receivers []config.Notify) string {
	newer := c.Shared() // Shared returns only the keys that are set.
	maps.DeleteFunc(newer, func(key, _ string) bool {
		if strings.HasPrefix(key, "protect.after_") {
			return true
		}
		return !strings.HasPrefix(key, "verify.") && !strings.HasPrefix(key, "protect.")
	})
	return hash(struct {
		Policy   config.Policy
		Auto     config.Auto
		Failover config.Failover
		Rules    []ft.Rule
		Fence    []config.Fence    `json:",omitempty"`
		Notify   []config.Notify   `json:",omitempty"`
		Newer    map[string]string `json:",omitempty"`
	}{c.Policy, c.Auto, c.Failover, c.Rules, c.Fence, receivers, newer})
}

// hash returns a short digest of the JSON encoding of settings.
func hash(settings any) string {
	b, err := json.Marshal(settings)
	if err != nil {
		return "" // This cannot happen, because every field can be marshalled.
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:4])
}

// credentials returns the files that systemd has passed to the agent, or nil if there are none.
func credentials() fs.FS {
	if dir := os.Getenv(credentialsEnv); dir != "" {
		return os.DirFS(dir)
	}
	return nil
}

// QEMUCert is the path of the certificate that QEMU uses to replicate disks to and from other hosts.
const QEMUCert = protect.CertificatesDir + "/client-cert.pem"

// ownFiles checks the keys and certificates that the configuration names, and QEMU's certificate if it is usable.
func (b *Collector) ownFiles() (all []wire.FileFact) {
	root, c := b.Root, b.config()
	for _, f := range []struct{ kind, path string }{
		{"ca", c.TLS.CA}, {"cert", c.TLS.Cert}, {"key", c.TLS.Key}, {"gossip", c.Gossip.KeyFile},
	} {
		if f.path != "" {
			all = append(all, fileFact(root, f.kind, f.path))
		}
	}
	// Report the validity of the certificates in use, which may be newer than those in the files.
	if current, err := b.Certificates(); err == nil {
		for i := range all {
			if certs := current[all[i].Kind]; certs != nil && all[i].Error == "" {
				all[i].NotBefore, all[i].NotAfter, _ = validity(certs) // A certificate that is in use can be parsed.
			}
		}
	}
	if f := fileFact(root, "qemu", QEMUCert); f.Error == "" {
		all = append(all, f)
	}
	return all
}

// fileFact checks that a file exists and is readable text. Depending on kind, it also parses the file as certificates or as a
// gossip keyring.
func fileFact(root fs.FS, kind, path string) wire.FileFact {
	f := wire.FileFact{Kind: kind, Path: path}
	name := strings.TrimPrefix(path, "/")
	st, err := fs.Stat(root, name)
	if errors.Is(err, fs.ErrNotExist) {
		f.Missing = true
	}
	var data []byte
	if err == nil {
		f.Mode = uint32(st.Mode().Perm())
		data, err = text.ReadFileIn(root, name)
	}
	isCertificate := kind == "ca" || kind == "cert" || kind == "qemu"
	if err == nil && isCertificate {
		f.NotBefore, f.NotAfter, err = validity(data)
	}
	if err == nil && kind == "gossip" {
		_, err = config.Keyring(data)
	}
	if err != nil {
		f.Error = text.WithoutPath(err).Error() // The path is reported in a field of its own.
	}
	return f
}

// validity returns the period in which all certificates of a PEM file are valid: from the latest start to the earliest expiry.
func validity(data []byte) (begin, end time.Time, err error) {
	n := 0
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return begin, end, fmt.Errorf("certificate %d: %w", n+1, err)
		}
		n++
		if n == 1 || c.NotAfter.Before(end) {
			end = c.NotAfter
		}
		if c.NotBefore.After(begin) {
			begin = c.NotBefore
		}
	}
	if n == 0 {
		return begin, end, errors.New("it contains no PEM certificate")
	}
	return begin, end, nil
}
