package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// guestsAnswer is `ftctl guests -o json`.
type guestsAnswer struct {
	Version int                    `json:"version"`
	Count   overview.GuestCount    `json:"guest_count"`       // the number of all guests by state and protection
	Guests  []overview.GuestStatus `json:"guests"`            // the requested guests, the worst first
	Deleted []ft.DeletedGuest      `json:"deleted,omitempty"` // the deleted guests whose replicas are still kept
}

const guestsLong = `Lists every guest of the cluster, with the most serious problems first, and shows which guests would
stay down if their host failed now. With HOST or LEVEL=NAME, it lists only the guests on that host or
in that fault domain. For the details of one guest, run "ftctl status GUEST".

STATE is one of:
  running    The guest is running.
  paused     A user has paused the guest, or it is sleeping.
  off        The guest was deliberately shut off or saved.
  down       The guest should be running, but is not.
  unknown    The guest is not seen, although its host is not lost.

PROTECTION is one of:
  none          No protection was requested.
  syncing       The replica is being created.
  protected     The guest survives the loss of its host and, unless WHY says otherwise, of its fault
                domain.
  standby-only  The guest is a replicated pair without a promotion program. Only its application, or
                you, can promote its secondary.
  with-standby  Either protected or standby-only, in a dump that does not say which.
  degraded      The guest should be protected, but may not survive such a loss.
  suspended     The guest has no replica for a limited time, for example during a backup.
  inactive      The guest is paused or shut off, so it is not failed over.`

func (a *app) guestsCommand() *cobra.Command {
	var only []string
	c := &cobra.Command{
		Use:         "guests [HOST|LEVEL=NAME]",
		Short:       "List all guests, the worst first",
		Long:        guestsLong,
		Example:     "  ftctl guests\n  ftctl guests --only at-risk\n  ftctl guests rack=fd2 --only down,degraded",
		Args:        maybeArg,
		Annotations: map[string]string{supportsDump: "yes"},

		ValidArgsFunction: a.completeArgs(drainTargets),
	}
	c.Flags().StringSliceVar(&only, "only", nil, "only guests whose state or protection is this `WORD`, or at-risk")
	c.Flags().BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if a listed guest has a problem")
	completeFlag(c, "only", summary.Filters())
	return a.setAction(c, func(ctx context.Context, args []string) error {
		for _, word := range only {
			if !slices.Contains(summary.Filters(), word) {
				return usage(c, "--only %q: want %s", word, strings.Join(summary.Filters(), ", "))
			}
		}
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		chosen, unlisted, err := chooseGuests(s, args, only)
		if err != nil {
			return err
		}
		hasProblem := unlisted > 0 || slices.ContainsFunc(chosen, func(g overview.GuestStatus) bool { return summary.Troubled(&g, s.GuestCount.Warn) })
		return a.printAnswer(guestsAnswer{s.Version, *s.GuestCount, chosen, s.Deleted}, hasProblem, func(p *ui.Page) { p.Guests(&s, chosen) })
	})
}

// chooseGuests returns the guests that match one of the filters, and are on the host or in the fault domain that place names.
// place has at most one element. An empty list does not restrict the selection. unlisted counts further matching guests, on
// hosts whose list of guests the leader has not received.
func chooseGuests(s overview.Status, place, filters []string) (chosen []overview.GuestStatus, unlisted int, err error) {
	isSelected := map[ft.HostID]bool{}
	if len(place) > 0 {
		in, err := hostsIn(s, place[0])
		if err != nil && len(summary.Find(&s, place[0])) > 0 {
			return nil, 0, exit.New(exit.Usage, fmt.Sprintf("guests: %q is a guest, not a host", place[0]), text.Command("ftctl status", place[0]))
		} else if err != nil {
			return nil, 0, exit.New(exit.Usage, "guests: "+err.Error(), "")
		}
		for _, h := range in {
			isSelected[h.Name] = true
		}
	}
	isUnwanted := func(g overview.GuestStatus) bool {
		wanted := len(filters) == 0 || slices.ContainsFunc(filters, func(word string) bool { return summary.Matches(&g, word) })
		return !wanted || len(place) > 0 && !isSelected[g.Host]
	}
	for _, u := range s.GuestCount.Unheard {
		if !isUnwanted(overview.GuestStatus{Host: u.Host, State: u.State}) {
			unlisted += u.Guests
		}
	}
	return slices.DeleteFunc(append([]overview.GuestStatus{}, s.Guests...), isUnwanted), unlisted, nil
}

// guestAnswer is `ftctl status GUEST -o json`.
type guestAnswer struct {
	Version int                  `json:"version"`
	Guest   overview.GuestStatus `json:"guest"`          // the guest
	Pair    *overview.PairStatus `json:"pair,omitempty"` // the guest's pair. Left out if it has none.
	Alarms  []ft.Alarm           `json:"alarms"`         // the alarms about the guest's pair
	// The virsh commands that work differently for this guest.
	Differs []summary.Difference `json:"differs,omitempty"`
	// The guest's processors, memory, disks and addresses. Left out if its host has not reported them.
	Hardware *wire.GuestHardware `json:"hardware,omitempty"`
}

// guestStatus implements "ftctl status GUEST".
func (a *app) guestStatus(ctx context.Context, s *overview.Status, name string) error {
	if isPlace(s, name) {
		return notAGuest(name, summary.Command("ftctl guests", name, "")+" lists the guests there, and ftctl hosts shows the hosts")
	}
	g, err := guestNamed(s, name)
	if err != nil {
		return err
	}
	v := guestAnswer{s.Version, *g, summary.PairOf(s, g), summary.AlarmsOf(s, g), summary.Differences(g), nil}
	if h := s.HostsByName()[g.Host]; h != nil && h.State == ft.StateAlive {
		v.Hardware = a.hardwareOf(ctx, g)
	}
	unsafe := summary.DisplayStateOf(g) != summary.Protected || len(v.Alarms) > 0
	return a.printAnswer(v, unsafe, func(p *ui.Page) { p.Guest(s, g, v.Alarms, v.Hardware) })
}

// hardwareTimeout limits the wait for a guest's host. An unresponsive host may be the very problem that the user is
// investigating.
const hardwareTimeout = 3 * time.Second

// hardwareOf asks a guest's host for the guest's processors, memory, disks and addresses. It returns nil if the host does not
// answer.
func (a *app) hardwareOf(ctx context.Context, g *overview.GuestStatus) *wire.GuestHardware {
	cl := a.optionalCluster()
	if cl == nil || g.UUID == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hardwareTimeout)
	defer cancel()
	hardware, err := cl.GuestHardware(ctx, g.Host, g.UUID)
	if err != nil {
		return nil
	}
	return &hardware
}

// guestNamed returns the guest with the given name. It returns a usage error if there is no such guest, or more than one.
func guestNamed(s *overview.Status, name string) (*overview.GuestStatus, error) {
	switch found := summary.Find(s, name); len(found) {
	case 0:
		if g := deletedNamed(s, name); g != nil {
			return nil, exit.New(exit.Usage, fmt.Sprintf("%s was deleted on %s", g.Name, g.Host), "ftctl guests shows how long its replica is kept")
		}
		what, hint := operation.NoGuest(*s, name)
		return nil, exit.New(exit.Usage, what, hint)
	case 1:
		return found[0], nil
	default:
		return nil, exit.New(exit.Usage, fmt.Sprintf("%d guests are named %q", len(found), name),
			"specify the host as well: "+text.Command("ftctl status", string(found[0].Host)+"/"+found[0].Name))
	}
}
