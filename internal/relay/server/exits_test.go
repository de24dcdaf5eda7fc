package server_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/relay"
)

func TestTheRelayRemembersWhenAProcessExited(t *testing.T) {
	for _, tt := range []struct {
		name               string
		seesExit, rebooted bool
	}{
		{name: "after its restart", seesExit: true},
		{name: "after a reboot", seesExit: true, rebooted: true},
		{name: "after a power failure", rebooted: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			stored := func() string {
				file, _ := r.relay.State.Read("relay-exits.json")
				return string(file)
			}
			qemu := exec.CommandContext(t.Context(), "sleep", "600")
			r.must(qemu.Start())
			r.attach(relay.Attachment{UUID: uuid, Pair: "web", Process: qemu.Process.Pid})
			r.until("the guest is stored", func() bool { return strings.Contains(stored(), "web") })
			if !tt.seesExit {
				r.relay.Kill()
			}
			aliveAt := time.Now()
			r.must(qemu.Process.Kill())
			_ = qemu.Wait() // it was killed
			var seen time.Time
			if tt.seesExit {
				seen = r.state().ExitedBy
				r.until("the exit is stored", func() bool { return strings.Contains(stored(), seen.Format(time.RFC3339Nano)) })
				r.relay.Kill()
			}
			if tt.rebooted {
				r.must(os.Remove(filepath.Join(r.relay.Dir, uuid+".json")))
			}
			r.relay.Start()

			got := r.state()
			if !got.Ended || got.BeforeBoot != tt.rebooted {
				t.Errorf("got %+v, want an ended guest with BeforeBoot %t", got, tt.rebooted)
			}
			if got.ExitedBy.Before(aliveAt) || got.ExitedBy.After(time.Now()) || tt.seesExit && !got.ExitedBy.Equal(seen) {
				t.Errorf("exited by %v, but it ran at %v and was seen to have exited at %v", got.ExitedBy, aliveAt, seen)
			}
			r.must(r.relay.Detach(t.Context(), uuid))
			r.until("the guest is forgotten", func() bool { return stored() == "" })
		})
	}
}

func TestTheRelayRemembersAWriteToADeviceAfterTheExit(t *testing.T) {
	r := newRig(t)
	devices := []string{"/dev/vg/web"}
	qemu := exec.CommandContext(t.Context(), "sleep", "600")
	r.must(qemu.Start())
	r.attach(relay.Attachment{UUID: uuid, Pair: "web", Process: qemu.Process.Pid, Devices: devices})
	r.relay.DeviceBytes.Add(512)
	r.must(qemu.Process.Kill())
	_ = qemu.Wait() // it was killed
	r.state()
	time.Sleep(time.Second) // the count rests
	if got := r.state().Written; got != nil {
		t.Fatalf("the guest's own write counts as a change of %v", got)
	}
	r.relay.DeviceBytes.Add(512)
	r.until("the write is stored", func() bool {
		file, _ := r.relay.State.Read("relay-exits.json")
		return strings.Contains(string(file), devices[0])
	})
	r.relay.Kill()
	r.must(os.Remove(filepath.Join(r.relay.Dir, uuid+".json"))) // as in a reboot
	r.relay.Start()
	if got := r.state().Written; !slices.Equal(got, devices) {
		t.Errorf("got %v, want %v", got, devices)
	}
}
