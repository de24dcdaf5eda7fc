package ctl

import (
	"fmt"

	"github.com/spf13/cobra"
)

// overviewText is the output of "ftctl" and "ftctl --help". It fits a terminal of 80 by 24, including the shell prompts before and
// after it.
const overviewText = `ftctl protects KVM guests against the loss of a host or a whole rack. It keeps
replicas of their disks on other hosts, and starts them there after a failure.

Usage:
  ftctl status [GUEST]           show what is wrong, and how to fix it
  ftctl guests                   list all guests, the worst first
  ftctl hosts                    list the hosts, with their free resources
  ftctl protect GUEST...         give a guest a replica, or several
  ftctl unprotect GUEST          delete its replicas
  ftctl switch GUEST             move it to another host while it runs
  ftctl failover GUEST           start it from a replica when its host is lost
  ftctl start|stop GUEST         start it or shut it down, from any host
  ftctl console GUEST            open its console, wherever it runs
  ftctl resize GUEST DISK SIZE   grow a disk while the guest stays protected
  ftctl drill --all              simulate the loss of each rack
  ftctl drain HOST --primaries   empty a host for maintenance
  ftctl doctor                   check the hosts, the network and the keys

"ftctl help" lists all commands, the global flags and the exit codes.
"ftctl help COMMAND" explains one. Scripts use -o json, browsers "ftctl web".
"ftctl cluster init" sets up a new cluster; "man 7 ftagent" is the manual.
`

// installOverview makes "ftctl" and "ftctl --help" print only the overview. "ftctl help" still prints the full help.
func installOverview(root *cobra.Command) {
	full := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		// CalledAs is empty if "ftctl help" asks for the root's help.
		if c == root && c.CalledAs() != "" {
			fmt.Fprint(c.OutOrStdout(), overviewText)
			return
		}
		full(c, args)
	})
}
