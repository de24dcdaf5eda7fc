package prerelay

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
)

// Forty guests have their replicas on two hosts: each host is asked once a second.
func TestHostsAreAskedOnceForAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := map[ft.HostID]int{}
		var mu sync.Mutex
		h := Hung{Ask: func(_ context.Context, at ft.HostID) ([]string, error) {
			mu.Lock()
			asked[at]++
			mu.Unlock()
			if at == "host-c" {
				return nil, errors.New("no answer")
			}
			return []string{"g-3"}, nil
		}}
		for range 3 {
			var all sync.WaitGroup
			for n := range 20 {
				all.Go(func() {
					uuid := fmt.Sprintf("g-%d", n)
					if is, err := h.Hangs(t.Context(), "host-b", uuid); err != nil || is != (n == 3) {
						t.Errorf("%s on host-b: hangs %v, %v", uuid, is, err)
					}
					if _, err := h.Hangs(t.Context(), "host-c", uuid); err == nil {
						t.Errorf("%s on host-c: want an error: it is not known", uuid)
					}
				})
			}
			all.Wait()
			time.Sleep(time.Second)
		}
		if asked["host-b"] != 3 || asked["host-c"] != 3 {
			t.Errorf("asked %v in 3 s, want each host once a second", asked)
		}
	})
}
