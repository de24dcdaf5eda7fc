package ctl

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/exit"
)

// otherNames maps a command of ftctl to its names in virsh and other cluster tools. It is used to suggest the right command.
var otherNames = map[string][]string{
	"guests":       {"list", "ls", "ps", "vms", "domains", "replicas"},
	"hosts":        {"nodes", "members"},
	"status":       {"info", "show", "describe", "health", "dominfo", "domstate"},
	"protect":      {"add", "enable", "mirror", "replicate", "resync", "sync"},
	"unprotect":    {"remove", "rm", "delete", "disable"},
	"discard":      {"prune", "purge", "cleanup"},
	"switch":       {"migrate", "move", "mv", "relocate", "switchover"},
	"failover":     {"promote", "takeover"},
	"stop":         {"shutdown", "destroy", "poweroff"},
	"reboot":       {"restart", "reset"},
	"resize":       {"blockresize", "grow", "extend"},
	"drain":        {"evacuate", "standby"},
	"maintain":     {"maintenance", "upgrade"},
	"events":       {"log", "logs"},
	"cluster init": {"init", "setup"},
}

// replacedCommands maps each command that no longer exists to its replacement.
var replacedCommands = map[string]string{
	"ftctl backup":     "ftctl suspend-mirror",
	"ftctl snapshot":   "ftctl cluster dump",
	"ftctl drill pair": "ftctl test-boot, or ftctl switch for a COLO pair",
	"ftctl rule unset": "ftctl rule remove",
}

// execute runs the command line. It returns a usage error if the line asks for the help of a command that no longer exists, for
// which cobra would print the help of the parent.
func execute(ctx context.Context, root *cobra.Command) error {
	var removedErr error
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if word := c.Flags().Arg(0); replacedCommands[c.CommandPath()+" "+word] != "" {
			removedErr = unknownCommand(c, word)
			return
		}
		help(c, args)
	})
	if err := root.ExecuteContext(ctx); err != nil {
		return err
	}
	return removedErr
}

// unknownCommand returns the usage error for a word that is not a subcommand of c. Its hint suggests the command that was
// probably meant.
func unknownCommand(c *cobra.Command, word string) *exit.Error {
	err := usage(c, "unknown command %q for %q", word, c.CommandPath())
	if replacement := replacedCommands[c.CommandPath()+" "+word]; replacement != "" {
		err.Hint = "did you mean " + replacement + "?"
	} else if meant := meantCommand(c, word); meant != "" {
		err.Hint = "did you mean " + c.CommandPath() + " " + meant + "?"
	}
	return err
}

// meantCommand returns the subcommand of c that the user probably meant by word, or an empty string if there is none.
func meantCommand(c *cobra.Command, word string) string {
	for ours, others := range otherNames {
		if !c.HasParent() && slices.Contains(others, word) {
			return ours
		}
	}
	similar := c.SuggestionsFor(word)
	if len(similar) == 0 {
		return ""
	}
	return slices.MinFunc(similar, func(a, b string) int { return text.Distance(word, a) - text.Distance(word, b) })
}

// unknownFlag converts an error from parsing the flags into a usage error. For an unknown flag, the hint suggests what was
// probably meant.
func unknownFlag(c *cobra.Command, err error) *exit.Error {
	// In "ftctl list --all", for example, the mistake is the command and not the flag.
	isReplaced := replacedCommands[c.CommandPath()+" "+c.Flags().Arg(0)] != ""
	if isReplaced || !c.HasParent() && c.Flags().NArg() > 0 {
		return unknownCommand(c, c.Flags().Arg(0))
	}
	if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok && errors.Is(err, strconv.ErrSyntax) {
		return usage(c, "--%s: %q is not %s", wrong.GetFlag().Name, wrong.GetValue(), cmp.Or(valueDescriptions[wrong.GetFlag().Value.Type()], "a whole number"))
	}
	out := usage(c, "%v", err)
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return out
	}
	name := unknown.GetSpecifiedName()
	if _, err := strconv.ParseFloat(unknown.GetSpecifiedShortnames(), 64); err == nil {
		return usage(c, "-%s is not a flag; to give a negative number, put -- before it", unknown.GetSpecifiedShortnames())
	}
	if slices.Contains(ui.FormatNames, name) {
		out.Hint = "did you mean -o " + name + "?"
		if c.Name() == "check" { // "ftctl check" has only one output format.
			out.Hint = "did you mean ftctl status -o " + name + "?"
		}
		return out
	}
	if name == "snapshot" {
		out.Hint = "did you mean --from-dump?"
		return out
	}
	if instead := insteadOfWatch(c, name); instead != "" {
		out.Hint = instead
		return out
	}
	var known []string
	c.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	if meant := text.Nearest(name, known); meant != "" && len(name) > 1 {
		out.Hint = "did you mean --" + meant + "?"
	}
	return out
}

// insteadOfWatch returns a hint for a flag such as --watch, which other tools use to keep their output up to date. It returns
// an empty string for any other flag, or if there is no alternative to suggest.
func insteadOfWatch(c *cobra.Command, flag string) string {
	switch {
	case !slices.Contains([]string{"watch", "w", "follow"}, flag):
		return ""
	case c.Flags().Lookup("follow") != nil:
		return "did you mean --follow?"
	case c.Flags().Lookup("dry-run") != nil: // A command that changes something must not be repeated.
		return ""
	}
	return `"watch ` + c.CommandPath() + `" repeats the command, and "ftctl events --follow" prints each change`
}

// valueDescriptions describes the valid values of each flag type that package strconv parses. Types that are not listed are integers.
var valueDescriptions = map[string]string{"bool": "true or false", "float64": "a number"}
