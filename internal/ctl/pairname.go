package ctl

import (
	"context"
	"fmt"
	"strings"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
)

// pairNamed returns the pair that an argument means: the one of that name, or else the one whose guest has that name in
// libvirt. Any other name is returned as it is, and the command says what it makes of that.
func pairNamed(s ft.Status, name string) (string, error) {
	is := func(h *ft.HalfStatus) bool { return h != nil && h.Domain == name }
	var pairs []string
	for _, p := range s.Pairs {
		if p.Name == name {
			return name, nil
		}
		if is(p.Primary) || is(p.Secondary) {
			pairs = append(pairs, p.Name)
		}
	}
	switch len(pairs) {
	case 0:
		return name, nil
	case 1:
		return pairs[0], nil
	}
	return "", exit.New(exit.Usage, fmt.Sprintf("%q is the name of a guest in several pairs: %s", name, strings.Join(pairs, ", ")), "give the name of the pair")
}

// askPairNamed is pairNamed for a command that does not depend on the status. Without one, the name is taken for a pair's.
func askPairNamed(ctx context.Context, cl Cluster, name string) (string, error) {
	s, _ := cl.Status(ctx) // the command's own request reports what is wrong
	return pairNamed(s, name)
}
