//go:build lab

package mirror

import (
	"syscall"
	"testing"

	"ftagent/internal/protect/mirror/datapath"
)

// The replica of a disk that is mostly empty takes little more room than the disk, and has what is in the disk's backing file.
func TestAReplicaStaysSparse(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"b", "b.qcow2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := loaded(t)
			p.writes(1000)
			p.unload()
			p.here.kill()
			overlay := p.here.image + ".qcow2"
			p.run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", p.here.image, overlay)
			p.boot(overlay)
			p.writer.span.Store(32)
			p.load()
			p.protect(p.create(name, diskBytes), 0)
			p.inSync()
			p.takesAtMost(2048)

			p.deviceDoes("write -z -u 0 16M")
			p.must(p.q.Stop(p.Context()))
			p.equal(overlay, p.away.image)
			p.takesAtMost(256)
			if s := p.state().State; s != datapath.Relayed {
				t.Errorf("the disk is %v", s)
			}
		})
	}
}

func (p *pair) takesAtMost(kib int64) {
	p.Helper()
	var is syscall.Stat_t
	p.must(syscall.Stat(p.away.image, &is))
	if got := is.Blocks / 2; got > kib {
		p.Errorf("the replica takes %d KiB, want at most %d", got, kib)
	}
}

// deviceDoes has a virtio-blk disk carry out a command of qemu-io.
func (p *pair) deviceDoes(command string) {
	p.Helper()
	p.pathDoes("/machine/peripheral/"+disk.Device+"/virtio-backend", command)
}

func (p *pair) pathDoes(device, command string) {
	p.Helper()
	wrong, err := p.q.HumanMonitorCommand(p.Context(), "qemu-io -d "+device+` "`+command+`"`) // it prints the result elsewhere
	if err != nil || wrong != "" {
		p.Fatalf("%s: %v %s", command, err, wrong)
	}
}
