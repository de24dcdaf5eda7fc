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
	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/monitor/doctor"
)

// doctorTimeout is the default timeout for a request that waits for responses from all hosts.
const doctorTimeout = 20 * time.Second

func (a *app) doctorCommand() *cobra.Command {
	c := a.setAction(&cobra.Command{
		Use:   "doctor",
		Short: "Find problems with hosts, network, keys, clocks and labels",
		Long: `Checks every host for problems, even if the cluster has no leader. Each finding says what is wrong,
why it matters and what to do. The command changes nothing. It checks:

  hosts        libvirt, CPU models, clocks, and the versions of agents, libvirt, QEMU and drivers
  connections  whether hosts reach each other's agent, libvirt with TLS, and a migration port
               (opened briefly), and whether the replicas' machine types, CPUs, disks and networks
               are available there; in a large cluster, each host tests 16 others
  keys         the expiry and file permissions of certificates, the CA and gossip keys
  voters       whether they are alive, are in different fault domains, and have the same list of
               voters and the same policy
  labels       labels that are missing, spelled differently, or differ between hosts of one chassis
  fencing      the fence devices of 16 hosts, tested from each voter
  other        the libvirt hook, pauses, the mass-failure brake, drains, alarms, and rules for
               missing guests

On a single host, it checks that host. If the agent does not respond, it checks only the
configuration. -o wide also shows the checks that passed.

The exit code is 1 if there is an error, and 4 if no agent responds. With --exit-code, it is 3 if
there are warnings.`,
		Example: `  ftctl doctor
  ftctl doctor -o wide
  ftctl doctor --host host-c                       run the checks from host-c's point of view
  ftctl doctor -o json | jq -r '.findings[] | select(.severity == "error") | .what'`,
		Args: noArgs,
	}, a.doctor)
	c.Flags().BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if there are warnings but no errors")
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
	checkups, err := c.Checkups(ctx)
	if err != nil {
		return a.handleAgentDown(ctx, err)
	}
	checkups = doctor.WithoutForgotten(checkups)
	answer := ui.DoctorAnswer{Version: 1, By: checkups.By, Hosts: []ft.HostID{}, Findings: doctor.Examine(checkups)}
	for _, h := range checkups.Hosts {
		if h.Checkup != nil {
			answer.Hosts = append(answer.Hosts, h.Host)
		}
	}
	answer.Worst = doctor.Worst(answer.Findings)
	err = a.printAnswer(answer, answer.Worst == doctor.Warning, func(p *ui.Page) { p.Doctor(answer, len(checkups.Hosts)) })
	if err == nil && answer.Worst == doctor.Error {
		return exit.Silent(exit.Failed)
	}
	return err
}

// handleAgentDown handles err, a failed request for checkups. If the local agent is down, it reports that as a finding, and checks
// this host's configuration. Any other error is returned unchanged.
func (a *app) handleAgentDown(ctx context.Context, err error) error {
	if a.target.Host != "" || !ft.HasCode(err, ft.FaultUnavailable) || ctx.Err() != nil {
		return err
	}
	answer := ui.DoctorAnswer{Version: 1, Hosts: []ft.HostID{}, Worst: doctor.Error}
	answer.Findings = append(answer.Findings, agentDown(err))
	answer.Findings = append(answer.Findings, a.configFindings()...)
	if err := a.Print(answer, func(p *ui.Page) { p.Doctor(answer, 0) }); err != nil {
		return err
	}
	return exit.Silent(exit.Unavailable)
}

// agentDown returns the finding for a local agent that has not responded.
func agentDown(err error) doctor.Finding {
	return doctor.Finding{
		Code: "agent-down", Severity: doctor.Error, What: err.Error(),
		Why: "This host's guests cannot be protected, moved or checked until the agent runs.",
		Do:  "systemctl status ftagent; journalctl -u ftagent; ftagent validate",
	}
}

// configFindings returns the errors in the agent's configuration and, when run as root, in the files that it refers to.
func (a *app) configFindings() (all []doctor.Finding) {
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
