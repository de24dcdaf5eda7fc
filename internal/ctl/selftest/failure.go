package selftest

import (
	"cmp"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// The self-test's own failure codes. A failure can also have the code of a host's refusal (ft.Refused*).
const (
	codePool        = "pool"
	codeCertificate = "certificate"
	codeData        = "data"
	codeTimeout     = "timeout"
	codeUnknown     = "unknown"
)

const (
	definePoolRemedy = "give each host an active pool with the same path or name, with virsh pool-define-as and virsh pool-start, or name another with --pool"
	genericRemedy    = "see ftctl doctor; on the affected host, check journalctl -u ftagent -u ftagent-relay and /var/log/libvirt/qemu"
)

// remedies holds the default remedy for each failure code. It is used if the error has no remedy of its own.
var remedies = map[string]string{
	codePool:           definePoolRemedy,
	ft.RefusedDisk:     definePoolRemedy,
	codeCertificate:    "let QEMU's group read /etc/pki/qemu and the keys in it, and look for denials by AppArmor or SELinux",
	codeData:           "run no guests on that host until you have checked its disks, their controller and its memory; see its dmesg output",
	ft.RefusedPorts:    "open the ports for replicas between the hosts, which are 49300-51299/tcp unless replication.ports is set",
	ft.RefusedCapacity: "free some memory or storage on that host; see ftctl hosts",
	ft.RefusedMachine:  "install the same version of QEMU on both hosts",
	ft.RefusedVersion:  "install the same versions of ftagent, libvirt and QEMU on both hosts",
}

// finding is an error that supplies some fields of the Failure that it causes.
type finding struct {
	hosts               []ft.HostID // The hosts at fault. If it is empty, failureOf determines them.
	code, cause, remedy string
}

func (f *finding) Error() string { return f.cause }

// blamedError is an error that is attributed to one host.
type blamedError struct {
	error
	host ft.HostID
}

func (b blamedError) Unwrap() error { return b.error }

// blame attributes an error to a host. It returns nil if err is nil.
func blame(host ft.HostID, err error) error {
	if err == nil {
		return nil
	}
	return blamedError{err, host}
}

// failureOf converts the error of a step to a Failure. The failure names the hosts in suspects, unless the error identifies the
// hosts at fault.
func failureOf(step string, err error, suspects ...ft.HostID) Failure {
	f := Failure{Step: step, Hosts: suspects, Code: codeUnknown, Cause: err.Error()}
	if isTemporary(err) {
		f.Code = codeTimeout
	}
	if b, ok := errors.AsType[blamedError](err); ok {
		f.Hosts = []ft.HostID{b.host}
	}
	if refusal, ok := errors.AsType[*ft.Refusal](err); ok {
		f.Code = refusal.Code
	}
	if known, ok := errors.AsType[*finding](err); ok {
		f.Code = known.code
		f.Remedy = known.remedy
		if len(known.hosts) > 0 {
			f.Hosts = known.hosts
		}
	}
	if exit.Is(err, exit.Unavailable) {
		f.Code = codeTimeout
	}
	// The hints in workflow errors are not used, because they refer to the test guest, which is gone by the time the operator
	// reads them.
	f.Remedy = cmp.Or(f.Remedy, remedies[f.Code], genericRemedy)
	return f
}
