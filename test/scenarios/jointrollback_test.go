package scenarios

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// threeGuests run on three hosts, and start one after another. host-d and host-e have none of them.
const threeGuests = `with archive
guest g1 host-a
guest g2 host-b
guest g3 host-c
ftctl protect g1 --to host-d
ftctl protect g2 --to host-e --after g1
ftctl protect g3 --to host-a --after g2
ftctl config set protect.after_delay 2s
`

// A rollback of three guests loses the agent or the host of one of them, or the leader, at each stage. No guest runs beside others from
// another time, whatever tries to start it, and the command completes the rollback when it is repeated.
func TestAJointRollbackIsKilledAtEachStage(t *testing.T) {
	tier.Long(t)
	const rollback = "restore g1 g2 g3 --in-place --shutdown-wait 2s"
	for _, stage := range strings.Fields("fetching stopping saving completing committing writing starting") {
		for _, trial := range []struct{ fault, victim, leader string }{
			{"kill-agent", "host-b", "host-b"}, {"kill-agent", "host-b", "host-e"}, {"kill-agent", "host-e", "host-e"},
			{"off", "host-b", "host-b"}, {"off", "host-b", "host-e"}, {"cut", "host-b", "host-a"},
		} {
			t.Run(fmt.Sprintf("%s,%s,%s,leader=%s", stage, trial.fault, trial.victim, trial.leader), func(t *testing.T) {
				list, err := Parse(threeGuests + strings.Join([]string{
					"ftctl leader transfer " + trial.leader, "& " + rollback, "restoring g2 " + stage, trial.fault + " " + trial.victim,
					"wait 70", "virsh g1 start", "ftctl start g3", "mend " + trial.victim, "virsh g2 start", "wait 20", "join",
					"ftctl " + rollback + " --no-undo", `expect ^exit 0: .*g1 is running .*g2 is running .*g3 is running`,
				}, "\n"))
				must(t, err)
				simulate(t, list, SkipsPass)
			})
		}
	}
}
