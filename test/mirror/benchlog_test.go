//go:build lab

package mirror

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/activitylog"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay/activity"
)

const (
	// nullBytes and nullLatency describe a disk that stores nothing, and has no holes.
	nullBytes   = 1 << 40
	nullLatency = 5 * time.Millisecond
	// busyLatency is that of such a disk when it is overloaded.
	busyLatency = 100 * time.Millisecond
	// A load runs for logWarmUp, in which auto has made up its mind, and is then measured for logRuns.
	logWarmUp = 10 * time.Second
	logRuns   = 10 * time.Second
)

// slowLogs is the variable that makes the relay's logs as slow as the guest's disk.
const slowLogs = "FTAGENT_TEST_SLOW_LOGS"

// slowDir takes a write and two flushes to replace a log.
type slowDir struct{ activity.Dir }

func (d slowDir) Write(uuid string, file []byte) error {
	<-time.After(3 * nullLatency)
	return d.Dir.Write(uuid, file)
}

// BenchmarkActivityLog writes to three mirrored disks at the same time, one for each mode of the log.
func BenchmarkActivityLog(b *testing.B) {
	b.Setenv(slowLogs, "1")
	for _, l := range []logLoad{
		{load{"sequential, 256 KiB", "s", 1, 256 << 10}, nullBytes},
		{load{"sequential, 4 KiB", "s", 1, blockBytes}, nullBytes},
		{load{"random in 256 MiB", "w", 1, blockBytes}, 256 << 20},
		{load{"random in 256 MiB", "w", 8, blockBytes}, 256 << 20},
		{load{"random in 1 TiB", "w", 1, blockBytes}, nullBytes},
		{load{"random in 1 TiB", "w", 8, blockBytes}, nullBytes},
	} {
		b.Run(fmt.Sprint(l.name, "x", l.depth), func(b *testing.B) {
			modes := []ft.LogMode{ft.LogNever, ft.LogAlways, ft.LogAuto}
			pairs, rates := []*pair{onNullDisks(b, nullSuffix), onNullDisks(b, nullSuffix), onNullDisks(b, nullSuffix)}, make([]float64, len(modes))
			var all sync.WaitGroup
			for i, p := range pairs {
				all.Go(func() { rates[i] = l.run(p, modes[i]) })
			}
			all.Wait()
			b.Logf("%s| %s | %d | %.0f | %.2f | %.2f |", heading("Writes", "Queue depth", "`never`, IOPS", "`always`", "`auto`"),
				l.name, l.depth, rates[0], rates[1]/rates[0], rates[2]/rates[0])
		})
	}
}

// BenchmarkDisarming measures one round of disarming for scattered hot spots, while an overloaded disk is written to.
func BenchmarkDisarming(b *testing.B) {
	p, spots := onNullDisks(b, busySuffix), activity.Extents{}
	for n := range uint64(32) {
		spots.Add(disk.Target, extent.Extent{Offset: 2 * n * activity.ExtentBytes, Length: activity.ExtentBytes})
	}
	p.logged()
	d := drive{p.here, datapath.Top(disk.Target), 4 * blockBytes}
	p.beginLoad(load{pattern: "w", depth: 4, bytes: blockBytes}, d, logRuns)
	defer p.awaitLoad(d)
	p.until("the disk is busy", func() bool { return p.record().Counters.Writes > 20 })
	done := p.disarm(spots)
	b.Logf("%d of 32 hot spots were disarmed in %v", len(done.Parts[disk.Target]), done.Took.Round(time.Millisecond))
}

func onNullDisks(b *testing.B, suffix string) *pair {
	p, ctx := newBench(b, inMemory).pair, b.Context()
	p.boot(p.folder + "/a" + suffix)
	p.must(p.insert(ctx))
	p.startReplica(p.folder + "/b" + nullSuffix)
	p.must(p.relay.Join(ctx, uuid, p.away.Target))
	p.must(p.relay.Require(ctx, uuid, 1))
	return p
}

type logLoad struct {
	load
	span int64
}

func (l logLoad) run(p *pair, mode ft.LogMode) float64 {
	ctx, stop := context.WithCancel(p.Context())
	var agent sync.WaitGroup
	defer agent.Wait()
	defer stop()
	if mode != ft.LogNever {
		agent.Go(func() { p.tendLog(ctx, mode) })
	}
	d := drive{p.here, datapath.Top(disk.Target), l.span}
	p.beginLoad(l.load, d, logWarmUp)
	p.awaitLoad(d)
	p.beginLoad(l.load, d, logRuns)
	writes, took := p.awaitLoad(d)
	return writes / took.Seconds()
}

// tendLog follows the policy as an agent does, until ctx ends.
func (p *pair) tendLog(ctx context.Context, mode ft.LogMode) {
	var policy activitylog.Policy
	for keeper := p.logTracker(); ctx.Err() == nil; clock.Sleep(ctx, activitylog.SampleInterval) {
		a := p.log()
		switch policy.Next(mode, activitylog.Sample{At: time.Now(), Status: a.Status, Usage: a.Usage, Counters: p.record().Counters}) {
		case activitylog.Bypass:
			p.must(keeper.End(p.Context(), "it is bypassed"))
			continue
		case activitylog.Renew:
			if a.Status.State != activity.Complete {
				a.Status.Header = headerFor(1, "away", nullBytes)
			}
			p.must(keeper.Renew(p.Context(), p.guest, p.disks, a.Status.Header))
			policy.Renewed()
		case activitylog.Keep:
		}
		policy.Disarmed(p.disarm(policy.ToDisarm()))
	}
}
