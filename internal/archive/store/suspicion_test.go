package store

import (
	"bytes"
	"crypto/rand"
	"testing"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
	"ftagent/internal/base/tier"
)

const mib = 1 << 20

func TestWhichChangesAreSuspicious(t *testing.T) {
	for name, tt := range map[string]struct {
		change diskChange
		want   bool
	}{
		"most of a small disk":             {diskChange{written: 48 * mib, noise: 48 * mib, earlier: 64 * mib, replaced: 48 * mib}, true},
		"free space":                       {diskChange{written: 48 * mib, noise: 48 * mib, earlier: mib, earlierNoise: mib}, true},
		"3 GiB of a huge disk":             {diskChange{written: 3 << 30, noise: 3 << 30, earlier: 1 << 40}, true},
		"a little":                         {diskChange{written: 8 * mib, noise: 8 * mib}, false},
		"a download":                       {diskChange{written: 500 * mib, noise: 500 * mib, earlier: 10 << 30}, false},
		"an upgrade":                       {diskChange{written: 900 * mib, noise: 300 * mib, earlier: 2 << 30}, false},
		"as usual":                         {diskChange{written: 48 * mib, noise: 48 * mib, usualNoise: 20 * mib}, false},
		"an upgrade on an encrypted disk":  {diskChange{written: 900 * mib, noise: 900 * mib, earlier: 2 << 30, earlierNoise: 2000 * mib, replaced: 900 * mib}, false},
		"nearly all of an encrypted disk":  {diskChange{written: 1900 * mib, noise: 1900 * mib, earlier: 2 << 30, earlierNoise: 2 << 30, replaced: 1900 * mib}, true},
		"a new disk is filled":             {diskChange{written: 48 * mib, noise: 48 * mib, earlier: mib, replaced: mib, isNewDisk: true}, false},
		"a new disk's data is overwritten": {diskChange{written: 48 * mib, noise: 48 * mib, earlier: 64 * mib, replaced: 48 * mib, isNewDisk: true}, true},
	} {
		if got := tt.change.isSuspicious(); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestAJobBecomesUsualAtItsSecondRun(t *testing.T) {
	for _, days := range []time.Duration{1, 7, 31} {
		var peaks NoisePeaks
		for run := range 12 {
			change := diskChange{written: 1 << 30, noise: 1 << 30, usualNoise: peaks.Usual}
			if change.isSuspicious() != (run < 2) {
				t.Errorf("every %d days, run %d: got suspicious %v", days, run+1, change.isSuspicious())
			}
			peaks = peaks.with(change.noise).after(days * 24 * time.Hour)
		}
	}
}

func TestARestoreResetsWhatIsUsualOnlyOnce(t *testing.T) {
	g, _ := Store{Dir: t.TempDir()}.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
	disk := Disk{Name: "vda"}
	must(t, MakeDir(g.Dir))
	must(t, g.writeManifest(manifest{Point{Number: 1, Disks: []Disk{disk}}, stateListed}))
	must(t, g.PinForRestore(1))
	disk.Noise = NoisePeaks{Largest: mib, Usual: mib}
	for sinceRestore, want := range map[time.Duration]uint64{-time.Hour: 0, time.Hour: mib} {
		last := Point{Taken: time.Now().Add(sinceRestore), Disks: []Disk{disk}}
		if got := (&Draft{guest: g, last: last}).earlierPeaks(disk, last); got.Usual != want {
			t.Errorf("after a backup %v from the restore: got %+v, want %d", sinceRestore, got, want)
		}
	}
}

func TestSuspiciousBackupsHoldOnlyTheEarliestRestorePoints(t *testing.T) {
	g, _ := Store{Dir: t.TempDir()}.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
	must(t, MakeDir(g.Dir))
	for n := range suspicionsMax + 2 {
		must(t, g.writeManifest(manifest{Point{Number: n + 1, Taken: time.Now()}, stateListed}))
		must(t, g.recordSuspicion(n+1, 1))
	}
	points, err := g.Points()
	if got := SuspicionOf(points); err != nil || got.Held != 1 || got.Last != suspicionsMax || got.Bytes != suspicionsMax+2 {
		t.Errorf("got %+v, %v", got, err)
	}
}

// backUpImage takes a restore point of a disk with the given content, which is sent in full.
func backUpImage(t *testing.T, g Guest, content []byte) {
	t.Helper()
	draft, err := g.Draft()
	must(t, err)
	size := uint64(len(content))
	offer := stream.Offer{Mark: "mark", Disks: []stream.Disk{{Name: "vda", Bytes: size, Parts: extent.Between(0, size)}}}
	must(t, draft.Prepare(t.Context(), Pass{Offer: offer}))
	must(t, draft.Write(t.Context(), func(wanted []stream.Wanted, stored func(uint64) error) error {
		ours := make([]byte, stream.BlockBytes)
		for block := range wanted[0].Blocks.Blocks(stream.BlockBytes) {
			theirs := content[block.Offset:block.End()]
			_, err := wanted[0].Image.ReadAt(ours, int64(block.Offset))
			if err == nil && !bytes.Equal(ours, theirs) {
				_, err = wanted[0].Image.WriteAt(theirs, int64(block.Offset))
			}
			must(t, err)
		}
		return stored(size)
	}, func() {}))
	_, err = draft.Publish(t.Context(), Point{Taken: time.Now()}, nil)
	must(t, err)
}

func TestOnlyNewNoiseHoldsTheRestorePointBefore(t *testing.T) {
	tier.Check(t)
	s := Store{Dir: t.TempDir()}
	must(t, s.Create())
	g, _ := s.Guest("0a0a0a0a-1b1b-2c2c-3d3d-4e4e4e4e4e4e")
	diskOf := func(text string, noiseBytes int) []byte {
		content := bytes.Repeat([]byte(text), 24*mib/len(text))
		rand.Read(content[:noiseBytes])
		return content
	}
	photos := diskOf("text", 18*mib)
	for i, step := range []struct {
		name     string
		content  []byte
		wantHeld bool
	}{
		{name: "the first backup", content: photos},
		{name: "new text", content: diskOf("more", 0)},
		{name: "a rollback", content: photos},
		{name: "ransomware", content: diskOf("text", 18*mib), wantHeld: true},
	} {
		backUpImage(t, g, step.content)
		points, err := g.Points()
		must(t, err)
		if got := points[max(i-1, 0)].SuspiciousBytes; (got > 0) != step.wantHeld {
			t.Errorf("%s: got %d suspicious bytes, want a hold: %v", step.name, got, step.wantHeld)
		}
	}
}
