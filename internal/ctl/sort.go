package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// sortKeys lists the keys by which a list can be sorted. The first key also breaks ties.
type sortKeys[T any] []sortKey[T]

type sortKey[T any] struct {
	name    string
	compare func(a, b *T) int
}

// byValue returns a comparison function that orders items by a value.
func byValue[T any, V cmp.Ordered](value func(*T) V) func(a, b *T) int {
	return func(a, b *T) int { return cmp.Compare(value(a), value(b)) }
}

// byNatural returns a comparison function that orders items by name in natural order, so that host-2 comes before host-10.
func byNatural[T any, N ~string](name func(*T) N) func(a, b *T) int {
	return func(a, b *T) int { return text.CompareNatural(name(a), name(b)) }
}

func hostKeys() (all sortKeys[overview.HostStatus]) {
	for _, c := range ui.HostColumns {
		if c.SortKey != "" {
			all = append(all, sortKey[overview.HostStatus]{c.SortKey, c.Compare})
		}
	}
	return all
}

var pairKeys = sortKeys[overview.PairStatus]{
	{"name", byNatural(func(l *overview.PairStatus) string { return l.Name })},
	{"status", byValue(func(l *overview.PairStatus) int { return ui.Urgency(*l) })},
	{"primary", byNatural(func(l *overview.PairStatus) ft.HostID { return hostOf(l.Primary) })},
	{"secondary", byNatural(func(l *overview.PairStatus) ft.HostID { return hostOf(l.FirstSecondary()) })},
}

func hostOf(h *overview.InstanceStatus) ft.HostID {
	if h == nil {
		return ""
	}
	return h.Host
}

func (k sortKeys[T]) names() []string {
	out := make([]string, len(k))
	for i := range k {
		out[i] = k[i].name
	}
	return out
}

// sortFlag implements pflag.Value for --sort.
type sortFlag struct {
	key     string
	known   []string
	reverse bool
}

// String returns the flag's value.
func (s *sortFlag) String() string {
	if s.reverse {
		return "-" + s.key
	}
	return s.key
}

// Type returns the placeholder for the flag's value in the help.
func (s *sortFlag) Type() string { return "KEY" }

// Set parses the flag's value.
func (s *sortFlag) Set(text string) error {
	key, reverse := strings.CutPrefix(text, "-")
	key = strings.ToLower(key)
	if !slices.Contains(s.known, key) {
		return fmt.Errorf("want %s, or one of them with a - before it", strings.Join(s.known, ", "))
	}
	s.key, s.reverse = key, reverse
	return nil
}

// add adds --sort to a command. known lists the valid keys.
func (s *sortFlag) add(c *cobra.Command, known []string) {
	s.known = known
	c.Flags().Var(s, "sort", "sort by this `KEY`: "+strings.Join(known, ", ")+"; -KEY reverses the order")
	completeFlag(c, "sort", known)
}

// sorted returns a list in the order that --sort requests. Without --sort, it returns the list unchanged.
func sorted[T any](all []T, s *sortFlag, k sortKeys[T]) []T {
	i := slices.IndexFunc(k.names(), func(name string) bool { return name == s.key })
	if i < 0 {
		return all
	}
	out := slices.Clone(all)
	slices.SortStableFunc(out, func(a, b T) int { return k[0].compare(&a, &b) })
	slices.SortStableFunc(out, func(a, b T) int {
		if s.reverse {
			return k[i].compare(&b, &a)
		}
		return k[i].compare(&a, &b)
	})
	return out
}
