package qemu

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/machine/qmp"
	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt"
)

const goodAnswer = `{"return":{"status":"running","running":true},"id":"libvirt-7"}`

type runState struct {
	Status  string
	Running bool
}

// A command counts as carried out only if QEMU says so, in an answer that is whole.
func TestBadAnswersOfQEMU(t *testing.T) {
	bad := []string{
		`{}`, `null`, `[]`, `"x"`, "\x00", `{"return":`, goodAnswer + goodAnswer,
		`{"event":"STOP","timestamp":{"seconds":1,"microseconds":2}}`, // in place of the answer
		strings.Repeat(`{"return":`, 100_000),
		`{"return":` + strings.Repeat("[", 1<<20),
	}
	for i := range len(goodAnswer) {
		bad = append(bad, goodAnswer[:i])
	}
	for _, answer := range bad {
		if err := decodeQMP("stop", answer, nil); err == nil {
			t.Errorf("%.60q counts as carried out", answer)
		}
		if err := decodeQMP("query-status", answer, new(runState)); err == nil {
			t.Errorf("%.60q is read as a state", answer)
		}
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		b := []byte(goodAnswer)
		for range 1 + r.IntN(4) {
			b[r.IntN(len(b))] = byte(r.Uint32())
		}
		var is runState
		_ = decodeQMP("query-status", string(b), &is) // it may be valid still, and must not panic
	}
	// A guest's own agent answers in the same form. Its text goes to logs and into the ledger.
	err := decodeQMP("guest-exec", `{"error":{"class":"GenericError","desc":"`+strings.Repeat("ä", 1<<20)+`"}}`, nil)
	if no := new(qmp.Error); !errors.As(err, &no) || len(err.Error()) > 2000 {
		t.Errorf("a refusal of %d bytes", len(err.Error()))
	}
}

// Events that come before the answer do not replace it, and a QEMU that does not answer holds nobody up for longer than
// the time limit.
func TestSlowAnswersOfQEMU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const procMonitorCommand = ProcOfQEMU + 1
		d := Migrating(nil)
		d.Set(ProcMonitorRegister, func([]byte) Reply { return Reply{Payload: U32(nil, 7)} })
		d.Set(procMonitorCommand, func(args []byte) Reply {
			if strings.Contains(string(args), "query-colo-status") {
				return Reply{Hang: true}
			}
			event := EventPacket("")
			d.Mu.Lock()
			defer d.Mu.Unlock()
			for c := range d.Conns {
				for range 2 * eventBufferSize {
					_, _ = c.Write(append(U32(nil, uint32(4+len(event))), event...)) // the other connection may be gone
				}
			}
			time.Sleep(2 * time.Second)
			return Reply{Payload: Str(nil, goodAnswer)}
		})
		c := start(t, d)
		m, err := c.OpenMonitor(t.Context(), UUIDN(1))
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		events, err := m.Events(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var is runState
		if err := m.QMP(t.Context(), "query-status", nil, &is); err != nil || !is.Running {
			t.Errorf("%+v, %v", is, err)
		}
		if n := len(events); n != eventBufferSize {
			t.Errorf("%d events wait, want %d: the rest is dropped", n, eventBufferSize)
		}
		began := time.Now()
		if err := m.QMP(t.Context(), "query-colo-status", nil, nil); err == nil || time.Since(began) > time.Minute {
			t.Errorf("without an answer: %v after %v", err, time.Since(began))
		}
		if _, err := c.OpenMonitor(t.Context(), UUIDN(1)); err != nil {
			t.Errorf("afterwards: %v", err)
		}
		for open := true; open; { // the events end with the commands
			_, open = <-events
		}
		d.Mu.Lock()
		defer d.Mu.Unlock()
		if len(d.BesideEvents) > 0 {
			t.Errorf("the connection for events has had the procedures %v", d.BesideEvents)
		}
	})
}

// libvirt knows how long QEMU has been busy with a command, without asking it.
func TestAMonitorThatIsOccupied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for state, want := range map[libvirt.DomainControlState]time.Duration{
			libvirt.DomainControlOk: 0, libvirt.DomainControlJob: 0, libvirt.DomainControlOccupied: 1500 * time.Millisecond,
		} {
			d := Migrating(nil)
			d.Set(ProcGetControlInfo, func([]byte) Reply { return Reply{Payload: U64(U32(U32(nil, uint32(state)), 0), 1500)} })
			if busy, err := start(t, d).MonitorBusyFor(t.Context(), UUIDN(1)); err != nil || busy != want {
				t.Errorf("state %d: %v, %v, want %v", state, busy, err, want)
			}
		}
	})
}

// During a backup, libvirt gives the age of that job instead.
func TestAMonitorThatIsOccupiedInABackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Migrating(nil)
		d.Set(ProcOfQEMU+1, func([]byte) Reply { return Reply{Payload: Str(nil, goodAnswer)} })
		c := start(t, d)
		wantAfterASecond := func(state libvirt.DomainControlState, want time.Duration) {
			t.Helper()
			time.Sleep(time.Second)
			d.Set(ProcGetControlInfo, func([]byte) Reply { return Reply{Payload: U64(U32(U32(nil, uint32(state)), 0), 3_600_000)} })
			if busy, err := c.MonitorBusyFor(t.Context(), UUIDN(1)); err != nil || busy != want {
				t.Errorf("state %d: %v, %v, want %v", state, busy, err, want)
			}
		}
		wantAfterASecond(libvirt.DomainControlJob, 0)
		wantAfterASecond(libvirt.DomainControlJob, time.Second)
		wantAfterASecond(libvirt.DomainControlOk, 0)
		wantAfterASecond(libvirt.DomainControlJob, time.Second)
		wantAfterASecond(libvirt.DomainControlJob, 2*time.Second)

		m, err := c.OpenMonitor(t.Context(), UUIDN(1))
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		if err := m.QMP(t.Context(), "query-status", nil, nil); err != nil {
			t.Fatal(err)
		}
		wantAfterASecond(libvirt.DomainControlJob, time.Second)
	})
}

func TestWhetherLibvirtWaitsForQEMU(t *testing.T) {
	const procBackupGetXML = 422
	backup, noBackup := Reply{Payload: Str(nil, "<domainbackup/>")}, Reply{Code: uint32(libvirt.ErrNoDomainBackup), Message: "no domain backup job present"}
	synctest.Test(t, func(t *testing.T) {
		for i, tt := range []struct {
			state  libvirt.DomainControlState
			backup Reply
			waits  bool
			inJob  bool
		}{
			{libvirt.DomainControlOk, backup, false, false},
			{libvirt.DomainControlJob, noBackup, true, true},
			{libvirt.DomainControlJob, backup, true, false},
			{libvirt.DomainControlOccupied, noBackup, true, false},
		} {
			d := Migrating(nil)
			d.Set(ProcGetControlInfo, func([]byte) Reply { return Reply{Payload: U64(U32(U32(nil, uint32(tt.state)), 0), 1500)} })
			d.Set(procBackupGetXML, func([]byte) Reply { return tt.backup })
			if waits, inJob, err := start(t, d).WaitsForQEMU(t.Context(), UUIDN(1)); err != nil || waits != tt.waits || inJob != tt.inJob {
				t.Errorf("case %d: got %v, %v, %v, want %v, %v", i, waits, inJob, err, tt.waits, tt.inJob)
			}
		}
	})
}
