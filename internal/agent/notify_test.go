package agent_test

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/notify"
)

// A pager is notified of each problem once when it begins and once when it is over, even if the leader changes.
func TestPeopleAreToldOnce(t *testing.T) {
	tier.Long(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		folder := t.TempDir()
		pager, out := filepath.Join(folder, "pager"), filepath.Join(folder, "out")
		if err := os.WriteFile(pager, []byte("#!/bin/sh\n[ -e "+folder+"/broken ] && { echo no line; exit 1; }\ncat >> "+out+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		told := func() (all []string) {
			b, err := os.ReadFile(out)
			if err != nil && !os.IsNotExist(err) {
				t.Fatal(err)
			}
			for _, line := range strings.Split(strings.TrimSpace(string(b)), "\n") {
				var m notify.Message
				if line == "" {
					continue
				}
				if err := json.Unmarshal([]byte(line), &m); err != nil {
					t.Fatal(err)
				}
				for _, is := range m.Began {
					all = append(all, "began "+is.Key)
				}
				for _, key := range m.Over {
					all = append(all, "over "+key)
				}
			}
			return all
		}
		want := func(what string, want ...string) {
			t.Helper()
			c.within(2*time.Minute, what, func() error {
				if got := told(); !slices.Equal(got, want) {
					return fmt.Errorf("told %q, want %q", got, want)
				}
				return nil
			})
			c.throughout(time.Minute, func() {
				if got := told(); !slices.Equal(got, want) {
					t.Errorf("%s: later it was told %q, want %q", what, got, want)
				}
			})
		}
		c.policy += fmt.Sprintf("[[notify]]\nname = \"pager\"\nprogram = %q\nkinds = [\"host\"]\nseverity = \"critical\"\n", pager)
		c.up()
		d := c.nodes["d"] // it does not vote
		if err := os.WriteFile(filepath.Join(folder, "broken"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		c.kill(d)
		elapse(2*time.Minute, "the notification is retried")
		if err := os.Remove(filepath.Join(folder, "broken")); err != nil {
			t.Fatal(err)
		}
		c.within(6*time.Minute, "the pager is told", func() error {
			if len(told()) == 0 {
				return fmt.Errorf("nothing yet")
			}
			return nil
		})
		want("a host is lost", "began host/host-d/dead")
		was := c.leader("b")
		c.stop(was)
		c.within(time.Minute, "another one leads", func() error {
			s, err := c.nodes["b"].client.Status(t.Context())
			if err == nil && *s.Leader == was.name {
				err = fmt.Errorf("%s leads still", was.name)
			}
			return err
		})
		c.start(was.letter)
		want("another one leads", "began host/host-d/dead")
		c.isolate(d, false)
		c.start("d")
		want("it is back", "began host/host-d/dead", "over host/host-d/dead")
		all, err := c.nodes["b"].client.TestNotify(t.Context(), wire.NotifyTest{Name: "pager", By: "ann"})
		if err != nil || len(all) != 1 || all[0].Error != "" {
			t.Errorf("a test: %+v, %v", all, err)
		}
		if _, err := c.nodes["b"].client.TestNotify(t.Context(), wire.NotifyTest{Name: "nobody"}); err == nil {
			t.Error("a test for nobody")
		}
	})
}

// A message to a webhook whose certificate is not trusted is tried again.
func TestUntrustedWebhookIsTriedAgain(t *testing.T) {
	s := httptest.NewUnstartedServer(nil) // outside of the bubble, because its time would stand still
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy += fmt.Sprintf("[[notify]]\nname = \"chat\"\nurl = %q\n", s.URL+"/hunter2")
		c.up()
		const refused = `"error":"127.0.0.1:`
		c.within(5*time.Minute, "three attempts", func() error {
			if n := strings.Count(c.log.String(), "x509: certificate signed by unknown authority"); n < 3 {
				return fmt.Errorf("%d attempts", n)
			}
			return nil
		})
		if text := c.log.String(); strings.Contains(text, "hunter2") || !strings.Contains(text, refused) {
			t.Error("the log has the path of the webhook, or not its host")
		}
		all, err := c.nodes["b"].client.TestNotify(t.Context(), wire.NotifyTest{Name: "chat", By: "ann"})
		if err != nil || len(all) != 1 || !strings.Contains(all[0].Error, "x509: certificate signed by unknown authority") {
			t.Errorf("a test: %+v, %v", all, err)
		}
	})
}
