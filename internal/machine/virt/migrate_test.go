package virt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	. "ftagent/internal/machine/virt/virttest"
)

// migratesAtOnce returns a daemon whose migrations succeed at once. It stores the arguments of the last migration in args.
func migratesAtOnce(args *[]byte) *FakeDaemon {
	d := Migrating(nil)
	d.Set(ProcMigratePerform, func(a []byte) Reply {
		*args = a
		return Reply{Payload: U32(nil, 0)}
	})
	return d
}

func TestMigrateEnds(t *testing.T) {
	tests := []struct {
		name    string
		uuid    string
		end     func(*FakeDaemon, chan Reply, context.CancelFunc)
		after   time.Duration
		want    error // for errors.Is
		unknown bool
		text    string
	}{
		{name: "done", end: func(_ *FakeDaemon, end chan Reply, _ context.CancelFunc) { end <- Reply{Payload: U32(nil, 0)} }},
		{
			name: "refused", text: "unsafe migration (libvirt error 81)",
			end: func(_ *FakeDaemon, end chan Reply, _ context.CancelFunc) {
				end <- Reply{Code: 81, Message: "unsafe migration"}
			},
		},
		{
			name: "daemon dies", unknown: true, want: driver.ErrNotConnected,
			end: func(d *FakeDaemon, end chan Reply, _ context.CancelFunc) { d.Kill(true); end <- Reply{Hang: true} },
		},
		{
			name: "caller goes", unknown: true, want: context.Canceled,
			end: func(_ *FakeDaemon, end chan Reply, cancel context.CancelFunc) {
				cancel()
				end <- Reply{Hang: true}
			},
		},
		{
			name: "daemon frozen for an hour", after: time.Hour,
			end: func(d *FakeDaemon, end chan Reply, _ context.CancelFunc) {
				d.Freeze()
				time.Sleep(time.Hour)
				d.Unfreeze()
				end <- Reply{Payload: U32(nil, 0)}
			},
		},
		{
			name: "no such guest", uuid: UUIDN(9), want: daemon.ErrNoGuest,
			end: func(*FakeDaemon, chan Reply, context.CancelFunc) {},
		},
		{
			name: "no uuid", uuid: "g", text: `"g" is not a valid guest UUID`,
			end: func(*FakeDaemon, chan Reply, context.CancelFunc) {},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				end := make(chan Reply)
				d := Migrating(end)
				c := start(t, d)
				AwaitPing(t, c)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				uuid := tt.uuid
				if uuid == "" {
					uuid = UUIDN(1)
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
				if tt.unknown && errors.As(err, new(*daemon.Error)) {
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
		d := Migrating(nil)
		d.Down = true
		c := start(t, d)
		err := c.Migrate(t.Context(), ft.Migration{UUID: UUIDN(1), DestURI: "x"})
		if !errors.Is(err, driver.ErrNotConnected) || errors.Is(err, ErrUnknownOutcome) {
			t.Errorf("down: %v", err)
		}
		d.Kill(false)
		AwaitPing(t, c)
		d.Set(ProcLookupByUUID, func([]byte) Reply { return Reply{Hang: true} })
		err = c.Migrate(t.Context(), ft.Migration{UUID: UUIDN(1), DestURI: "x"})
		if !errors.Is(err, driver.ErrNoAnswer) || errors.Is(err, ErrUnknownOutcome) {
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
			d.Set(ProcIsPersistent, func([]byte) Reply { return Reply{Payload: U32(nil, persistent)} })
			if err := start(t, d).Migrate(t.Context(), ft.Migration{UUID: UUIDN(1), DestURI: "x"}); err != nil {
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
	doc := readWebGuest(t)
	synctest.Test(t, func(t *testing.T) {
		var args []byte
		d := migratesAtOnce(&args)
		d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
		d.Set(ProcListPools, func([]byte) Reply { return Reply{Code: noPools, Message: "no storage"} })
		c := start(t, d, "/srv/shared")
		if err := c.Migrate(t.Context(), ft.Migration{UUID: UUIDN(1), DestURI: "x", CopyStorage: true, Shared: shared}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for target, want := range map[string]bool{"vda": true, "vdb": false, "vdc": false, "vdd": len(shared) == 0, "sda": true, "sdb": false, "sdc": false} {
			if got := bytes.Contains(args, StringParam(nil, "migrate_disks", target)); got != want {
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
	doc := readWebGuest(t)
	for _, in := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var args []byte
			d := migratesAtOnce(&args)
			d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
			c := start(t, d)
			if err := c.Migrate(t.Context(), ft.Migration{UUID: UUIDN(1), DestURI: "x", InQEMU: in}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			next, later, _ := bytes.Cut(args, []byte("persistent_xml"))
			if got := bytes.Contains(next, []byte("destination_xml")) && bytes.Contains(next, []byte(`<backend vhost="/dev/vhost-net.none"></backend>`)); got != in {
				t.Errorf("in QEMU %v: a definition for that is sent: %v", in, got)
			}
			if got := bytes.Contains(later, []byte(doc)); got != in { // otherwise libvirt would keep the first one
				t.Errorf("in QEMU %v: its own definition is sent: %v", in, got)
			}
		})
	}
}

// readWebGuest returns a definition with disks and interfaces of all kinds.
func readWebGuest(t *testing.T) string {
	t.Helper()
	b, err := os.ReadFile("../virtxml/domainxml/testdata/web.xml")
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
