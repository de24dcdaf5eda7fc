//go:build lab

package mirror

import (
	"os"
	"os/exec"
	"strconv"
	"testing"

	"ftagent/internal/ft"
)

// The network between a guest and its replica is cut, and nothing else. Their connection stays established, and the guest's writes wait.
// The relay notices that, and the guest can go on without the replica.
func TestACutBetweenAGuestAndItsReplica(t *testing.T) {
	t.Parallel()
	const inside = "FTAGENT_TEST_IN_OWN_NETWORK"
	if os.Getenv(inside) == "" { // a network namespace of its own, so that it cuts nothing else
		again := exec.CommandContext(t.Context(), "unshare", "--net", os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
		again.Env = append(os.Environ(), inside+"=1")
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	(&pair{TB: t}).run("ip", "link", "set", "lo", "up")
	p := loaded(t)
	p.protect(p.create("b", diskBytes), 0)
	for _, end := range []string{"--sport", "--dport"} {
		p.run("iptables", "-A", "INPUT", "-p", "tcp", end, strconv.Itoa(p.away.Port), "-j", "DROP")
	}
	p.until("the replica is silent", func() bool { return p.seen().HeartbeatAge > ft.DefaultTolerance.HeartbeatTimeout() })
	p.comesBack()
}
