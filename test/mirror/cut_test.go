//go:build lab

package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
	"ftagent/internal/sockdiag"
)

// The network between a guest and its replica is cut, and nothing else. Their connection stays established, and the guest's writes wait.
// The product's code notices that within seconds, and can make the guest go on without the replica.
func TestACutBetweenAGuestAndItsReplica(t *testing.T) {
	const inside = "FTAGENT_TEST_IN_OWN_NETWORK"
	if os.Getenv(inside) == "" { // a network namespace of its own, so that it cuts nothing else
		again := exec.CommandContext(t.Context(), "unshare", "--net", os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
		again.Env = append(os.Environ(), inside+"=1")
		out, err := again.CombinedOutput()
		if t.Logf("%s", out); err != nil {
			t.Fatal(err)
		}
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	run := func(name string, args ...string) error {
		if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", name, err, out)
		}
		return nil
	}
	if err := run("ip", "link", "set", "lo", "up"); err != nil {
		t.Fatal(err)
	}
	w, folder := &writer{rnd: rand.New(rand.NewPCG(8, 1))}, t.TempDir()
	p := pair{writer: w}
	for name, q := range map[string]**qemu{"a": &p.here, "b": &p.away} {
		image := filepath.Join(folder, name)
		err := os.WriteFile(image, w.want[:], 0o600)
		if err == nil {
			*q, err = start(ctx, t, image)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := p.protect(ctx, 1); err != nil {
		t.Fatal(err)
	}
	if cut, err := sockdiag.Unanswered("127.0.0.1", p.port); err != nil || cut {
		t.Fatalf("before the cut: %v, %v", cut, err)
	}
	if err := run("iptables", "-A", "INPUT", "-p", "tcp", "-j", "DROP"); err != nil {
		t.Fatal(err)
	}
	began, written := time.Now(), make(chan error, 1)
	go func() { written <- p.some(100) }()
	for cut := false; !cut; time.Sleep(100 * time.Millisecond) {
		var err error
		if cut, err = sockdiag.Unanswered("127.0.0.1", p.port); err != nil || time.Since(began) > 10*time.Second {
			t.Fatalf("not noticed after %v: %v", time.Since(began), err)
		}
	}
	t.Logf("noticed after %v", time.Since(began).Round(100*time.Millisecond))
	select {
	case err := <-written:
		t.Fatalf("the writes did not wait for the replica: %v", err)
	default:
	}
	link := protect.Link{Generation: 1, Address: "127.0.0.1", Ports: ft.Ports{NBD: p.port}, Disks: 1}
	if _, err := mirror.NewPrimary(p.here).Standalone(ctx, link); err != nil {
		t.Error(err)
	}
	if err := errors.Join(<-written, p.check(p.here.image)); err != nil {
		t.Error(err)
	}
	t.Logf("the guest writes again after %v", time.Since(began).Round(100*time.Millisecond))
}
