// Command ftdemo tells what ftagent does, with six agents on this machine: a guest survives the loss of its rack, gets a second
// replica, and moves while it runs. The patent's rebalance comes last.
//
// The agents are the product's. Their hosts, guests and network are simulated, so that it needs no root and no libvirt. With -keep
// they run until Ctrl-C. With -lab they are those of test/lab, with real libvirt and QEMU. It leaves nothing behind.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/virtsim"
)

func main() {
	keep := flag.Bool("keep", false, "keep the agents until Ctrl-C")
	rules := flag.String("rules", "", "run Prometheus beside the agents, with the alerts of this `FILE`")
	scripts := flag.String("lab", "", "use real libvirt and QEMU, with the lab in this `DIRECTORY` (root)")
	switchboard := flag.String("power", "", "be the power switch of the kept demo that has this `SOCKET`: on|off HOST|rack=NAME")
	flag.Parse()
	ctx, stop := untilTold()
	defer stop()
	ctx, cut := context.WithCancel(ctx)
	defer cut()
	go func() {
		waitCut(int(os.Stdout.Fd()))
		cut()
	}()
	var err error
	switch {
	case *switchboard != "":
		err = askPower(ctx, os.Stdout, *switchboard, flag.Args())
	case flag.NArg() > 0 || *scripts != "" && (*keep || *rules != ""):
		flag.Usage()
		os.Exit(2)
	case *scripts != "":
		err = runInLab(ctx, os.Stdout, *scripts)
	default:
		err = run(ctx, os.Stdout, *keep, *rules)
	}
	if err != nil && ctx.Err() != nil {
		os.Exit(130) // the user ended it, and knows
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "ftdemo: %v\n", err)
		os.Exit(1)
	}
}

// untilTold returns a context that ends with the signals for interrupt, termination and a closed terminal. SIGPIPE is
// ignored, because an agent gets it from each client that disconnects early; waitCut notices when nobody reads stdout.
func untilTold() (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGPIPE)
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
}

// placement is the patent's Fig. 1: primary and secondary hosts of vm-1 to vm-6.
var placement = [][2]string{{"a", "b"}, {"b", "d"}, {"c", "e"}, {"f", "a"}, {"d", "c"}, {"f", "e"}}

const (
	hosts = "abcdef" // two in each of fd1, fd2 and fd3
	// guestMoves is how long a guest of 6 GiB takes to migrate.
	guestMoves = 1500 * time.Millisecond
	copySpeed  = ft.MiB(6144 * time.Second / guestMoves)
)

// run tells the story on simulated hosts.
func run(ctx context.Context, out io.Writer, keep bool, rules string) (err error) {
	dir, err := os.MkdirTemp("", "ftdemo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	fmt.Fprint(out, "Six real agents in three racks. Their hosts, guests and network are simulated.\n\n")
	room, err := build(dir, len(placement))
	if err != nil {
		return err
	}
	defer room.close()
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	agents := room.agents
	failed := make(chan error, len(agents))
	for _, a := range agents {
		wg.Go(func() {
			if err := a.Run(ctx); err != nil {
				failed <- err
				cancel()
			}
		})
	}
	s := story{stage: room, out: out, watch: &watch{dir: dir, rules: rules, out: out, wg: &wg}}
	if err = s.tell(ctx); err == nil {
		fmt.Fprintln(out, "The same on real libvirt and QEMU: sudo make lab-demo")
	}
	if err == nil && keep {
		err = stay(ctx, s, room, filepath.Join(dir, "power.sock"))
	}
	select {
	case aerr := <-failed:
		return errors.Join(aerr, err)
	default:
		return err
	}
}

// build makes the hosts and their guests, with the given number of pairs: placement is repeated as often as needed.
func build(dir string, pairs int) (*room, error) {
	sim := virtsim.NewCluster(copySpeed)
	sim.SetVersions(ft.Versions{Libvirt: 11003000, QEMU: 10000000}) // Debian 13
	r, err := newRoom(dir, sim)
	if err != nil {
		return nil, err
	}
	for i, c := range hosts {
		name := ft.HostID("host-" + string(c))
		h := sim.Add(name, ft.NodeFacts{Hypervisor: "simulated libvirt and QEMU"})
		// Guests without a pair take a part of each host: a large one and a small one.
		h.Install(guest("other-"+string(c), nil, ft.Resources{CPU: 6, MemoryMiB: 12288, DiskGiB: 60, NICMbps: 600}))
		h.Install(guest("web-"+string(c), nil, ft.Resources{CPU: 2, MemoryMiB: 4096, DiskGiB: 20, NICMbps: 200}))
		for n := range pairs {
			p, pair := placement[n%len(placement)], fmt.Sprintf("vm-%d", n+1)
			for half, role := range []ft.Role{ft.RolePrimary, ft.RoleSecondary} {
				if p[half] == string(c) {
					h.Install(guest(pair+role.String()[:1], &ft.PairMark{Name: pair, Role: role}, ft.Resources{CPU: 3, MemoryMiB: 6144, DiskGiB: 30, NICMbps: 300}))
				}
			}
		}
		if err := r.add(name, i, h); err != nil {
			r.close()
			return nil, err
		}
	}
	return r, nil
}

func guest(name string, mark *ft.PairMark, demand ft.Resources) ft.Guest {
	id := fmt.Sprintf("%012x", name) // the ends of the names differ
	g := ft.Guest{UUID: "5ab00000-0000-4000-8000-" + id[len(id)-12:], Name: name, Demand: demand, Pair: mark}
	if mark == nil { // its disks are local, and a tenth full
		g.CopyGiB = demand.DiskGiB / 10
	}
	return g
}
