package ctl

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// addEarlierNames keeps released names working, without a warning. No help lists them, and no shell offers them.
func (a *app) addEarlierNames(root *cobra.Command) {
	backup := underEarlierName("backup", "suspend-mirror", a.suspendMirrorCommand())
	snapshot := a.group(&cobra.Command{Use: "snapshot", Long: `This command saves no guest. "ftctl points GUEST --now" takes a restore point.`})
	snapshot.AddCommand(underEarlierName("save", "cluster dump", a.dumpCommand()))
	backup.Hidden, snapshot.Hidden = true, true
	root.AddCommand(backup, snapshot)

	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "snapshot" {
			return "from-dump"
		}
		return pflag.NormalizedName(name)
	})
}

// underEarlierName renames a second instance of a command.
func underEarlierName(earlier, now string, c *cobra.Command) *cobra.Command {
	c.Use = earlier + strings.TrimPrefix(c.Use, c.Name())
	c.Long = fmt.Sprintf("This is the earlier name of \"ftctl %s\".\n\n%s", now, c.Long)
	return c
}
