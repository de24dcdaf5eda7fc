//go:build lab

package mirror

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ftagent/internal/protect/mirror/datapath"
)

// BenchmarkFio has fio read and write a plain disk, a mirrored one and one over the network, in turn, and prints the
// table of docs/benchmarks.md: the median time of an operation.
func BenchmarkFio(b *testing.B) {
	const rounds = 15
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
	defer cancel()
	plain := filepath.Join(b.TempDir(), "plain_reads.so")
	if out, err := exec.CommandContext(ctx, "gcc", "-shared", "-fPIC", "-o", plain, "testdata/plain_reads.c", "-ldl").CombinedOutput(); err != nil {
		b.Fatalf("gcc: %v: %s", err, out)
	}
	// The images are in memory: on one machine, both would wait for the same disk.
	folder, err := os.MkdirTemp("/dev/shm", "ftagent-")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = os.RemoveAll(folder) })
	alone, remote, p := newPair(b), newPair(b), newPair(b)
	image := func(name string) string {
		p.must(os.WriteFile(filepath.Join(folder, name), bytes.Repeat([]byte{1}, diskBytes), 0o600))
		return filepath.Join(folder, name)
	}
	alone.boot(image("a"))
	p.must(alone.here.serve(ctx, libvirts))
	remote.startReplica(image("b"))
	p.boot(image("c"))
	p.must(p.insert(ctx))
	p.protect(image("d"), 0)
	p.must(p.here.serve(ctx, datapath.Top(disk.Target)))
	disks := []string{alone.here.uri(), p.here.uri(), fmt.Sprintf("nbd://127.0.0.1:%d/image", remote.away.Port)}
	table := "\n| 4 KiB, at random | queue depth | alone | mirrored | ratio | longer by | a round trip |\n| --- | --- | --- | --- | --- | --- | --- |\n"
	for _, kind := range []struct {
		name string
		args []string
	}{{"reads", []string{"--rw=randread"}}, {"writes", []string{"--rw=randwrite"}}, {"writes, each with fsync", []string{"--rw=randwrite", "--fsync=1"}}} {
		for _, depth := range []int{1, 16} {
			took := make([][]float64, len(disks))
			for range rounds {
				for n, uri := range disks {
					iops, err := fio(ctx, plain, filepath.Join(folder, "result"), append(kind.args, "--uri="+uri, fmt.Sprintf("--iodepth=%d", depth)))
					if err != nil {
						b.Fatal(err)
					}
					took[n] = append(took[n], float64(depth)*1e6/iops)
				}
			}
			alone, mirrored, network := median(took[0]), median(took[1]), median(took[2])
			table += fmt.Sprintf("| %s | %d | %.0f µs | %.0f µs | %.2f | %.0f µs | %.0f µs |\n", kind.name, depth, alone, mirrored, alone/mirrored, mirrored-alone, network)
		}
	}
	b.Log(table)
}

// fio returns the operations per second of a short run.
func fio(ctx context.Context, plain, result string, args []string) (float64, error) {
	cmd := exec.CommandContext(ctx, "fio", append([]string{
		"--output=" + result, // its standard output also has messages
		"--name=disk", "--ioengine=nbd", "--bs=4k", "--time_based", "--runtime=400ms", "--output-format=json",
	}, args...)...)
	cmd.Env = append(os.Environ(), "LD_PRELOAD="+plain)
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("fio: %w: %s", err, out)
	}
	out, err := os.ReadFile(result)
	if err != nil {
		return 0, err
	}
	var said struct {
		Jobs []struct{ Read, Write struct{ IOPS float64 } }
	}
	if err := json.Unmarshal(out, &said); err != nil {
		return 0, fmt.Errorf("fio: %w: %s", err, out)
	}
	if len(said.Jobs) != 1 {
		return 0, fmt.Errorf("fio has no result: %s", out)
	}
	return cmp.Or(said.Jobs[0].Read.IOPS, said.Jobs[0].Write.IOPS), nil
}

func median(all []float64) float64 {
	slices.Sort(all)
	return all[len(all)/2]
}
