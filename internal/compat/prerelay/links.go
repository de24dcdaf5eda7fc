package prerelay

import (
	"fmt"
	"slices"
	"strings"
)

// eventsMissed is why a mirrored guest leaves a replica that may lack a write.
const eventsMissed = "writes to the replica may have failed while QEMU's events were not received"

// noLink is stored for a replica that the guest must leave. No connection is like it, so the next agent knows, too.
const noLink = "lost"

// checkConnections compares, once, a guest's connections to its replica with those that an earlier agent has seen. Afterwards it keeps
// them up to date.
func (w *probe) checkConnections(v *health, connections []uint64) {
	if v.Generation == 0 || len(connections) == 0 {
		return
	}
	all := []string{fmt.Sprint("generation ", v.Generation)}
	for _, c := range connections {
		all = append(all, fmt.Sprint(c))
	}
	slices.Sort(all[1:])
	if v.links == "" {
		was := strings.Split(w.d.links.Recall(w.UUID), "\n")
		if was[0] == all[0] && slices.ContainsFunc(was, func(c string) bool { return !slices.Contains(all, c) }) && v.bad == "" {
			v.bad = eventsMissed
		}
	}
	now, before := strings.Join(all, "\n"), v.linksSeen
	switch v.linksSeen = now; {
	case v.bad != "":
		now = all[0] + "\n" + noLink
	case v.links != "" && now != before:
		return // the event about a write that failed with the old connection may not have been received yet
	}
	if v.links != now {
		if err := w.d.links.Keep(w.UUID, now); err != nil {
			w.Log.Debug().Err(err).Msg("the connections of a guest to its replica are not stored: after a restart, it gets another replica")
			return
		}
		v.links = now
	}
}
