package ledger

// FormerPairs returns the name of the pair that each guest without protection has had, by the guest's UUID. The guest's earlier
// events have that name.
func (l *Ledger) FormerPairs() map[string]string {
	pairs := map[string]string{}
	for _, g := range l.Uptime.Guests {
		if g.Joined != "" {
			pairs[g.ID] = g.Joined
		}
	}
	for i := range l.Ownership {
		if g := &l.Ownership[i]; !g.Spec.Protected {
			pairs[g.UUID] = g.Pair
		}
	}
	return pairs
}
