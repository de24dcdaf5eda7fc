//go:build lab

package lab

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Three members of an etcd cluster, from Debian's package, run in guests in two racks. Live migrations place them so that
// a majority survives the loss of any one rack. Meanwhile etcd keeps its quorum, and all that it is told.
func TestGroup(t *testing.T) {
	clearProtected()
	lab(t, "mend")
	stand(t)
	lab(t, "guests", "clear")
	members := map[string]ft.HostID{"etcd-1": "host-a", "etcd-2": "host-b", "etcd-3": "host-c"}
	etcdGuests(t, members)
	eventually(t, time.Minute, "what the loss of a rack takes", func() error {
		if out := must(t, "group", "list"); !strings.Contains(out, "2 of 3 in rack fd1: losing it loses the majority") {
			return errors.New(out)
		}
		return nil
	})
	w := write(t)
	t.Logf("\n%s", must(t, "rebalance", "--yes"))
	w.end(t)
	eventually(t, time.Minute, "the members apart", func() error {
		if out := must(t, "group", "list"); strings.Contains(out, "non-compliant") {
			return errors.New(out)
		}
		return nil
	})
	racks := map[string]bool{}
	for name, at := range places(t) {
		if _, is := members[name]; is && len(at) == 1 {
			racks[map[ft.HostID]string{"host-a": "fd1", "host-b": "fd1", "host-c": "fd2", "host-d": "fd2", "host-e": "fd3", "host-f": "fd3"}[at[0]]] = true
		}
	}
	if len(racks) != 3 {
		t.Errorf("the members are in %v, want three racks", racks)
	}
	t.Logf("\n%s", must(t, "group", "show", "etcd"))
	must(t, "group", "unset", "etcd")
}

// etcdGuests starts the members of an etcd cluster in guests on these hosts, and makes them the group etcd.
func etcdGuests(t *testing.T, members map[string]ft.HostID) {
	t.Helper()
	t.Cleanup(func() {
		for name := range members {
			for _, h := range hosts {
				_ = labErr("virsh", string(h), "destroy", name)
				_ = labErr("virsh", string(h), "undefine", name)
			}
		}
	})
	initrd(t, "etcd")
	for name, at := range members {
		n := strings.TrimPrefix(name, "etcd-")
		// Half of the memory is the guest's disk, and etcd's log alone takes 128 MiB of it.
		define(t, at, name, "--memory", "512", "--initrd", "initrd-etcd", "--serve", "10.78.0.11"+n+"/24", "--append", "lab.run=member,"+n)
	}
	for n := 1; n <= len(members); n++ {
		eventually(t, 4*time.Minute, fmt.Sprintf("member %d to be healthy", n), func() error {
			out, err := etcd(t.Context(), n, "health", "")
			if err == nil && !strings.Contains(out, `"health":"true"`) {
				err = errors.New(out)
			}
			return err
		})
	}
	settled(t, "host-b")
	eventually(t, time.Minute, "the group", func() error {
		_, errs, code := ftctl(t, "host-b", "group", "set", "etcd", "--member", "etcd-1", "--member", "etcd-2", "--member", "etcd-3")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
}

// initrd makes an initrd for guests, with one more program.
func initrd(t testing.TB, program string) {
	t.Helper()
	cache := cmp.Or(os.Getenv("FTLAB_CACHE"), "/var/cache/ftlab")
	if out, err := exec.Command("./initrd", program, filepath.Join(cache, "guest")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// etcd sends a request to a member of the cluster, and returns the answer.
func etcd(ctx context.Context, member int, path, body string) (string, error) {
	args := []string{"client", "curl", "-sS", "--fail", "--max-time", "30", fmt.Sprintf("http://10.78.0.11%d:2379/%s", member, path)}
	if body != "" {
		args = append(args, "-d", body)
	}
	out, err := exec.CommandContext(ctx, "./lab", args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

// writer writes growing numbers to an etcd cluster, one after the other, each under its own key. Like an ordinary client it
// does not depend on one member: if that one is slow, it asks the next one, too.
type writer struct {
	stop, over chan struct{}
	once       sync.Once
	last       atomic.Int64  // the last number that etcd has acknowledged
	longest    time.Duration // between two acknowledgements
}

// nextMember is how long the writer waits for one member before it asks the next one, too.
const nextMember = 10 * time.Second

func keyOf(n int64) string { return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "n%09d", n)) }

func write(t *testing.T) *writer {
	w := &writer{stop: make(chan struct{}), over: make(chan struct{})}
	t.Cleanup(w.halt)
	go func() {
		defer close(w.over)
		for acked := time.Now(); ; {
			select {
			case <-w.stop:
				return
			default:
			}
			if !w.put(t, w.last.Load()+1) {
				continue
			}
			w.last.Add(1)
			w.longest, acked = max(w.longest, time.Since(acked)), time.Now()
		}
	}()
	return w
}

// put writes a number through the member that answers first.
func (w *writer) put(t *testing.T, n int64) bool {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	answers := make(chan error, 3)
	for i := range 3 {
		all.Go(func() {
			select {
			case <-ctx.Done():
				answers <- ctx.Err()
				return
			case <-time.After(time.Duration(i) * nextMember):
			}
			began, member := time.Now(), 1+(int(n)+i)%3
			_, err := etcd(ctx, member, "v3/kv/put", `{"key":"`+keyOf(n)+`"}`)
			if err != nil && ctx.Err() == nil {
				t.Logf("%s write %d through member %d: %v", began.Format("15:04:05"), n, member, err)
			}
			answers <- err
		})
	}
	for range 3 {
		if <-answers == nil {
			return true
		}
	}
	return false
}

func (w *writer) halt() {
	w.once.Do(func() { close(w.stop) })
	<-w.over
}

// end stops writing once etcd has acknowledged some more, and checks that each member has all numbers that were acknowledged.
// How long the longest write took says little about the cluster: the members' processors are emulated, and on a busy machine
// a member needs 20 seconds even for an answer for which it asks no other.
func (w *writer) end(t *testing.T) {
	t.Helper()
	was := w.last.Load()
	eventually(t, 3*time.Minute, "etcd to acknowledge more", func() error {
		if n := w.last.Load(); n < was+3 {
			return fmt.Errorf("%d writes, %d before", n, was)
		}
		return nil
	})
	w.halt()
	last := w.last.Load()
	t.Logf("%d writes; the longest took %v", last, w.longest)
	for n := 1; n <= 3; n++ {
		eventually(t, time.Minute, fmt.Sprintf("an answer of member %d", n), func() error {
			out, err := etcd(t.Context(), n, "v3/kv/range", `{"key":"`+keyOf(1)+`","range_end":"`+keyOf(last+1)+`","count_only":true}`)
			if err != nil {
				return err
			}
			var is struct {
				Count int64 `json:",string"`
			}
			if err := json.Unmarshal([]byte(out), &is); err != nil || is.Count != last {
				t.Errorf("member %d has %s, %v: want %d numbers", n, out, err, last)
			}
			return nil
		})
	}
}
