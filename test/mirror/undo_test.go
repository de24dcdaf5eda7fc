//go:build lab

package mirror

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
)

// oldData fills the images that the tests overwrite.
const oldData = "the earlier state "

// oldImage creates a replica's image with data, and returns it together with a raw copy.
func (p *pair) oldImage(name string) (image, earlier string) {
	p.Helper()
	image, earlier = filepath.Join(p.folder, name), filepath.Join(p.folder, "earlier")
	p.must(os.WriteFile(earlier, bytes.Repeat([]byte(oldData), diskBytes)[:diskBytes/2], 0o600))
	p.must(os.Truncate(earlier, diskBytes))
	args := []string{"convert", "-f", "raw", "-O", formatOf(image)}
	if formatOf(image) == "qcow2" {
		args = append(args, "-o", "cluster_size=2M") // larger than the blocks that are saved
	}
	p.run("qemu-img", append(args, earlier, image)...)
	return image, earlier
}

// beginUndo makes the newest replica save its old blocks.
func (p *pair) beginUndo(dir datapath.ScratchDir, limit uint64) protect.QEMU {
	p.Helper()
	q := protect.On(p.away)
	disks, err := datapath.Observe(p.Context(), q, p.disks)
	p.must(err)
	p.must(datapath.Undo{UUID: uuid, Earlier: ft.EarlierState{Generation: 7}, Dir: dir, Disks: disks, Limits: []uint64{limit}}.Begin(p.Context(), q))
	return q
}

func (p *pair) wantEarlier(q protect.QEMU, want ft.EarlierState) {
	p.Helper()
	if state, err := datapath.QueryUndo(p.Context(), q); err != nil || state.Earlier == nil || *state.Earlier != want {
		p.Fatalf("the earlier state is %+v, %v; want %+v", state.Earlier, err, want)
	}
}

func writeHead(_ context.Context, file string, head []byte) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.Write(head)
	return err
}

func TestAResyncIsUndone(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		image           string
		rhel, encrypted bool
	}{{image: "b"}, {image: "b.qcow2", rhel: true}, {image: "b", rhel: true, encrypted: true}} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			t.Parallel()
			p := loaded(t)
			p.rhel = tt.rhel
			image, earlier := p.oldImage(tt.image)
			p.startReplica(image, waiting...)
			dir := datapath.ScratchDir{Path: p.folder}
			if tt.encrypted {
				dir.WriteHead = writeHead
			}
			q := p.beginUndo(dir, 2*diskBytes)
			p.must(p.control.Join(t.Context(), uuid, p.away.Target))
			p.writes(200)
			p.wantEarlier(q, ft.EarlierState{Generation: 7})
			saved, err := os.ReadFile(filepath.Join(p.folder, "undo-file-"+disk.Target))
			if p.must(err); bytes.Contains(saved, []byte(oldData)) == tt.encrypted {
				t.Errorf("the undo file has clear text: %v", tt.encrypted)
			}
			p.must(q.NBDServerStop(t.Context()))
			for range 2 {
				p.must(datapath.RestoreEarlier(t.Context(), q, p.disks))
			}
			p.must(datapath.EndUndo(t.Context(), q, ""))
			p.away.kill()
			p.equal(earlier, image)
		})
	}
}

func TestAnUndoFileThatFailsFailsNoWrite(t *testing.T) {
	t.Parallel()
	for name, fillsDisk := range map[string]bool{"it reaches its limit": false, "its file system is full": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := loaded(t)
			image, _ := p.oldImage("b")
			p.startReplica(image, waiting...)
			fill, _ := p.smallDisk("scratch")
			file, limit := filepath.Join(p.folder, "scratch", "undo-file-"+disk.Target), uint64(1<<20)
			if fillsDisk {
				limit = 2 * diskBytes
			}
			q := p.beginUndo(datapath.ScratchDir{Path: filepath.Dir(file)}, limit)
			if fillsDisk {
				fill()
			}
			p.must(p.replicate(t.Context(), p.away.Target, 0))
			p.wantEarlier(q, ft.EarlierState{Loss: ft.EarlierNoSpace})
			if stat, err := os.Stat(file); err != nil || uint64(stat.Size()) > limit {
				t.Errorf("the file has outgrown its limit: %v", err)
			}
			p.must(datapath.EndUndo(t.Context(), q, ft.EarlierNoSpace))
			if stat, err := os.Stat(file); err != nil || stat.Size() > 0 {
				t.Errorf("the file was not emptied: %v", err)
			}
			p.inSync()
		})
	}
}

// BenchmarkUndo times a resync over TLS that overwrites every block of an old image, with and without an undo file. That is the
// worst case. It runs without a bandwidth limit, and at the speed of a link with 1 Gbit/s.
func BenchmarkUndo(b *testing.B) {
	p := newBench(b, inMemory)
	data := make([]byte, *copiedMiB<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	image := filepath.Join(p.folder, "a")
	p.must(os.WriteFile(image, data, 0o600))
	table := heading("Resync", "Without, s", "With, s", "With, to without")
	for _, link := range []struct {
		name      string
		bandwidth int64
	}{{"unlimited", 0}, {"1 Gbit/s", 110 << 20}} {
		all := inRounds(func() []float64 {
			return []float64{p.timeResync(image, link.bandwidth, false), p.timeResync(image, link.bandwidth, true)}
		})
		table += fmt.Sprintf("| %s | %.2f | %.2f | %.2f |\n", link.name, all.median(0), all.median(1), all.share(1, 0))
	}
	b.Log(table)
}

// timeResync returns the seconds from when a replica is exported until it is required and has no undo file.
func (p *bench) timeResync(image string, bandwidth int64, keepsEarlier bool) float64 {
	ctx, old := p.Context(), filepath.Join(p.folder, "b")
	p.must(os.WriteFile(old, bytes.Repeat([]byte{1}, int(*copiedMiB<<20)), 0o600))
	p.boot(image)
	defer p.here.kill()
	p.must(p.insert(ctx))
	p.remoteReplica(old)
	defer p.release()
	began := time.Now()
	if keepsEarlier {
		p.beginUndo(datapath.ScratchDir{Path: p.folder}, uint64(*copiedMiB<<21))
	}
	p.must(p.catchUp(ctx, p.away.Target, 0, bandwidth))
	p.must(p.require(ctx, p.away.Generation))
	if keepsEarlier {
		p.wantEarlier(protect.On(p.away), ft.EarlierState{Generation: 7})
		p.must(datapath.EndUndo(ctx, protect.On(p.away), ""))
	}
	return time.Since(began).Seconds()
}
