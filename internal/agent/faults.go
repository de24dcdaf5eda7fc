package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/hostinfo"
)

const (
	// faultsEvery is the interval at which the agent examines its directories and libvirt's settings.
	faultsEvery = 10 * time.Second
	// refillEvery is the interval at which the reserve of the data directory is checked even if the disk was not seen to be full.
	refillEvery = time.Hour
	// The reserve has space for baseFiles new files, and for filesPerInstance for each guest or replica in a pair.
	baseFiles        = 24
	filesPerInstance = 8
)

// hostFaults collects the lasting faults of this host for its reports (ft.HostFault). It also keeps the reserve of the data
// directory filled, with which a failover can be recorded on a full disk.
type hostFaults struct {
	*Agent
	mu        sync.Mutex
	ofFiles   []ft.HostFault // the result of the latest look at the directories and libvirt's settings
	instances int            // the number of guests and replicas in pairs, according to the latest report
}

func newHostFaults(a *Agent) *hostFaults {
	a.hook.SkipTestsWhile(a.isDiskFull)
	return &hostFaults{Agent: a}
}

// addTo adds this host's faults to a report that has its guests. It does not block.
func (f *hostFaults) addTo(r *ft.Report) {
	instances, hasCopies := 0, false
	for _, g := range r.Guests {
		if g.Pair != nil {
			instances++
			hasCopies = hasCopies || g.Pair.Mechanism.IsMirroredOrCOLO()
		}
	}
	f.mu.Lock()
	f.instances = instances
	r.Faults = slices.Clone(f.ofFiles)
	f.mu.Unlock()
	r.Full = f.diskFullText()
	r.Faults = append(r.Faults, f.guests.protection.Faults(r.Guests)...)
	if !hasCopies {
		return
	}
	r.LibvirtHookFault = f.hook.Fault()
	if f.hook.BlocksStarts() {
		r.Faults = append(r.Faults, ft.HostFault{
			Code: ft.AlarmNoStart, Effect: ft.EffectProtection,
			Text:   fmt.Sprintf("no guest can start on %s, where %s", f.Host, r.LibvirtHookFault),
			Remedy: "look for denials by SELinux or AppArmor, and for a noexec mount",
		})
	}
	if r.Unable.Mirror != "" { // An update of QEMU or libvirt can cause that.
		r.Faults = append(r.Faults, ft.HostFault{
			Code: ft.AlarmUnsupported, Effect: ft.EffectProtection,
			Text: fmt.Sprintf("%s %s", f.Host, r.Unable.Text()), Remedy: "install another build, or drain the host",
		})
	}
}

// Run examines the files and refills the reserve, until ctx is cancelled.
func (f *hostFaults) Run(ctx context.Context) {
	var refilledAt time.Time
	reserved := 0
	for {
		found := []ft.HostFault{f.dataDirFault(), f.runDirFault(), f.certificatesFault()}
		f.mu.Lock()
		f.ofFiles = slices.DeleteFunc(found, func(fault ft.HostFault) bool { return fault.Code == "" })
		wanted := baseFiles + filesPerInstance*f.instances
		f.mu.Unlock()
		switch {
		case f.isDiskFull():
			reserved = 0
		case wanted > reserved || time.Since(refilledAt) > refillEvery:
			if err := atomicfile.Reserve(f.cfg.Cluster.DataDir, wanted); err != nil {
				f.log.Debug().Err(err).Msg("the reserve of the data directory could not be filled: trying again")
			} else {
				reserved, refilledAt = wanted, time.Now()
			}
		}
		if clock.Sleep(ctx, faultsEvery) != nil {
			return
		}
	}
}

// dataDirFault returns the fault of a data directory in which no file can be created although it has free space, as after its file
// system has become read-only. Like the following functions, it returns the zero value if there is no such fault.
func (f *hostFaults) dataDirFault() ft.HostFault {
	dir := f.cfg.Cluster.DataDir
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err == nil {
		_ = unix.Close(fd) // The file is empty, and has no name.
	} else if errors.Is(err, unix.EOPNOTSUPP) {
		err = unix.Access(dir, unix.W_OK)
	}
	if err == nil || f.isDiskFull() {
		return ft.HostFault{}
	}
	return ft.HostFault{
		Code: ft.AlarmDisk, Effect: ft.EffectTakeover,
		Text: fmt.Sprintf("%s cannot record a failover, because it cannot write to %s (%v)", f.Host, dir, err), Remedy: "repair that directory or its file system",
	}
}

// runDirFault returns the fault of a full runtime directory. The relay then cannot store its record of a guest, and the libvirt hook
// gets no answer.
func (f *hostFaults) runDirFault() ft.HostFault {
	dir := filepath.Dir(f.cfg.API.Socket)
	if f.o.Net != nil && f.o.Free == nil { // The host is simulated, and has no such directory.
		return ft.HostFault{}
	}
	if f.isWitness() || !f.isFull(dir) || f.isDiskFull() {
		return ft.HostFault{}
	}
	return ft.HostFault{
		Code: ft.AlarmDisk, Effect: ft.EffectProtection,
		Text: fmt.Sprintf("the file system of %s on %s is full, so protected guests cannot start there", dir, f.Host), Remedy: "free up space there",
	}
}

// certificatesFault returns the fault of a libvirt that encrypts live migrations with certificates that are not for this host.
// Mirrored guests are not affected, because the agent gives QEMU the certificates for their replicas and switchovers.
func (f *hostFaults) certificatesFault() ft.HostFault {
	if f.isWitness() || !f.cfg.EncryptsMigrations() {
		return ft.HostFault{}
	}
	dir := cmp.Or(hostinfo.MigrationCertificatesDir(f.info.root), protect.CertificatesDir)
	if dir == protect.CertificatesDir || hostinfo.HasCertificatesFor(f.info.root, dir, string(f.Host)) {
		return ft.HostFault{}
	}
	return ft.HostFault{
		Code:   ft.AlarmMigrationTLS,
		Text:   fmt.Sprintf("live migrations can fail on %s, because libvirt uses the certificates in %s", f.Host, text.Line(dir)),
		Remedy: fmt.Sprintf("set migrate_tls_x509_cert_dir = %q in qemu.conf, and restart libvirt and ftagent", protect.CertificatesDir),
	}
}
