package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A secondary that survives takes over, and keeps the guest's memory. Without one, the guest boots from the primary's disks.
func TestACOLOGuestComesBackAfterACrash(t *testing.T) {
	for name, tt := range map[string]struct {
		killed []string
		serves string
	}{
		"the primary":    {[]string{"f"}, "b"},
		"both processes": {[]string{"b", "f"}, "f"},
	} {
		t.Run(name, func(t *testing.T) {
			withWeb(t, "auto", func(_ *testing.T, c *cluster) {
				c.bound()
				for _, letter := range tt.killed {
					if err := c.nodes[letter].Stop(uuidOf("web"), ft.StopCrashed); err != nil {
						t.Fatal(err)
					}
				}
				c.within(time.Minute, "web serves again", func() error { return c.serves(tt.serves) })
				c.again("a", tt.serves)
			})
		})
	}
}
