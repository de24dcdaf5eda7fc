//go:build lab

package mirror

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ftagent/internal/cluster/api/apitest"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// bench makes the disks that the benchmarks compare. Its guests share one relay, and all connections between hosts have TLS.
type bench struct {
	*pair
	takes       latency       // unless it is inMemory, a cable connects the hosts instead of loopback
	roundTrip   time.Duration // what a cable adds
	cables      int
	tools       string // the folder of what gcc has built
	released    bool   // see newReleasedBench
	unencrypted bool   // the next replicas have neither TLS nor a cable
}

// latency is what a disk takes for each request. A read takes as long as a write.
type latency struct{ write, flush time.Duration }

func (l latency) String() string {
	return fmt.Sprintf("%g ms, %g ms", milliseconds(l.write), milliseconds(l.flush))
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// nearby is the round trip of a local network.
const nearby = 200 * time.Microsecond

func newBench(b *testing.B, takes latency) *bench {
	b.Helper()
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil { // make gives it a network of its own
		b.Fatalf("ip: %v: %s", err, out)
	}
	p := &bench{pair: newPair(b), takes: takes, roundTrip: nearby, tools: b.TempDir()}
	p.certificates()
	p.preload("load")
	if takes != inMemory {
		p.run("gcc", "-O2", "-o", filepath.Join(p.tools, "cable"), "../lab/lib/cable.c")
		p.preload("slow_disk", fmt.Sprintf("-DNANOSECONDS=%d", takes.write), fmt.Sprintf("-DFLUSH_NANOSECONDS=%d", takes.flush))
	}
	return p
}

// preload builds a library in testdata, and has each later QEMU load it.
func (p *bench) preload(name string, flags ...string) {
	library := filepath.Join(p.tools, name+".so")
	p.run("gcc", append(flags, "-O2", "-shared", "-fPIC", "-o", library, "testdata/"+name+".c")...)
	p.libraries = append(p.libraries, library)
}

// full makes an image without holes.
func (p *bench) full() string {
	pattern := "image*"
	if p.takes != inMemory {
		pattern += nativeSuffix
	}
	f, err := os.CreateTemp(p.folder, pattern)
	p.must(err)
	defer f.Close()
	_, err = f.Write(bytes.Repeat([]byte{1}, diskBytes))
	p.must(err)
	return f.Name()
}

// plain and the methods after it return a drive in a QEMU of its own.
func (p *bench) plain() drive {
	p.boot(p.full())
	return drive{p.here, libvirts, diskBytes}
}

func (p *bench) mirrored(replicas int) drive {
	p.boot(p.full())
	a, err := datapath.Describe(p.Context(), p.q, p.disks)
	p.must(err)
	p.must(datapath.Insert(p.Context(), p.q, p.required(a, replicas), p.disks))
	for older := range replicas {
		p.must(datapath.Track(p.Context(), p.q, p.disks, p.away.Generation-older))
	}
	return drive{p.here, datapath.Top(disk.Target), diskBytes}
}

// mirroredByJob has the data path of RHEL.
func (p *bench) mirroredByJob() drive {
	defer func(before bool) { p.rhel = before }(p.rhel)
	p.rhel = true
	return p.mirrored(1)
}

// required attaches a new guest with a full image, and gives it replicas that are equal.
func (p *bench) required(a relay.Attachment, replicas int) relay.Guest {
	a.UUID = rand.Text()
	g, err := p.relay.Attach(p.Context(), a)
	p.must(err)
	for range replicas {
		p.remoteReplica(p.full())
		p.must(p.relay.Join(p.Context(), a.UUID, p.away.Target))
		p.must(p.relay.Require(p.Context(), a.UUID, p.away.Generation))
	}
	return g
}

// blockCopied has the job that libvirt starts for "blockcopy --synchronous-writes". That never flushes its target, so a
// blklogwrites node above it sends each flush there, on a second connection.
func (p *bench) blockCopied() drive {
	p.boot(p.full())
	p.remote(p.full(), noDelay)
	target := p.targets()
	p.do(p.here, "blockdev-add", target("copy"))
	p.do(p.here, "blockdev-mirror", object{
		"job-id": "copy", "device": libvirts, "target": "copy", "sync": "none", "copy-mode": "write-blocking", "filter-node-name": "split",
	})
	p.until("the job is ready", func() bool {
		var jobs []struct{ Ready bool }
		p.must(p.here.QMP(p.Context(), "query-block-jobs", nil, &jobs))
		return len(jobs) == 1 && jobs[0].Ready
	})
	refuse := func(request string) object {
		return object{"event": "none", "iotype": request, "errno": int(syscall.EIO)}
	}
	log := object{"driver": "quorum", "vote-threshold": 1, "read-pattern": "fifo", "children": []object{
		{"driver": "null-co", "size": diskBytes, "read-zeroes": true},
		{"driver": "blkdebug", "image": target("line"), "inject-error": []object{refuse("write"), refuse("write-zeroes")}},
	}}
	p.do(p.here, "blockdev-add", object{
		"driver": "blklogwrites", "node-name": "tap", "file": "split", "log": log, "log-super-update-interval": 1 << 62, "cache": object{"no-flush": true},
	})
	return drive{p.here, "tap", diskBytes}
}

// targets gives the guest's QEMU its certificates. The function returns the options of a node that connects to the newest replica.
func (p *bench) targets() func(name string) object {
	p.do(p.here, "object-add", object{"qom-type": "tls-creds-x509", "id": "tls", "dir": p.folder, "endpoint": "client"})
	server := object{"type": "inet", "host": p.away.Address, "port": fmt.Sprint(p.away.Port)}
	return func(name string) object {
		return object{"driver": "nbd", "node-name": name, "export": "image", "server": server, "tls-creds": "tls", "tls-hostname": p.away.Host}
	}
}

// replicaOnly writes only to a replica, and without the relay.
func (p *bench) replicaOnly() drive {
	p.boot(p.full())
	p.remoteReplica(p.full())
	p.do(p.here, "blockdev-add", p.targets()("direct"))
	return drive{p.here, "direct", diskBytes}
}

// relayOnly writes only to a replica, through the relay.
func (p *bench) relayOnly() drive {
	p.boot(p.full())
	g := p.required(relay.Attachment{Process: p.here.process.Process.Pid, Disks: map[string]uint64{disk.Target: diskBytes}}, 1)
	p.must(p.q.BlockdevAdd(p.Context(), qmp.NBD{Name: "relayed", Host: g.Address, Port: g.Port, Export: g.Export(disk.Target)}))
	return drive{p.here, "relayed", diskBytes}
}

// The values of TCP_NODELAY.
const nagle, noDelay = 0, 1

// remoteReplica is remote for a QEMU that an agent has set up.
func (p *bench) remoteReplica(image string) {
	if p.released {
		p.remote(image, nagle)
		return
	}
	if p.unencrypted {
		p.startReplica(image)
	} else {
		p.remote(image, noDelay)
	}
	p.must(protect.On(p.away).PrimeHeap(p.Context()))
}

// remote starts the next replica, whose exports require TLS.
func (p *bench) remote(image string, tcp int) {
	p.startReplica(image)
	q, c, ctx := p.away.qemu, qmp.On(p.away), p.Context()
	p.must(c.NBDServerStop(ctx))
	ln := p.listen()
	defer ln.Close()
	at := ln.Addr().(*net.TCPAddr)
	p.away.Host, p.away.TLS, p.away.Address, p.away.Port = "localhost", true, at.IP.String(), at.Port
	raw, err := ln.SyscallConn()
	p.must(err)
	p.must(raw.Control(func(fd uintptr) {
		p.must(syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_NODELAY, tcp))
		_, _, err = q.conn.(*net.UnixConn).WriteMsgUnix([]byte(" "), syscall.UnixRights(int(fd)), nil)
	}))
	p.must(err)
	p.do(q, "getfd", object{"fdname": "port"})
	p.do(q, "object-add", object{"qom-type": "tls-creds-x509", "id": "tls", "dir": p.folder, "endpoint": "server", "verify-peer": false})
	p.do(q, "nbd-server-start", object{"addr": object{"type": "fd", "data": object{"str": "port"}}, "tls-creds": "tls"})
	p.must(c.BlockExportAdd(ctx, qmp.Export{ID: "image", Node: "gate", Name: p.away.Exports[disk.Target], Writable: true}))
	p.must(c.BlockExportAdd(ctx, qmp.Export{ID: "beats", Node: "beats", Name: p.away.Heartbeats, Writable: true}))
}

// remoteURI is for libnbd, without a cable.
func (p *bench) remoteURI() string {
	return fmt.Sprintf("nbds://localhost:%d/image?tls-certificates=%s", p.away.Port, p.folder)
}

// listen opens a port on loopback, or in a new network namespace at the far end of a cable.
func (p *bench) listen() (ln *net.TCPListener) {
	if p.takes == inMemory {
		ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		p.must(err)
		return ln
	}
	p.cables++
	near, network := fmt.Sprint("ftbench", p.cables), fmt.Sprintf("198.18.%d.", p.cables)
	home, err := os.Open("/proc/thread-self/ns/net")
	p.must(err)
	defer home.Close()
	lay := exec.Command("sh", "-ec", `./cable "$0" far "$1" 3<&-; ip link set "$0" netns /proc/self/fd/3; ip address add "$2" dev far; ip link set far up`,
		near, fmt.Sprint(milliseconds(p.roundTrip)), network+"2/24")
	lay.Dir, lay.Stderr, lay.ExtraFiles = p.tools, os.Stderr, []*os.File{home}
	p.must(<-begin(func() (err error) {
		runtime.LockOSThread()
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		defer runtime.UnlockOSThread() // the QEMUs that this thread has started would end with it
		if err = lay.Run(); err == nil {
			ln, err = net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(network + "2")})
		}
		return errors.Join(err, unix.Setns(int(home.Fd()), unix.CLONE_NEWNET))
	}))
	p.Cleanup(func() { p.must(exec.Command("ip", "link", "delete", near).Run()) })
	p.run("ip", "address", "add", network+"1/24", "dev", near)
	p.run("ip", "link", "set", near, "up")
	return ln
}

// certificates puts into the pair's folder what QEMU, libnbd and the relay need for TLS.
func (p *pair) certificates() {
	ca, err := apitest.NewCA(p.TempDir())
	p.must(err)
	cert, key, err := ca.Issue("localhost", apitest.Cert{})
	p.must(err)
	for name, file := range map[string]string{
		"ca-cert.pem": ca.File(), "server-cert.pem": cert, "server-key.pem": key, "dh-params.pem": "../../internal/ctl/setup/dh-params.pem",
	} {
		p.run("cp", file, filepath.Join(p.folder, name))
	}
}
