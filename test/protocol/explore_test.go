package protocol

import (
	"fmt"
	"slices"
	"strings"
)

// action is a step of a model that runs the product's own code. It changes a copy of the state, and reports whether it applies.
type action[S any] struct {
	text  string
	apply func(*S) bool
}

// explore visits every state that some actions can reach, and returns their number. States with the same key count as one. Its error has a
// shortest way to a state that check rejects.
func explore[S any, K comparable](first S, actions []action[S], key func(*S) K, check func(before, after *S) error) (int, error) {
	type visit struct {
		state        S
		from, action int
	}
	visits, seen := []visit{{state: first}}, map[K]bool{key(&first): true}
	next := new(S)
	for n := 0; n < len(visits); n++ {
		for i, a := range actions {
			if *next = visits[n].state; !a.apply(next) {
				continue
			}
			if err := check(&visits[n].state, next); err != nil {
				way := []string{a.text}
				for at := n; at > 0; at = visits[at].from {
					way = append(way, actions[visits[at].action].text)
				}
				slices.Reverse(way)
				return len(visits), fmt.Errorf("%w, after:\n%s", err, strings.Join(way, "\n"))
			}
			if k := key(next); !seen[k] {
				seen[k] = true
				visits = append(visits, visit{*next, n, i})
			}
		}
	}
	return len(visits), nil
}
