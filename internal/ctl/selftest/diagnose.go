package selftest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/doctor"
)

// diagnose tries to narrow the failure of a round (the test of one guest on two hosts) down to one host and a specific cause.
// It checks the storage pool, then runs the checks of ftctl doctor, and finally lets QEMU try its certificates on each host. It
// must run before the test guest is removed.
func (r *round) diagnose(ctx context.Context, f Failure) Failure {
	if len(f.Hosts) == 1 {
		return f
	}
	if path, missing := r.replicaPoolMissing(); missing && f.Code == ft.RefusedDisk {
		return failureOf(f.Step, &finding{code: codePool, cause: fmt.Sprintf("%s has no active storage pool at %s", r.Replica, path)}, r.Replica)
	}
	if explained, ok := r.askDoctor(ctx, f); ok {
		return explained
	}
	if f.Code != ft.RefusedMechanism {
		return f
	}
	if err := r.tryCertificates(ctx); err != nil {
		return failureOf(f.Step, err, r.primaryHost)
	}
	if err := r.tryCertificatesOn(ctx, r.standbyHost); err != nil {
		return failureOf(f.Step, err, r.standbyHost)
	}
	return f
}

// explanations maps the ftctl doctor findings that can explain a failed round to the self-test's failure codes.
var explanations = map[string]string{
	"reach-agent": ft.RefusedPorts,
	"reach-colo":  ft.RefusedPorts,
	"reach-mtu":   ft.RefusedNetwork,
	"file-qemu":   codeCertificate,
	"relay-trust": codeCertificate,
	"relay":       ft.RefusedMechanism,
	"libvirt":     ft.RefusedHypervisor,
}

// askDoctor runs the checks of ftctl doctor on the two hosts of the round. If a finding explains the failure, it returns the
// failure with that cause.
func (r *round) askDoctor(ctx context.Context, f Failure) (_ Failure, explained bool) {
	checkups, err := r.cluster.Checkups(ctx)
	if err != nil {
		return f, false
	}
	for _, found := range doctor.Examine(onlyBetween(checkups, r.Host, r.Replica)) {
		code, explains := explanations[found.Code]
		if !explains || !isFault(found) {
			continue
		}
		f.Code = code
		f.Cause = fmt.Sprintf("on %s, %s. So %s", found.Host, found.What, f.Cause)
		f.Remedy = found.Do
		if code != ft.RefusedPorts { // Blocked ports do not identify one host, because the firewall may be at either end.
			f.Hosts = []ft.HostID{found.Host}
		}
		return f, true
	}
	return f, false
}

// isFault reports whether a finding means that something does not work on a host. A missing relay counts, although the doctor
// only warns about it on a host without mirrored guests.
func isFault(f doctor.Finding) bool {
	return f.Host != "" && (f.Severity == doctor.Error || f.Code == "relay")
}

// tryCertificates returns a finding if the guest's QEMU cannot load its certificates. Only QEMU itself can test this, because
// it runs under its own user and security labels.
func (r *round) tryCertificates(ctx context.Context) error {
	err := r.cluster.ChangeSelftest(ctx, r.order(r.primaryHost, wire.SelftestTryCertificates))
	if refusal, refused := errors.AsType[*ft.Refusal](err); refused && refusal.Code == ft.RefusedMechanism {
		return &finding{code: codeCertificate, cause: refusal.Detail}
	}
	return nil
}

// tryCertificatesOn runs tryCertificates on another host. It creates a second test guest there, because the QEMU of a failed
// replica has already exited.
func (r *round) tryCertificatesOn(ctx context.Context, host ft.HostID) (found error) {
	pool, _ := r.poolOn(host) // checkHost has confirmed that the pool exists.
	second := r.newRound(r.number, &Round{Host: host, Pool: pool.Name})
	if second.change(ctx, host, wire.SelftestCreate) == nil {
		found = second.tryCertificates(ctx)
	}
	if err := r.remove(context.WithoutCancel(ctx), second.uuid, []ft.HostID{host}); err != nil {
		r.failRound(failureOf(stepRemove, err, host))
	}
	return found
}

// replicaPoolMissing reports whether the replica's host has no active pool with the path or the name of the guest's pool.
func (r *round) replicaPoolMissing() (path string, missing bool) {
	pool, _ := r.poolOn(r.Host) // checkHost has confirmed that the pool exists.
	return pool.Path, !slices.ContainsFunc(r.hostReports[r.Replica].Pools, func(p wire.SelftestPool) bool { return p.Path == pool.Path || p.Name == pool.Name })
}

// onlyBetween reduces the doctor's data to the given hosts and their probes of each other.
func onlyBetween(all wire.Round, hosts ...ft.HostID) wire.Round {
	all.Status = nil
	all.Hosts = slices.DeleteFunc(all.Hosts, func(a wire.RoundAnswer) bool { return !slices.Contains(hosts, a.Host) })
	for _, a := range all.Hosts {
		if a.Checkup != nil {
			a.Checkup.Probes = slices.DeleteFunc(a.Checkup.Probes, func(p wire.Probe) bool { return !slices.Contains(hosts, p.To) })
		}
	}
	return all
}
