package ctl

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/compat/peer"
	"ftagent/internal/config"
	"ftagent/internal/ctl/exit"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/monitor/doctor"
)

// doctorTimeout is the timeout for a request that waits for the answers of all hosts.
const doctorTimeout = 20 * time.Second

func (a *app) doctorCommand() *cobra.Command {
	c := a.runs(&cobra.Command{
		Use:   "doctor",
		Short: "Find problems with hosts, network, keys, clocks and labels",
		Long: `Examines every host, even if there is no leader. Each finding says what is wrong, why it
matters and what to do. It checks

  hosts       libvirt, CPU models, versions of agents, libvirt, QEMU and drivers, clocks
  connections between hosts (16 per host in a large cluster): agent, libvirt with TLS, a
              port for migrations (opened for a moment), and whether the replicas'
              machine types, CPUs, disks and networks are available there
  keys        certificates, the CA and gossip keys: expiry and file permissions
  voters      alive, in different fault domains, with the same list and the same policy
  labels      missing, spelled differently, or different for hosts of one chassis
  fencing     the fence devices of 16 hosts, from each voter
  other       libvirt's hook, pauses, brakes, drains, alarms, rules for missing guests

Nothing is changed. On a single host it examines that host; if the agent does not
answer, only its configuration. -o wide also shows the successful checks.

Exit codes: 1 if there is an error, 4 if no agent answers, 3 with --exit-code if there
are warnings.`,
		Example: `  ftctl doctor
  ftctl doctor -o wide
  ftctl doctor --host host-c                       ask as host-c, which sees its own way out
  ftctl doctor -o json | jq -r '.findings[] | select(.severity == "error") | .what'`,
		Args: noArgs,
	}, a.doctor)
	c.Flags().BoolVar(&a.exitCode, "exit-code", false, "exit with 3 if there are warnings but no errors")
	return c
}

func (a *app) doctor(ctx context.Context, _ []string) error {
	if !a.command.Flags().Changed("timeout") {
		a.target.Timeout = doctorTimeout
	}
	c, err := a.cluster()
	if err != nil {
		return err
	}
	r, err := c.Checkups(ctx)
	if err != nil {
		return a.withoutAgent(ctx, err)
	}
	if r.Status != nil {
		peer.Complete(r.Status)
	}
	r = doctor.WithoutForgotten(r)
	v := ui.DoctorAnswer{Version: 1, By: r.By, Hosts: []ft.HostID{}, Findings: doctor.Examine(r)}
	for _, h := range r.Hosts {
		if h.Checkup != nil {
			v.Hosts = append(v.Hosts, h.Host)
		}
	}
	v.Worst = doctor.Worst(v.Findings)
	err = a.answer(v, v.Worst == doctor.Warning, func(p *ui.Page) { p.Doctor(v, len(r.Hosts)) })
	if err == nil && v.Worst == doctor.Error {
		return exit.Silent(exit.Failed)
	}
	return err
}

// withoutAgent checks what can be checked without an agent: this host's configuration.
func (a *app) withoutAgent(ctx context.Context, err error) error {
	if a.target.Host != "" || !ft.HasCode(err, ft.FaultUnavailable) || ctx.Err() != nil {
		return err
	}
	v := ui.DoctorAnswer{Version: 1, Hosts: []ft.HostID{}, Worst: doctor.Error}
	v.Findings = append(v.Findings, doctor.Finding{
		Code: "agent-down", Severity: doctor.Error, What: err.Error(),
		Why: "This host's guests cannot be protected, moved or checked until the agent runs.",
		Do:  "systemctl status ftagent; journalctl -u ftagent; ftagent validate",
	})
	v.Findings = append(v.Findings, a.mistakes()...)
	if err := a.Print(v, func(p *ui.Page) { p.Doctor(v, 0) }); err != nil {
		return err
	}
	return exit.Silent(exit.Unavailable)
}

// mistakes returns the errors in the configuration and in the files that it names, as far as this user may read them.
func (a *app) mistakes() (all []doctor.Finding) {
	add := func(err error) {
		for line := range strings.Lines(err.Error()) {
			all = append(all, doctor.Finding{
				Code: "configuration", Severity: doctor.Error, What: strings.TrimSpace(line),
				Why: "The agent does not start until its configuration is valid.", Do: "correct " + a.o.ConfigFile + "; ftagent validate",
			})
		}
	}
	data, err := text.ReadFile(a.o.ConfigFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the agent would run with its defaults
	}
	if err != nil {
		return []doctor.Finding{{
			Code: "configuration", Severity: doctor.Note, What: err.Error(), Why: "The configuration could not be checked.", Do: "run ftctl doctor as root",
		}}
	}
	c, err := config.Parse(a.o.ConfigFile, data)
	if err != nil {
		add(err)
		return all
	}
	if err := c.CheckFiles(os.DirFS("/")); err != nil && os.Geteuid() == 0 {
		add(err)
	}
	return all
}
