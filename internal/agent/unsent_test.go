package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/relay"
	"ftagent/internal/sim/qemusim"
)

func withTPM(d *qemusim.Definition) { d.TPM = "2.0" }

func (c *cluster) storeKeyInTPM() {
	c.webOn("f", func(*qemusim.Domain) { c.nodes["f"].KVM().TPMs[uuidOf("web")] = "a new key" })
}

func TestAFailoverWaitsForAChangeThatADeadAgentHasNotSent(t *testing.T) {
	for want, change := range map[string]func(*cluster){
		"a disk that was attached":       func(c *cluster) { c.nodes["f"].Attach(uuidOf("web"), newVolume) },
		"last change of the guest's TPM": (*cluster).storeKeyInTPM,
	} {
		t.Run(want, func(t *testing.T) {
			withCreatedWeb(t, "abf", withTPM, func(t *testing.T, c *cluster) {
				c.awaitFlaw("")
				c.kill(c.nodes["f"])
				change(c)
				elapse(time.Second, "the host is lost a second after the change")
				c.nodes["f"].Crash()
				outlastPromoteAfter()
				_, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web"})
				wantFault(t, "without --force", err, ft.FaultRefused, want)
				if _, err := c.nodes["a"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true}); err != nil {
					t.Fatal(err)
				}
				c.wantStartedWithOneDisk()
			})
		})
	}
}

func TestAFailoverIsAutomaticOnceTheTPMStateIsSent(t *testing.T) {
	for name, err := range map[string]error{"at once": nil, "the relay misses the confirmation": relay.ErrDown} {
		t.Run(name, func(t *testing.T) {
			withCreatedWeb(t, "abf", withTPM, func(_ *testing.T, c *cluster) {
				c.awaitFlaw("")
				failConfirm := func(err error) {
					c.webOn("f", func(*qemusim.Domain) { c.nodes["f"].KVM().Relay().Fail = map[string]error{"Confirm": err} })
				}
				failConfirm(err)
				c.storeKeyInTPM()
				elapse(500*time.Millisecond, "the state is sent")
				if err != nil {
					failConfirm(nil)
					elapse(3*time.Second, "the state is sent again")
				}
				c.losesItsHost()
				c.wantStartedWithOneDisk()
			})
		})
	}
}
