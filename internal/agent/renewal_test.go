package agent_test

import (
	"testing"
	"testing/fstest"
	"time"

	"ftagent/internal/sim/qemusim"
)

func TestAnOverloadedHostPutsOffARenewal(t *testing.T) {
	withWebOn(t, "abf", "", func(t *testing.T, c *cluster) {
		files := c.nodes["f"].files
		files["proc/stat"] = &fstest.MapFile{Data: []byte("cpu  1\ncpu0 1\ncpu1 1\n")}
		files["proc/loadavg"] = &fstest.MapFile{Data: []byte("30.00 30.00 30.00 31/400 1234\n")}
		c.answers("switch web --yes", 0, "is running on host-b")
		c.webOn("f", func(d *qemusim.Domain) { d.Memory.Frees = 30 * time.Second })
		elapse(3*time.Minute, "a renewal would become due")
		c.wantProcessOnF("postmigrate")

		c.webOn("f", func(d *qemusim.Domain) { d.Memory.Frees = 0 })
		delete(files, "proc/loadavg")
		elapse(time.Minute, "the renewal becomes due")
		c.wantProcessOnF("inmigrate")
		c.wantProtectedBy(1)
	})
}
