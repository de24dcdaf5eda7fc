package setup

import (
	"context"
	"fmt"
	"os"
	"time"

	"ftagent/internal/ft/exit"
)

// This file prepares libvirt for a cluster, as part of ftctl cluster init and ftctl join, or as ftctl cluster prepare. It first
// inspects the host without changing it, and lists a step for each thing that is missing. A prepared host therefore has no steps,
// and a preparation that has failed can be repeated.

// prepareCommand is the command that completes a preparation that was skipped or has failed.
const prepareCommand = "ftctl cluster prepare"

// inspectTimeout limits the inspection, because libvirt may hang.
const inspectTimeout = time.Minute

// step is one change to the host.
type step struct {
	// text tells the operator what the step changes, as an imperative.
	text string
	// effects says what the step changes for running guests, and names them.
	effects []string
	run     func(context.Context) error
	// isOptional is set if the cluster works without the step. Its failure is then only a warning.
	isOptional bool
}

// preparation holds the changes that a host's libvirt needs.
type preparation struct {
	*Machine
	kind  daemonKind
	steps []step
	// advice lists what the operator has to do, because ftctl must not.
	advice []string
	// peers are the addresses of other hosts of the cluster, as ADDRESS:PORT.
	peers []string
	// creds are the host's credentials. A new host has them only after the operator has confirmed the steps.
	creds credentials
}

// Prepare prepares the libvirt of a host that is already in a cluster.
func (m *Machine) Prepare(ctx context.Context) error {
	d := m.dir()
	c, err := d.readConfig()
	if err != nil {
		return err
	}
	if !c.TLS.On() {
		return exit.New(exit.Refused, "this host is not in a cluster", "ftctl cluster init and ftctl join also prepare libvirt")
	}
	p := m.newPreparation(c.Cluster.Join)
	if p.creds.Credentials, err = d.store(c).Credentials(); err != nil {
		return err
	}
	if err := p.inspect(ctx, p.planMissingKeys); err != nil {
		return err
	}
	if len(p.steps) == 0 {
		if len(p.advice) == 0 {
			m.say("libvirt is prepared already.")
		}
		p.show()
		m.endDryRun()
		return nil
	}
	if err := p.confirm(ctx); err != nil || m.DryRun {
		m.endDryRun()
		return err
	}
	if err := p.apply(ctx); err != nil {
		return err
	}
	if len(p.advice) > 0 {
		m.say("ftctl has made its changes. The rest is left to you, as listed above.")
		return nil
	}
	m.say("libvirt is prepared.")
	return nil
}

func (m *Machine) newPreparation(peers []string) *preparation {
	return &preparation{Machine: m, peers: peers, kind: detectDaemon(os.DirFS(m.root()))}
}

// planFor returns the preparation of a host that creates or joins a cluster, once the operator has confirmed it. If nobody can
// confirm it, the preparation only writes the keys that --libvirt has asked for.
func (m *Machine) planFor(ctx context.Context, h Host, peers ...string) (*preparation, error) {
	p := m.newPreparation(peers)
	if h.Libvirt {
		if err := m.checkLibvirtFiles(); err != nil {
			return nil, err
		}
		p.addKeys()
	}
	if !h.needsPreparation() || m.Run == nil {
		return p, nil
	}
	if !m.CanConfirm {
		m.warn("libvirt is prepared only on a terminal or with --yes. To prepare it afterwards, run %s", prepareCommand)
		if !m.DryRun {
			return p, nil
		}
	}
	planKeys := func() keyState {
		if !h.Libvirt {
			p.addKeys()
		}
		return keysNew
	}
	if err := p.inspect(ctx, planKeys); err != nil {
		return nil, err
	}
	return p, p.confirm(ctx)
}

// inspect finds the steps. It calls planKeys unless the owner manages libvirt's certificates.
func (p *preparation) inspect(ctx context.Context, planKeys func() keyState) error {
	if p.kind == noDaemon {
		p.advise("install libvirt and QEMU, unless this host is a witness, and then run %s", prepareCommand)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	keys, err := p.planCertificates(planKeys)
	if err != nil {
		return err
	}
	for _, plan := range []func(context.Context) error{
		p.planDriverSockets,
		func(ctx context.Context) error { return p.planTLSSocket(ctx, keys) },
		p.planWorkers,
		p.planShutdown,
		p.planDefaultNetwork,
	} {
		if err := plan(ctx); err != nil {
			return fmt.Errorf("libvirt's setup could not be inspected: %w", err)
		}
	}
	p.planDefault(ctx, defaultPool)
	p.adviseOnFirewall(ctx)
	return ctx.Err()
}

func (p *preparation) add(run func(context.Context) error, format string, args ...any) {
	p.steps = append(p.steps, step{text: fmt.Sprintf(format, args...), run: run})
}

func (p *preparation) advise(format string, args ...any) {
	p.advice = append(p.advice, fmt.Sprintf(format, args...))
}

// show prints the steps and the advice.
func (p *preparation) show() {
	if len(p.steps) > 0 {
		p.say("To prepare libvirt on this host, ftctl will do the following. Running guests are not disturbed.")
	}
	for _, s := range p.steps {
		p.say("  - %s", s.text)
		for _, effect := range s.effects {
			p.say("      %s", effect)
		}
	}
	if len(p.advice) > 0 {
		p.say("ftctl leaves this to you:")
	}
	for _, advice := range p.advice {
		p.say("  - %s", advice)
	}
}

// confirm shows the steps, and asks for confirmation unless there are none or this is a dry run.
func (p *preparation) confirm(ctx context.Context) error {
	p.show()
	if len(p.steps) == 0 || p.DryRun {
		return nil
	}
	return p.Confirm(ctx, "Continue?", "nothing was changed")
}

// apply runs the steps, up to the first one that fails and is not optional. An interrupt takes effect between the steps, so that
// libvirt is never left stopped.
func (p *preparation) apply(ctx context.Context) error {
	for _, s := range p.steps {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := s.run(context.WithoutCancel(ctx))
		if err == nil {
			continue
		}
		p.warn("ftctl could not %s", s.text)
		p.warn("  %v", err)
		if !s.isOptional {
			return exit.New(exit.Failed, "libvirt is only partly prepared", "fix the cause, and run "+prepareCommand)
		}
	}
	return nil
}
