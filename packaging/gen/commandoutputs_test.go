package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl"
)

// printNoJSON lists the commands that have no results, apart from those that only contain other commands.
var printNoJSON = []string{
	"ca install", "ca issue", "ca renew", "ca rotate", "ca withdraw", "check", "cluster init", "cluster invite", "cluster prepare", "console", "join", "virsh", "web",
}

func TestEveryCommandHasASchema(t *testing.T) {
	exists := map[string]bool{}
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "ftctl ")
		exists[name] = true
		if !c.HasSubCommands() && commandOutputs[name] == "" && !slices.Contains(printNoJSON, name) {
			t.Errorf("ftctl %s is missing from commandOutputs", name)
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(ctl.Command())
	for name := range commandOutputs {
		if !exists[name] {
			t.Errorf("commandOutputs has %q, which is not a command", name)
		}
	}
}
