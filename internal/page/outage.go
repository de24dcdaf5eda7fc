package page

import (
	"fmt"

	"ftagent/internal/ft"
)

// fates returns what happens to the guests of lost hosts. f is nil if the leader's settings are not known.
func fates(o *ft.Outage, f *ft.FailoverTerms) (all []string) {
	add := func(n int, text string) {
		if n > 0 {
			all = append(all, fmt.Sprintf("%s: %d", text, n))
		}
	}
	if o.NoQuorum {
		all = append(all, "nothing takes over, because the remaining voters are no majority")
		add(o.StartAgain+o.Continue+o.Promote+o.Wait, "guests whose other half could take over")
		add(o.Paused, "mirrored guests on other hosts that are paused")
	} else {
		again, on := "can be started again from their replicas", "can go on"
		if f != nil && f.Mode == "auto" {
			again, on = "start again from their replicas", "go on"
		}
		add(o.StartAgain-o.Confirm, "mirrored guests that "+again)
		add(o.Confirm, "mirrored guests that wait for you to confirm that their hosts are off")
		add(o.Continue, "COLO guests that "+on)
		add(o.Promote, "replicated pairs that can be promoted")
		add(o.Wait, "replicated pairs that wait for you")
	}
	add(o.Down, "pairs without a half elsewhere, which stay down")
	if o.Unpaired != nil {
		add(*o.Unpaired, "guests in no pair, which stay down")
	}
	if len(all) == 0 {
		all = append(all, "no guest stops")
	}
	return all
}
