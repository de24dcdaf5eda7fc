package agent_test

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// startSized starts an ordinary guest with the given memory.
func (c *cluster) startSized(letter, name string, mib int64) {
	c.nodes[letter].Start(ft.Guest{UUID: uuidOf(name), Name: name, Demand: ft.Resources{CPU: 1, MemoryMiB: mib, DiskGiB: 1}})
}

// withStoppedBatch runs f on three hosts with 1 GiB each. The guest batch has 640 MiB, and is shut off on host-c.
func withStoppedBatch(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		c.memory = "1024MiB"
		c.removeExampleGuests("abce")
		c.startSized("c", "batch", 640)
		c.start("abce")
		c.settled("a", 4)
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.onA("config set policy.reserve one-failure protect.kind mirror failover.mode auto --yes", 0, "")
		c.awaitReported("batch")
		c.onA("protect batch --to host-e --yes", 0, "")
		c.onA("stop batch --yes", 0, "")
		f(t, c)
	})
}

func TestAStartBeyondTheMemoryLimitIsRefused(t *testing.T) {
	withStoppedBatch(t, func(_ *testing.T, c *cluster) {
		const refusal, warning = "host-c is 516 MiB of memory short to run it", "host-c will be 516 MiB beyond its memory limit"
		c.startSized("c", "filler", 900)
		c.awaitReported("filler")
		c.onA("start batch --dry-run", exit.Refused, refusal)
		c.onA("start batch", exit.Refused, "--overcommit")
		c.request("POST /guests/batch/start", "", http.StatusConflict, `"cause":"no-memory"`)
		c.onA("start batch --overcommit --dry-run", 0, warning)
		c.request("POST /guests/batch/start?wait_s=60", `{"overcommit": true}`, http.StatusOK, warning)
		c.onA("start batch", 0, "already")

		c.onA("stop --all --yes", 0, "")
		c.onA("start batch", exit.Refused, refusal)
		c.onA("start --all", 0, warning)
		c.awaitLine(time.Minute, "batch", "is protected", lineIsProtected)

		c.onA("pause", 0, "")
		c.nodes["c"].Kill(uuidOf("batch"))
		c.awaitLine(time.Minute, "batch", "is down", func(g *overview.GuestStatus) bool { return g.State == overview.ServiceDown })
		c.onA("start batch", 0, "batch runs on host-c")
	})
}

func TestAStartNamesTheGuestsThatItDegrades(t *testing.T) {
	withStoppedBatch(t, func(t *testing.T, c *cluster) {
		const warning = "shop will be degraded"
		c.startSized("e", "filler", 384) // The replica's host has exactly the memory to take over.
		c.awaitReported("filler")
		if said := c.onA("start batch --dry-run", 0, ""); strings.Contains(said, "ftctl:") {
			t.Errorf("a start that fits causes a warning:\n%s", said)
		}
		c.startSized("a", "shop", 640)
		c.awaitReported("shop")
		c.onA("protect shop --to host-c --yes", 0, "")
		c.onA("start batch --dry-run", 0, warning)
		c.request("POST /guests/batch/start?dry_run=true", "", http.StatusOK, warning)
		c.onA("start batch shop --dry-run", 0, warning)
		c.onA("start batch", 0, warning)
		c.awaitSaid(time.Minute, "events", "host-c would have too little capacity for shop")
	})
}

func TestConcurrentStartsDoNotShareTheFreeMemory(t *testing.T) {
	withStoppedBatch(t, func(t *testing.T, c *cluster) {
		c.startSized("c", "shop", 640)
		c.awaitReported("shop")
		c.onA("protect shop --to host-a --yes", 0, "")
		c.onA("stop shop --yes", 0, "")
		c.onA("start shop --dry-run", 0, "")
		c.onA("start batch shop --dry-run", exit.Failed, "cannot start shop: host-c is 256 MiB of memory short")
		c.onA("start batch shop --overcommit --dry-run", 0, "host-c will be 256 MiB beyond its memory limit")
		var refused atomic.Int32
		var starts sync.WaitGroup
		for _, name := range []string{"batch", "shop"} {
			starts.Go(func() {
				_, err := c.nodes["a"].client.Power(t.Context(), wire.PowerRequest{Pair: name, Do: wire.PowerStart})
				if ft.CauseOf(err) == ft.CauseNoMemory {
					refused.Add(1)
				} else if err != nil {
					t.Error(err)
				}
			})
		}
		starts.Wait()
		if got := refused.Load(); got != 1 {
			t.Errorf("%d starts were refused, want 1", got)
		}
	})
}
