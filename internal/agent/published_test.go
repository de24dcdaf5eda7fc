package agent_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
)

// These tests use the published API through the socket of host-b, which is no voter.

// request sends a request such as "GET /guests" below /v1/cluster. It requires a status, and a text in the response, which it
// also decodes as a task.
func (c *cluster) request(request, body string, status int, contains string) (task published.Task) {
	c.t.Helper()
	n := c.nodes["b"]
	from := c.listen(n.ip + ":0")
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return from.Dial(ctx, socketOf(n)) },
	}
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://localhost/v1/cluster"+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	response, err := transport.RoundTrip(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != status || !strings.Contains(string(text), contains) {
		c.t.Fatalf("%s %s: got %d %s%v, want %d with %s", request, body, response.StatusCode, text, err, status, contains)
	}
	_ = json.Unmarshal(text, &task) // Other responses leave the task empty.
	return task
}

// changes makes a change three times: as a dry run, which must not make it; for real; and once more, which must change nothing.
func (c *cluster) changes(request, body string) {
	c.t.Helper()
	c.request(request+"?dry_run=true", body, http.StatusOK, `"state":"done","changed":true,"dry_run":true`)
	c.request(request+"?wait_s=300", body, http.StatusOK, `"state":"done","changed":true`)
	c.request(request, body, http.StatusOK, `"state":"done","changed":false`)
}

func withPublishedAPI(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withOrdinary(t, func(t *testing.T, c *cluster) {
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		f(t, c)
	})
}

func TestPublishedChangesAreIdempotent(t *testing.T) {
	withPublishedAPI(t, func(t *testing.T, c *cluster) {
		const protection = "PUT /guests/web/protection"
		c.request("PUT /guests/wbe/protection", "", http.StatusNotFound, `"cause":"not-found"`)
		c.request("POST /guests/web/stop", "", http.StatusConflict, "web is not protected")
		c.request(protection, `{"allowed_hosts": ["host-f"]}`, http.StatusBadRequest, `"error"`)
		c.request(protection+"?dry_run=true", "", http.StatusOK, "web: it gets the kind mirror, from the setting protect.kind")
		c.changes(protection, "")
		c.request("GET /guests/"+uuidOf("web"), "", http.StatusOK, `"protection":"protected"`)
		c.request(protection, `{"kind": "colo"}`, http.StatusBadRequest, "another kind of protection")
		c.changes(protection, `{"replicas": 2, "priority": 5, "preferred_host": "host-b"}`)
		c.request("GET /guests/web", "", http.StatusOK, `"in_sync":true}],"replicas_wanted":2,"priority":5,"start_after":[],"allowed_hosts":[],"preferred_host":"host-b"`)
		c.changes(protection, `{"replicas": 1}`)

		c.changes("POST /guests/web/switchover", `{"to": "host-e"}`) // This host is in the guest's own rack.
		c.changes("POST /guests/web/stop", "")
		c.request("GET /guests/web", "", http.StatusOK, `"in_sync":true}],"replicas_wanted":1`)
		c.changes(protection, `{"priority": 0}`)
		c.changes("POST /guests/web/start", "")
		c.request("GET /guests/web", "", http.StatusOK, `"state":"running"`)
		c.onA("audit", 0, "done       the request to start web was completed")
		c.webIsWhole()
		c.changes("POST /guests/web/switchover", `{"to": "host-d"}`)

		c.request("POST /guests/web/failover", `{"from": "host-d"}`, http.StatusConflict, `"code":"refused"`)
		c.changes("PATCH /settings", `{"set": {"failover.mode": "confirm"}}`)
		c.losePower("d")
		c.awaitLine(time.Minute, "web", "can be failed over", func(g *overview.GuestStatus) bool { return g.Recovery == overview.RecoveryConfirm })
		c.request("POST /guests/web/failover", `{"from": "host-f"}`, http.StatusConflict, "web is on host-d")
		c.changes("POST /guests/web/failover", `{"from": "host-d"}`)
		c.request("GET /guests/web", "", http.StatusOK, `"state":"running"`)
		c.changes("DELETE /guests/web/protection", "")
		c.request("GET /events", "", http.StatusOK, "the protection of web is ended")

		c.changes("PUT /rules/sh*", `{"delay_s": 600}`)
		c.awaitLine(time.Minute, "shop", "matches the rule", func(g *overview.GuestStatus) bool { return g.Rule != nil })
		c.changes("DELETE /guests/shop/protection", "")
		c.onA("rule list", 0, "exempt")
		c.changes("DELETE /rules/sh*", "")
	})
}

func TestAMalformedQueryIsNotRepairedOnItsWayToTheLeader(t *testing.T) {
	withPublishedAPI(t, func(t *testing.T, c *cluster) {
		for _, query := range []string{"dry_run=true;wait_s=1", "dry_run=true&reason=100%", "dry_run=true%"} {
			c.request("PUT /rules/zz*?"+query, "{}", http.StatusBadRequest, "the query is malformed")
		}
		c.request("GET /rules", "", http.StatusOK, `"rules":[]`)
	})
}

func TestPublishedTasksOfOneGuest(t *testing.T) {
	withPublishedAPI(t, func(t *testing.T, c *cluster) {
		first := c.request("PUT /guests/web/protection", "", http.StatusAccepted, `"state":"running"`)
		c.request("PUT /guests/web/protection", "", http.StatusAccepted, first.ID)
		c.request("DELETE /guests/web/protection?wait_s=300", "", http.StatusOK, `"changed":true`)
		c.request("GET /tasks/"+first.ID, "", http.StatusOK, `"cause":"replaced"`)
		c.throughout(20*time.Second, func() { c.request("GET /guests/web", "", http.StatusOK, `"protection":"none"`) })

		c.request("PUT /guests/web/protection?wait_s=300", "", http.StatusOK, `"state":"done"`)
		c.request("DELETE /guests/web/protection", "", http.StatusAccepted, "")
		c.request("PUT /guests/web/protection?wait_s=300", "", http.StatusOK, `"state":"done"`)
		c.webIsWhole()
		move := c.request("POST /guests/web/switchover", `{"to": "host-e"}`, http.StatusAccepted, "")
		c.request("POST /guests/web/switchover", `{"to": "host-d"}`, http.StatusConflict, `"cause":"in-progress"`)
		c.request("DELETE /guests/web/protection", "", http.StatusConflict, move.ID)
		c.onA("switch web --to host-d --yes", exit.Refused, move.ID)
		c.request("GET /tasks/"+move.ID+"?wait_s=300", "", http.StatusOK, `"state":"done"`)
		c.request("GET /tasks/t-0", "", http.StatusNotFound, `"cause":"not-found"`)
	})
}

// The client sends each request once, and disconnects. The leader is killed some time later.
func TestTheNextLeaderCompletesAPublishedTask(t *testing.T) {
	for _, delay := range []time.Duration{0, 30 * time.Millisecond, 400 * time.Millisecond, 2 * time.Second, 5 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			withPublishedAPI(t, func(t *testing.T, c *cluster) {
				interrupted := func(request, body string) {
					t.Helper()
					leader := c.leader("b")
					task := c.request(request, body, http.StatusAccepted, "")
					elapse(delay, "the task gets this far")
					c.kill(leader)
					elapse(10*time.Second, "the leader stays offline")
					c.isolate(leader, false)
					c.run(leader)
					c.settled("b", 6)
					c.request("GET /tasks/"+task.ID+"?wait_s=600", "", http.StatusOK, `"state":"done"`)
				}
				interrupted("PUT /guests/web/protection", `{"allowed_hosts": ["host-b", "host-d", "host-f"]}`)
				c.webIsWhole()
				// The guest has to move to the host without a replica, which takes a copy and a switchover.
				pair, err := c.pairStatus("b")
				if err != nil {
					t.Fatal(err)
				}
				to := map[ft.HostID]ft.HostID{"host-b": "host-d", "host-d": "host-b"}[pair.FirstSecondary().Host]
				interrupted("POST /guests/web/switchover", `{"to": "`+string(to)+`"}`)
				c.webIsWhole()
				if at := c.sim.Serving(uuidOf("web")); !slices.Equal(at, []ft.HostID{to}) {
					t.Errorf("web serves on %v, want %s", at, to)
				}
				interrupted("POST /guests/web/resize", `{"disk": "vda", "size_mib": 2048}`)
				c.request("POST /guests/web/resize", `{"disk": "vda", "size_mib": 2048}`, http.StatusOK, `"changed":false`)
				interrupted("POST /guests/web/verify", "")
				interrupted("POST /hosts/"+string(to)+"/drain", `{"primaries": true}`)
				c.request("POST /hosts/"+string(to)+"/drain", `{"primaries": true}`, http.StatusOK, `"changed":false`)
				c.changes("POST /hosts/"+string(to)+"/reopen", "")
				interrupted("POST /guests/web/failback", "")
				c.webIsWhole()
				interrupted("DELETE /guests/web/protection", "")
				c.request("GET /guests/web", "", http.StatusOK, `"state":"running","host":"`+string(to)+`","protection":"none"`)
			})
		})
	}
}

func TestReplicasThatHaveNoHostAreRefused(t *testing.T) {
	withPublishedAPI(t, func(t *testing.T, c *cluster) {
		const protection = "PUT /guests/web/protection"
		const tooMany = `{"replicas": 2, "allowed_hosts": ["host-b", "host-f"]}`
		refuses := func() {
			for _, query := range []string{"?dry_run=true", "?wait_s=300"} {
				c.request(protection+query, tooMany, http.StatusConflict, "web can have only 1 replica, because no other open host")
			}
		}
		refuses()
		c.request("GET /guests/web", "", http.StatusOK, `"protection":"none"`)
		c.changes(protection, `{"allowed_hosts": ["host-b", "host-f"]}`)
		refuses()
		c.request("GET /guests/web", "", http.StatusOK, `"replicas_wanted":1`)
		c.changes(protection, `{"replicas": 2, "allowed_hosts": []}`)
	})
}

func TestPublishedMaintenanceIsIdempotent(t *testing.T) {
	withPublishedAPI(t, func(t *testing.T, c *cluster) {
		c.request("POST /guests/web/failback", "", http.StatusConflict, "web is not protected")
		c.request("POST /guests/web/verify", "", http.StatusConflict, "web is not protected")
		c.onA(protectWeb, 0, "")
		c.changes("POST /guests/web/resize", `{"disk": "vda", "size_mib": 2048}`)
		c.request("POST /guests/web/resize", `{"disk": "vda", "size_mib": 1024}`, http.StatusConflict, `"code":"refused"`)
		verification := c.request("POST /guests/web/verify", "", http.StatusAccepted, "")
		c.request("POST /guests/web/verify?wait_s=300", "", http.StatusOK, verification.ID)

		c.request("POST /hosts/nowhere/drain", "", http.StatusNotFound, `"cause":"not-found"`)
		c.request("POST /hosts/nowhere/reopen", "", http.StatusNotFound, `"cause":"not-found"`)
		c.changes("POST /hosts/rack=fd1/drain", "")
		c.request("POST /hosts/host-b/reopen", "", http.StatusConflict, "another target")
		c.changes("POST /hosts/rack=fd1/reopen", "")
		c.changes("POST /hosts/host-f/drain", `{"primaries": true}`)
		c.request("POST /guests/web/failback", "", http.StatusConflict, "web cannot return to host-f")
		c.changes("POST /hosts/host-f/reopen", "")
		c.onA("audit", 0, "reopen host-f")
		elapse(30*time.Second, "host-f checks the images that web has left there")
		c.changes("POST /guests/web/failback", "")
		c.webIsOn("f", "")

		c.changes("POST /guests/web/stop", "")
		c.changes("DELETE /guests/web/protection", "")
		for range 2 { // A guest that is shut off cannot leave without a replica.
			c.request("POST /hosts/host-f/drain?wait_s=300", `{"primaries": true}`, http.StatusInternalServerError, "host-f is not empty")
		}
	})
}

func TestPublishedDiscardNeedsForceForACopyThatIsNotSafe(t *testing.T) {
	for name, body := range map[string]string{"safe": `{"host": "host-f"}`, "snapshots": `{"host": "host-f", "force": true}`} {
		t.Run(name, func(t *testing.T) {
			withWebOn(t, "abcf", autoFailover, func(_ *testing.T, c *cluster) {
				const discard = "POST /guests/web/discard"
				c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
				c.request("GET /stale-copies", "", http.StatusOK, `"stale_copies":[]`)
				c.request(discard, `{"host": "nowhere"}`, http.StatusNotFound, `"cause":"not-found"`)
				c.leavesCleanCopyOnF()
				c.settled("a", 4)
				c.request("GET /stale-copies", "", http.StatusOK, `"host":"host-f","safe":true,"unique":false`)
				if name == "snapshots" {
					c.onWeb("f", func(d *qemusim.Domain) { d.Snapshots = []string{"late"} })
					c.awaitSaid(time.Minute, "discard --all --dry-run", "it has snapshots")
					c.request(discard, `{"host": "host-f"}`, http.StatusConflict, "not known to be safe")
					c.request("POST /guests/web/failback", "", http.StatusConflict, `set \"overwrite\" to true`)
					c.request("POST /guests/web/failback?dry_run=true", `{"overwrite": true}`, http.StatusOK, "the failback overwrites")
				}
				c.changes(discard, body)
				c.wantNoStaleCopy()
				c.losePower("f")
				elapse(time.Minute, "host-f is declared dead")
				c.request(discard, body, http.StatusConflict, "its stale copies are not known")
			})
		})
	}
}

func TestPublishedReopenCancelsARunningDrain(t *testing.T) {
	withPublishedAPI(t, func(t *testing.T, c *cluster) {
		c.onA(protectWeb, 0, "")
		c.sim.SlowCopies(time.Hour)
		drain := c.request("POST /hosts/host-b/drain", "", http.StatusAccepted, "")
		c.request("POST /hosts/host-b/drain", "", http.StatusAccepted, drain.ID)
		c.awaitCopy("web")
		c.request("POST /hosts/host-b/reopen", `{"abort_running": true}`, http.StatusOK, `"changed":true`)
		c.request("GET /tasks/"+drain.ID, "", http.StatusOK, `"cause":"cancelled"`)
		c.throughout(20*time.Second, func() { c.request("GET /hosts/host-b", "", http.StatusOK, `"draining":false`) })
	})
}

// A client repeats a request after the status 500 or 503, which would undo a cancellation.
func TestPublishedCancelledRequestIsAConflict(t *testing.T) {
	for name, cancel := range map[string]func(c *cluster, id string){
		"a bare command": func(c *cluster, _ string) { c.onA("cancel --abort-running --yes", 0, "") },
		"a command":      func(c *cluster, id string) { c.onA("cancel "+id+" --abort-running --yes", 0, "") },
		"a request":      func(c *cluster, id string) { c.changes("POST /tasks/"+id+"/cancel", `{"abort_running": true}`) },
	} {
		for _, replicas := range []int{1, 2} {
			t.Run(fmt.Sprint(name, " for replica ", replicas), func(t *testing.T) {
				withUnprotectedWebOn(t, "abdf", "", func(t *testing.T, c *cluster) {
					c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
					if replicas > 1 {
						c.onA(protectWeb, 0, "")
					}
					c.sim.SlowCopies(time.Hour)
					body := fmt.Sprintf(`{"replicas": %d}`, replicas)
					task := c.request("PUT /guests/web/protection", body, http.StatusAccepted, "")
					var waiting sync.WaitGroup
					defer waiting.Wait()
					waiting.Go(func() {
						c.request("PUT /guests/web/protection?wait_s=300", body, http.StatusConflict, `"cause":"cancelled"`)
					})
					c.awaitCopy("web")
					cancel(c, task.ID)
					got := c.request("GET /tasks/"+task.ID+"?wait_s=60", "", http.StatusOK, `"state":"failed"`)
					if got.Error.Code != "refused" || got.Error.Cause != "cancelled" {
						t.Errorf("got %+v, want the code refused and the cause cancelled", got.Error)
					}
					c.sim.SlowCopies(0)
					elapse(2*time.Minute, "another copy would complete")
					if p, _ := c.pairStatus("a"); len(p.Secondaries) >= replicas {
						t.Errorf("web has the replicas %+v after the cancellation", p.Secondaries)
					}
					c.request("POST /tasks/t-0/cancel", "", http.StatusNotFound, `"cause":"not-found"`)
				})
			})
		}
	}
}
