package ctl

import (
	"fmt"

	"github.com/spf13/cobra"
)

// overview is what ftctl and ftctl --help print. It fits a terminal of 80 by 24, with the prompts before and after it.
const overview = `ftctl protects KVM guests against the loss of a host or a whole rack. It keeps
replicas of their disks on other hosts, and starts them there after a failure.

Usage:
  ftctl status [GUEST]           what is wrong, and what to type
  ftctl guests                   list all guests, the worst first
  ftctl hosts                    list the hosts, and what they have free
  ftctl protect GUEST...         give a guest a replica, or several
  ftctl unprotect GUEST          delete its replicas
  ftctl switch GUEST             move it to another host while it runs
  ftctl failover GUEST           start it from a replica when its host is lost
  ftctl start|stop GUEST         start it or shut it down, from any host
  ftctl console GUEST            open its console, wherever it runs
  ftctl resize GUEST DISK SIZE   grow a disk while the guest stays protected
  ftctl drill --all              what the loss of each rack would do
  ftctl drain HOST --primaries   empty a host for maintenance
  ftctl doctor                   check the hosts, the network and the keys

"ftctl help" lists all commands, the global flags and the exit codes.
"ftctl help COMMAND" explains one. Scripts use -o json, browsers "ftctl web".
"ftctl cluster init" sets up a new cluster; "man 7 ftagent" is the manual.
`

// installOverview shortens the help of root to the overview. The command "help" still prints all of it.
func installOverview(root *cobra.Command) {
	full := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c == root && c.CalledAs() != "" {
			fmt.Fprint(c.OutOrStdout(), overview)
			return
		}
		full(c, args)
	})
}
