package virt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
)

func uuidN(n byte) string { return fmt.Sprintf("00000000-0000-0000-0000-%012x", n) }

// migrating returns a fake that has the guest 1 and keeps a migration running until end receives its result.
func migrating(end <-chan reply) *fakeDaemon {
	d := newFake()
	d.set(procLookupByUUID, func(args []byte) reply {
		if args[15] != 1 {
			return reply{code: 42, message: "Domain not found"}
		}
		return reply{payload: dom(nil, "g", 1, 7)}
	})
	d.set(procMigratePerform, func([]byte) reply { return <-end })
	return d
}

// migratesAtOnce returns a daemon whose migrations succeed at once. It stores the arguments of the last migration in args.
func migratesAtOnce(args *[]byte) *fakeDaemon {
	d := migrating(nil)
	d.set(procMigratePerform, func(a []byte) reply {
		*args = a
		return reply{payload: u32(nil, 0)}
	})
	return d
}

func TestMigrateEnds(t *testing.T) {
	tests := []struct {
		name    string
		uuid    string
		end     func(*fakeDaemon, chan reply, context.CancelFunc)
		after   time.Duration
		want    error // for errors.Is
		unknown bool
		text    string
	}{
		{name: "done", end: func(_ *fakeDaemon, end chan reply, _ context.CancelFunc) { end <- reply{payload: u32(nil, 0)} }},
		{
			name: "refused", text: "unsafe migration (libvirt error 81)",
			end: func(_ *fakeDaemon, end chan reply, _ context.CancelFunc) {
				end <- reply{code: 81, message: "unsafe migration"}
			},
		},
		{
			name: "daemon dies", unknown: true, want: ErrNotConnected,
			end: func(d *fakeDaemon, end chan reply, _ context.CancelFunc) { d.kill(true); end <- reply{hang: true} },
		},
		{
			name: "caller goes", unknown: true, want: context.Canceled,
			end: func(_ *fakeDaemon, end chan reply, cancel context.CancelFunc) {
				cancel()
				end <- reply{hang: true}
			},
		},
		{
			name: "daemon frozen for an hour", after: time.Hour,
			end: func(d *fakeDaemon, end chan reply, _ context.CancelFunc) {
				d.freeze()
				time.Sleep(time.Hour)
				d.unfreeze()
				end <- reply{payload: u32(nil, 0)}
			},
		},
		{
			name: "no such guest", uuid: uuidN(9), want: ErrNoGuest,
			end: func(*fakeDaemon, chan reply, context.CancelFunc) {},
		},
		{
			name: "no uuid", uuid: "g", text: `"g" is not a valid guest UUID`,
			end: func(*fakeDaemon, chan reply, context.CancelFunc) {},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				end := make(chan reply)
				d := migrating(end)
				c := start(t, d)
				awaitPing(t, c)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				uuid := tt.uuid
				if uuid == "" {
					uuid = uuidN(1)
				}
				got := make(chan error, 1)
				began := time.Now()
				go func() { got <- c.Migrate(ctx, ft.Migration{UUID: uuid, DestURI: "qemu+tls://h2/system"}) }()
				synctest.Wait()
				tt.end(d, end, cancel)
				err := <-got
				if took := time.Since(began); took != tt.after {
					t.Errorf("after %v, want %v", took, tt.after)
				}
				if tt.want == nil && tt.text == "" && !tt.unknown {
					if err != nil {
						t.Errorf("got %v, want none", err)
					}
					return
				}
				if err == nil || !errors.Is(err, ErrUnknownOutcome) == tt.unknown || (tt.want != nil && !errors.Is(err, tt.want)) || !strings.Contains(err.Error(), tt.text) {
					t.Errorf("got %v; want unknown=%v, %v, %q", err, tt.unknown, tt.want, tt.text)
				}
				if tt.unknown && errors.As(err, new(*Error)) {
					t.Errorf("got %v, which says that libvirt said no", err)
				}
			})
		})
	}
}

// If the connection could not be made, or a lookup got no answer, the outcome is not unknown: no migration was
// requested.
func TestMigrateNotAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := migrating(nil)
		d.down = true
		c := start(t, d)
		err := c.Migrate(t.Context(), ft.Migration{UUID: uuidN(1), DestURI: "x"})
		if !errors.Is(err, ErrNotConnected) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("down: %v", err)
		}
		d.kill(false)
		awaitPing(t, c)
		d.set(procLookupByUUID, func([]byte) reply { return reply{hang: true} })
		err = c.Migrate(t.Context(), ft.Migration{UUID: uuidN(1), DestURI: "x"})
		if !errors.Is(err, ErrNoAnswer) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("no answer: %v", err)
		}
		if err := c.Ping(t.Context()); err != nil {
			t.Errorf("the main connection suffers from it: %v", err)
		}
	})
}

func TestMigrateArgs(t *testing.T) {
	const base = 1 | 2 | 8 | 16 | 4096 // live, p2p, persist, undefine, abort on error
	tests := []struct {
		name   string
		m      ft.Migration
		disks  []string
		flags  int32
		params map[string]any
	}{
		{name: "plain", flags: base, params: map[string]any{}},
		{
			name: "all", m: ft.Migration{MigrateURI: "tcp://10.0.0.2", BandwidthMiB: 40, AutoConverge: true, TLS: true, Unsafe: true},
			flags: base | 8192 | 65536 | 512, params: map[string]any{"migrate_uri": "tcp://10.0.0.2", "bandwidth": uint64(40)},
		},
		{
			name: "auto-converge in other steps", m: ft.Migration{AutoConverge: true, ConvergeInitial: 30, ConvergeIncrement: 15},
			flags: base | 8192, params: map[string]any{"auto_converge.initial": int32(30), "auto_converge.increment": int32(15)},
		},
		{name: "the name in the destination's certificate", m: ft.Migration{TLS: true, TLSName: "host-b"}, flags: base | 65536, params: map[string]any{"tls.destination": "host-b"}},
		{name: "steps without auto-converge", m: ft.Migration{ConvergeInitial: 30, ConvergeIncrement: 15}, flags: base, params: map[string]any{}},
		{name: "parallel", m: ft.Migration{Connections: 4}, flags: base | 131072, params: map[string]any{"parallel.connections": int32(4)}},
		{name: "one connection", m: ft.Migration{Connections: 1}, flags: base, params: map[string]any{}},
		{
			name: "parallel with a copy", m: ft.Migration{Connections: 4}, disks: []string{"vda"},
			flags: base | 131072 | 64, params: map[string]any{"parallel.connections": int32(4), "migrate_disks": "vda"},
		},
		{name: "post-copy", m: ft.Migration{PostCopy: true}, flags: base | 32768, params: map[string]any{}},
		{name: "post-copy that broke off", m: ft.Migration{PostCopy: true, Resume: true}, flags: base | 32768 | 524288, params: map[string]any{}},
		{name: "post-copy is not parallel", m: ft.Migration{PostCopy: true, Connections: 4}, flags: base | 32768, params: map[string]any{}},
		{
			name: "no post-copy with a copy", m: ft.Migration{PostCopy: true, Connections: 4}, disks: []string{"vda"},
			flags: base | 131072 | 64, params: map[string]any{"parallel.connections": int32(4), "migrate_disks": "vda"},
		},
	}
	for _, tt := range tests {
		flags, ps := migrateArgs(tt.m, tt.disks)
		got := map[string]any{}
		for _, p := range ps {
			got[p.Field] = p.Value.I
		}
		if int32(flags) != tt.flags || fmt.Sprint(got) != fmt.Sprint(tt.params) {
			t.Errorf("%s: got %d %v, want %d %v", tt.name, flags, got, tt.flags, tt.params)
		}
	}
}

// A migration must not give a definition to a guest that had none.
func TestMigrateLeavesTransientGuests(t *testing.T) {
	for persistent, want := range map[uint32]byte{0: 1 | 2, 1: 1 | 2 | 8 | 16} { // live, p2p; persist, undefine
		synctest.Test(t, func(t *testing.T) {
			var args []byte
			d := migratesAtOnce(&args)
			d.set(procIsPersistent, func([]byte) reply { return reply{payload: u32(nil, persistent)} })
			if err := start(t, d).Migrate(t.Context(), ft.Migration{UUID: uuidN(1), DestURI: "x"}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if got := args[len(args)-1]; got != want { // the flags come last
				t.Errorf("persistent %d: flags %b, want %b", persistent, got, want)
			}
		})
	}
}

// CopyStorage must name the disks, because libvirt would copy shared ones too. It works even if libvirt has no storage
// pools, or its storage daemon does not run.
func TestMigrateCopiesLocalDisksOnly(t *testing.T) {
	for _, code := range []uint32{3, 38} {
		t.Run(fmt.Sprint("pools: libvirt error ", code), func(t *testing.T) { migrateCopies(t, code) })
	}
	t.Run("the destination has the same file", func(t *testing.T) { migrateCopies(t, 3, "vdd") })
}

func migrateCopies(t *testing.T, noPools uint32, shared ...string) {
	doc := readTestdata(t, "web.xml")
	synctest.Test(t, func(t *testing.T) {
		var args []byte
		d := migratesAtOnce(&args)
		d.set(procGetXML, func([]byte) reply { return reply{payload: str(nil, doc)} })
		d.set(procListPools, func([]byte) reply { return reply{code: noPools, message: "no storage"} })
		c := start(t, d)
		c.o.SharedPaths = []string{"/srv/shared"}
		c.pools.paths = c.o.SharedPaths
		if err := c.Migrate(t.Context(), ft.Migration{UUID: uuidN(1), DestURI: "x", CopyStorage: true, Shared: shared}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for target, want := range map[string]bool{"vda": true, "vdb": false, "vdc": false, "vdd": len(shared) == 0, "sda": true, "sdb": false, "sdc": false} {
			if got := bytes.Contains(args, stringParam(nil, "migrate_disks", target)); got != want {
				t.Errorf("disk %s: copied %v, want %v", target, got, want)
			}
		}
		if args[len(args)-1]&64 == 0 { // the flags come last
			t.Error("VIR_MIGRATE_NON_SHARED_DISK is not set")
		}
	})
}

// A guest whose packets QEMU must handle gets another definition for the new process, and keeps its own for later
// starts.
func TestMigrateWithPacketsInQEMU(t *testing.T) {
	doc := readTestdata(t, "web.xml")
	for _, in := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var args []byte
			d := migratesAtOnce(&args)
			d.set(procGetXML, func([]byte) reply { return reply{payload: str(nil, doc)} })
			c := start(t, d)
			if err := c.Migrate(t.Context(), ft.Migration{UUID: uuidN(1), DestURI: "x", InQEMU: in}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			next, later, _ := bytes.Cut(args, []byte("persistent_xml"))
			if got := bytes.Contains(next, []byte("destination_xml")) && bytes.Contains(next, []byte(`<backend vhost="`+noVhost+`"></backend>`)); got != in {
				t.Errorf("in QEMU %v: a definition for that is sent: %v", in, got)
			}
			if got := bytes.Contains(later, []byte(doc)); got != in { // otherwise libvirt would keep the first one
				t.Errorf("in QEMU %v: its own definition is sent: %v", in, got)
			}
		})
	}
}

func TestJob(t *testing.T) {
	stats := func(kind uint32, op int32) []byte {
		b := u32(u32(nil, kind), 4)
		b = intParam(b, "operation", op)
		b = ullongParam(b, "time_elapsed", 1500)
		b = ullongParam(b, "data_total", 1000)
		return ullongParam(b, "data_remaining", 250)
	}
	tests := []struct {
		name    string
		answer  reply
		state   []uint32 // with its reason
		running bool
		broken  bool
		err     error
		abort   error
	}{
		{name: "leaves", answer: reply{payload: stats(2, 5)}, running: true},
		{name: "leaves, and waits for the switch-over", state: []uint32{3, 2}, answer: reply{payload: stats(2, 5)}, running: true},
		{name: "a post-copy that broke off", state: []uint32{3, 13}, answer: reply{payload: stats(2, 5)}, running: true, broken: true},
		{name: "the same before libvirt 8.5", state: []uint32{3, 13}, answer: reply{payload: u32(u32(nil, 0), 0)}, broken: true, abort: ErrNoJob},
		{name: "none", answer: reply{payload: u32(u32(nil, 0), 0)}, abort: ErrNoJob},
		{name: "a snapshot", answer: reply{payload: stats(2, 6)}, abort: ErrNoJob},
		{name: "comes", answer: reply{code: 55, message: "migration statistics are available only on the source host"}, abort: ErrNoJob},
		{name: "comes, newer libvirt", answer: reply{code: 84, message: "Operation not supported"}, abort: ErrNoJob},
		{name: "gone", answer: reply{code: 42, message: "Domain not found"}, err: ErrNoGuest, abort: ErrNoGuest},
		{name: "hangs", answer: reply{hang: true}, err: ErrNoAnswer, abort: ErrNoAnswer},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := migrating(nil)
				d.set(procGetJobStats, func([]byte) reply { return tt.answer })
				if tt.state != nil {
					d.set(procGetState, func([]byte) reply { return reply{payload: u32(u32(nil, tt.state[0]), tt.state[1])} })
				}
				aborts, switches := 0, 0
				d.set(164, func([]byte) reply { aborts++; return reply{} })
				d.set(364, func([]byte) reply { switches++; return reply{} })
				c := start(t, d)
				p, running, err := c.Job(t.Context(), uuidN(1))
				if running != tt.running || !errors.Is(err, tt.err) {
					t.Errorf("Job: running %v, %v; want %v, %v", running, err, tt.running, tt.err)
				}
				if p.Broken != tt.broken {
					t.Errorf("Job: broken %v, want %v", p.Broken, tt.broken)
				}
				p.Broken = false
				if want := (ft.Progress{Elapsed: 1500 * time.Millisecond, TotalBytes: 1000, RemainingBytes: 250}); running && p != want {
					t.Errorf("Job: got %+v, want %+v", p, want)
				}
				if err := c.AbortJob(t.Context(), uuidN(1)); !errors.Is(err, tt.abort) {
					t.Errorf("AbortJob: %v, want %v", err, tt.abort)
				}
				if err := c.StartPostCopy(t.Context(), uuidN(1)); !errors.Is(err, tt.abort) {
					t.Errorf("StartPostCopy: %v, want %v", err, tt.abort)
				}
				synctest.Wait()
				if want := map[bool]int{true: 1}[tt.running]; aborts != want || switches != want {
					t.Errorf("aborted %d jobs and switched %d, want %d", aborts, switches, want)
				}
				if err := c.Ping(t.Context()); err != nil {
					t.Errorf("the main connection suffers from it: %v", err)
				}
			})
		})
	}
}
