package qemu

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// Monitor sends QMP commands to one guest's QEMU through libvirt. It has its own connection, so that a hanging QEMU blocks
// nothing else. Only one goroutine at a time may use it. A Monitor does not reconnect: after a connection error, close it and
// open a new one.
type Monitor struct {
	processes *Processes
	conn      *daemon.Conn
	dom       libvirt.Domain
	uuid      string
	wg        sync.WaitGroup
}

// OpenMonitor connects to the QEMU monitor of a guest that runs on this host.
func (ps *Processes) OpenMonitor(ctx context.Context, uuid string) (*Monitor, error) {
	if _, err := ps.daemon.MainConn(ctx); err != nil {
		return nil, err
	}
	k, err := ps.daemon.Open(ctx, driver.ForTask)
	if err != nil {
		return nil, err
	}
	dom, err := daemon.Lookup(ctx, k, uuid)
	if err != nil {
		k.Close()
		return nil, err
	}
	return &Monitor{processes: ps, conn: k, dom: dom, uuid: uuid}, nil
}

// Close closes the monitor's connections and its event channel.
func (m *Monitor) Close() {
	m.conn.Close()
	m.wg.Wait()
}

// QMP sends a command (virDomainQemuMonitorCommand). args and reply may be nil. A *qmp.Error means that QEMU has refused the
// command. After any other error it is unknown whether the command was executed, because libvirt or QEMU has not answered in
// time.
//
// Two commands get special treatment: libvirt executes `cont` (see cpus.go), and an NBD server may be started on a socket that
// the agent provides (see nodelay.go). A query that could make QEMU wait for a file server is not sent (see hostfs.Files.CheckMedia).
func (m *Monitor) QMP(ctx context.Context, command string, args, reply any) error {
	if qmp.LooksUpEveryImage(command) {
		if err := m.processes.files.CheckMedia(ctx, m.processes.guests.RemoteMediaOf(ctx, m.uuid)); err != nil {
			return err
		}
	}
	if qmp.IsCont(command) {
		return m.resume(ctx, command)
	}
	if start, ok := qmp.AsServerStart(command, args); ok {
		return m.startNBDServer(ctx, start)
	}
	return m.send(ctx, command, args, reply)
}

func (m *Monitor) send(ctx context.Context, command string, args, reply any) error {
	text, err := encodeQMP(command, args)
	if err != nil {
		return err
	}
	limit := m.processes.daemon.CallTimeout()
	if qmp.MayActivateImage(command) {
		limit = daemon.StartTimeout
	}
	answer, err := daemon.CallWithTimeout(ctx, m.conn, limit, "QMP "+command, func(lv driver.Link) (string, error) {
		return lv.QEMUDomainMonitorCommand(m.dom, text, 0)
	})
	if err != nil {
		return err
	}
	m.processes.guests.RecordMonitorIdle(m.uuid)
	return decodeQMP(command, answer, reply)
}

func encodeQMP(command string, args any) (string, error) {
	text, err := json.Marshal(struct {
		Execute   string `json:"execute"`
		Arguments any    `json:"arguments,omitempty"`
	}{command, args})
	if err != nil {
		return "", fmt.Errorf("QMP %s: %w", command, err)
	}
	return string(text), nil
}

// descMax limits the length of an error description, in bytes. Some descriptions come from guest agents, which are not trusted.
const descMax = 1000

func shorten(s string) string {
	if len(s) <= descMax {
		return s
	}
	return strings.ToValidUTF8(s[:descMax], "") + "..."
}

// decodeQMP parses QEMU's answer to a command into reply, which may be nil. It returns a *qmp.Error if QEMU has refused the
// command.
func decodeQMP(command, answer string, reply any) error {
	var a struct {
		Return json.RawMessage `json:"return"`
		Error  *struct {
			Class string `json:"class"`
			Desc  string `json:"desc"`
		} `json:"error"`
	}
	if err := json.Unmarshal([]byte(answer), &a); err != nil {
		return fmt.Errorf("QMP %s: answer: %w", command, err)
	}
	if a.Error != nil {
		return &qmp.Error{Command: command, Class: a.Error.Class, Desc: shorten(a.Error.Desc)}
	}
	if a.Return == nil {
		return fmt.Errorf("QMP %s: the answer has no result", command)
	}
	if reply == nil {
		return nil
	}
	if err := json.Unmarshal(a.Return, reply); err != nil {
		return fmt.Errorf("QMP %s: answer: %w", command, err)
	}
	return nil
}

// eventBufferSize is how many events are buffered for a reader. For a COLO pair, which makes five checkpoints per second, that
// lasts more than half a minute.
const eventBufferSize = 512

// Events returns the events of the guest's QEMU from now on (virConnectDomainQemuMonitorEventRegister). A reader that
// is too slow misses events. The channel is closed when the connection ends.
func (m *Monitor) Events(ctx context.Context) (<-chan qmp.Event, error) {
	k, err := m.openForEvents(ctx)
	if err != nil {
		return nil, err
	}
	out := make(chan qmp.Event, eventBufferSize)
	var mu sync.Mutex // A driver may still deliver events while its link is being closed.
	ended := false
	deliver, err := daemon.Call(ctx, k, "subscribe to QEMU's events", func(lv driver.Link) (func(), error) {
		return lv.WatchQEMU(m.dom, func(e qmp.Event) {
			mu.Lock()
			defer mu.Unlock()
			if ended {
				return
			}
			e.UUID = m.uuid
			select {
			case out <- e:
			default:
			}
		})
	})
	if err != nil {
		return nil, err
	}
	m.wg.Go(func() {
		deliver()
		mu.Lock()
		defer mu.Unlock()
		ended = true
		close(out)
	})
	return out, nil
}

// openForEvents opens a second connection for events. If either connection fails, the other is closed too. Events need their
// own connection to avoid a crash of libvirtd, which package daemon describes.
func (m *Monitor) openForEvents(ctx context.Context) (*daemon.Conn, error) {
	events, err := m.processes.daemon.Open(ctx, driver.ForTask)
	if err != nil {
		return nil, err
	}
	m.wg.Go(func() {
		select {
		case <-m.conn.Done():
			events.CloseWith(m.conn.Err())
		case <-events.Done():
			m.conn.CloseWith(events.Err())
		}
	})
	return events, nil
}
