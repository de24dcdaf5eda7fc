package workflow

import (
	"fmt"
	"slices"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/text"
)

// NameOf returns what people call a pair: a mirrored or COLO guest by its name in libvirt, two guests by the name of their pair.
func NameOf(p ft.PairLine) string {
	for _, h := range []*ft.HalfStatus{p.Primary, p.Secondary} {
		if h != nil && h.Domain != "" && p.Mechanism.OneGuest() {
			return h.Domain
		}
	}
	return p.Name
}

// Lookup returns the pair that a name means; nil: none. The name of a guest in libvirt comes before that of a mirrored or COLO
// pair, which keeps its name when its guest is renamed.
func Lookup(s ft.Status, name string) (*ft.PairLine, error) {
	has := func(h *ft.HalfStatus) bool { return h != nil && h.Domain == name }
	for _, means := range []func(p *ft.PairLine) bool{
		func(p *ft.PairLine) bool { return p.Name == name && NameOf(*p) == name },
		func(p *ft.PairLine) bool { return NameOf(*p) == name },
		func(p *ft.PairLine) bool { return p.Name == name },
		func(p *ft.PairLine) bool { return has(p.Primary) || has(p.Secondary) },
	} {
		var pairs []string
		for i := range s.Pairs {
			if means(&s.Pairs[i]) {
				pairs = append(pairs, s.Pairs[i].Name)
			}
		}
		if len(pairs) > 1 {
			return nil, exit.New(exit.Usage, fmt.Sprintf("%q is the name of a guest in several pairs: %s", name, text.List(pairs)), "give the name of the pair")
		}
		if len(pairs) == 1 {
			return PairOf(s, pairs[0]), nil
		}
	}
	return nil, nil
}

// PairCalled is Lookup for a command that needs a pair.
func PairCalled(s ft.Status, name string) (*ft.PairLine, error) {
	p, err := Lookup(s, name)
	if p == nil && err == nil {
		err = exit.New(exit.Usage, fmt.Sprintf("no pair %q", name), text.Suggest(name, PairNames(s), "ftctl pairs lists them"))
	}
	return p, err
}

// PairOf returns the pair that has exactly this name; nil if there is none.
func PairOf(s ft.Status, pair string) *ft.PairLine {
	if i := slices.IndexFunc(s.Pairs, func(p ft.PairLine) bool { return p.Name == pair }); i >= 0 {
		return &s.Pairs[i]
	}
	return nil
}

// PairNames returns what people call the pairs.
func PairNames(s ft.Status) (names []string) {
	for _, p := range s.Pairs {
		names = append(names, NameOf(p))
	}
	return names
}
