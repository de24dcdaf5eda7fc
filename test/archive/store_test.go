//go:build lab

package archive

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/archive/store/storetest"
	"ftagent/internal/archive/stream"
	"ftagent/internal/base/extent"
)

var monday = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

// history takes a point of two disks each second, and returns the first disk of each.
func (r *rig) history(count int) map[int][]byte {
	r.start(4*mib, mib)
	all := map[int][]byte{}
	for n := range count {
		r.clock = monday.Add(time.Duration(n) * time.Second)
		r.write(int64(n)*4*block, noise(mib))
		point := r.pullEqual("history", mib)
		all[point.Number] = r.content(point, 0)
	}
	return all
}

func (r *rig) wantSound(want map[int][]byte) {
	r.Helper()
	must(r, r.guest.Check(r.Context(), time.Now(), 0))
	for _, p := range r.points() {
		if p.Damaged != "" || want[p.Number] != nil && !bytes.Equal(r.content(p, 0), want[p.Number]) {
			r.Fatalf("point %d is wrong: %+v", p.Number, p)
		}
		must(r, r.guest.Verify(r.Context(), p))
	}
}

// A crash can leave any of the states between two steps of a merge or of a listing.
func TestACrashBetweenTwoSteps(t *testing.T) {
	for name, script := range map[string]string{
		"before the rename of a fold":    "cp ../../unfolded/00000003-vda.qcow2 .; touch fold-00000003-vda.qcow2",
		"before the manifest of a point": "cp ../../unfolded/00000004-* ../../draft.json .; rm 00000004.json",
		"before the next draft":          "cp ../../draft.json .",
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			want := r.history(4)
			draft, err := r.guest.Draft()
			must(t, err)
			draft.Number, draft.Disks = 4, r.points()[3].Disks
			saved, _ := json.Marshal(draft)
			must(t, os.WriteFile(r.file("draft.json"), saved, 0o600))
			run(t, "cp", "-a", r.guest.Dir, r.file("unfolded"))
			r.tidy(keepAll)
			run(t, "sh", "-ec", "cd $0; "+script, r.guest.Dir)
			r.own()
			r.wantSound(want)
			r.read.Store(0)
			r.pullEqual("after the crash", 0)
			r.tidy(keepAll)
			if r.wantSound(want); r.read.Load() > 0 || len(r.chain(r.points()[2], 0).Files) != 2 {
				t.Errorf("%d bytes were read again, and point 3 has %v", r.read.Load(), r.chain(r.points()[2], 0))
			}
		})
	}
}

// own does what the start of the service does.
func (r *rig) own() {
	release, err := r.store.Own()
	must(r, err)
	release()
}

func (r *rig) damaged() (numbers []int) {
	for _, p := range r.points() {
		if p.Damaged != "" {
			numbers = append(numbers, p.Number)
		}
	}
	return numbers
}

func flipBit(t testing.TB, file string, offset int) {
	content, err := os.ReadFile(file)
	must(t, err)
	must(t, overwrite(file, int64(offset), []byte{content[offset] ^ 1}))
}

// Points 2, 3, 5 and 9 rest on point 1, 4 on 3, 6 and 7 on 5, and 8 on 7. Then 1 to 5 expire.
func TestAFlippedBitDamagesExactlyThePointsThatNeedIt(t *testing.T) {
	r := newRig(t)
	contents := r.history(9)
	for _, test := range []struct {
		rule   store.Rule
		file   string
		offset int
		want   []int
	}{
		{keepAll, "00000002-vda.qcow2", mib / 2, []int{2}},
		{keepAll, "00000003-vdb.qcow2", 1000, []int{3, 4}},
		{keepAll, "00000005-vda.qcow2", 0, []int{5, 6, 7, 8}},
		{keepAll, "00000005.xml", 10, []int{5}},
		{store.Rule{Every: time.Second, All: 3 * time.Second}, "00000005-vda.qcow2", mib / 2, []int{6, 7, 8}},
	} {
		r.tidy(test.rule)
		flipBit(t, filepath.Join(r.guest.Dir, test.file), test.offset)
		must(t, r.guest.Check(t.Context(), time.Now(), 0))
		if r.tidy(test.rule); !slices.Equal(r.damaged(), test.want) {
			t.Errorf("%s: got the damaged points %v, want %v", test.file, r.damaged(), test.want)
		}
		flipBit(t, filepath.Join(r.guest.Dir, test.file), test.offset)
		r.wantSound(contents)
	}
}

func TestPointsAreCompressedAndExpiryWritesNothing(t *testing.T) {
	r := newRig(t)
	r.start(1 << 40)
	for n := range int64(3) {
		r.clock = monday.Add(time.Duration(n) * time.Second)
		for spot := range int64(16) {
			r.write(spot<<36+n*mib, bytes.Repeat([]byte("text"), mib/4))
		}
		r.pull()
	}
	r.tidy(keepAll)
	r.store.KeepFree = math.MaxUint64
	r.guest, _ = r.store.Guest(uuid)
	must(t, r.guest.Expire(store.Rule{}))
	inventory, err := r.guest.Inventory()
	left, _ := filepath.Glob(r.guest.Dir + "/0000000[12]*")
	if err != nil || len(left) != 2 || inventory.Bytes()[3] > mib {
		t.Errorf("got %v, %v and %v; want the image and the manifest of point 1, and less than 1 MiB", left, inventory.Bytes(), err)
	}
}

func TestRotIsFoundAndNotInherited(t *testing.T) {
	for name, find := range map[string]func(*rig) error{
		"by a check": func(r *rig) error { return r.guest.Check(r.Context(), time.Now(), 0) },
		"by a fold":  func(r *rig) error { return storetest.Tidy(r.Context(), r.guest, keepAll) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.history(3)
			must(t, overwrite(r.guest.File(2, "-vda.qcow2"), mib/2, noise(8)))
			must(t, find(r))
			r.pullEqual("after the damage", 2*mib)
			if damaged := r.damaged(); !slices.Equal(damaged, []int{2, 3}) {
				t.Errorf("damaged: %v, want 2 and 3", damaged)
			}
			r.tidy(store.Rule{})
			if left := r.points(); len(left) != 1 {
				t.Errorf("%d points are left, want the damaged ones to expire", len(left))
			}
		})
	}
}

// That is how the manual ends the warning about damaged points.
func TestDamagedPointsCanBeDeletedByHand(t *testing.T) {
	r := newRig(t)
	want := r.history(3)
	must(t, overwrite(r.guest.File(2, "-vda.qcow2"), mib/2, noise(8)))
	must(t, r.guest.Check(t.Context(), time.Now(), 0))
	r.pullEqual("after the damage", 2*mib)
	files, err := filepath.Glob(r.guest.Dir + "/0000000[23]*")
	must(t, err)
	for _, file := range files {
		must(t, os.Remove(file))
	}
	r.pullEqual("after the deletion", mib)
	r.wantSound(want)
	r.tidy(store.Rule{})
	if r.wantSound(want); len(r.points()) != 1 {
		t.Errorf("got %+v, want only the newest point", r.points())
	}
}

func TestAFileThatWasTouchedIsCheckedAtOnce(t *testing.T) {
	for name, touch := range map[string]func(file string) error{
		"removed":   os.Remove,
		"truncated": func(file string) error { return os.Truncate(file, mib/2) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.history(3)
			must(t, touch(r.guest.File(2, "-vda.qcow2")))
			var checked []time.Time
			for range 2 {
				must(t, r.guest.Check(t.Context(), time.Now(), math.MaxInt64))
				checked = append(checked, r.points()[1].Checked)
			}
			if all := r.points(); all[0].Damaged != "" || !all[0].Checked.Equal(all[0].Taken) || all[2].Damaged == "" || !checked[0].Equal(checked[1]) {
				t.Errorf("got %+v, want only point 2 checked, once, and point 3 damaged with it", all)
			}
			r.pullEqual("after the damage", 2*mib)
		})
	}
}

func TestRotThatNoCheckHasFoundIsNotExported(t *testing.T) {
	r := newRig(t)
	r.history(3)
	must(t, overwrite(r.guest.File(2, "-vda.qcow2"), mib/2, noise(8)))
	for _, p := range r.points() {
		dir := filepath.Join(t.TempDir(), "db")
		_, err := restore.Export(t.Context(), restore.Request{Guest: r.guest, Point: p, Name: "db"}, dir)
		if p.Number == 1 {
			must(t, err)
		} else if !errors.Is(err, store.ErrDamaged) || !strings.Contains(err.Error(), "00000002-vda.qcow2") || restore.CheckUnused(dir) != nil {
			t.Errorf("point %d: %v, want the rotten file named, and nothing written", p.Number, err)
		}
	}
}

func TestARestoredGuestHoldsItsPoint(t *testing.T) {
	r := newRig(t)
	want := r.history(6)
	defined := r.chain(r.points()[2], 0)
	must(t, errors.Join(store.MakeDir(r.guest.RestoredDir("db")), r.guest.Pin("db", 3, defined.Files)))
	r.tidy(store.Rule{})
	if r.wantSound(want); len(r.points()) != 2 || !bytes.Equal(r.asDefined(defined), want[3]) {
		t.Errorf("got %+v, want 3 and 6, and the guest's disk as it was", r.points())
	}
	must(t, os.RemoveAll(r.guest.RestoredDir("db")))
	r.tidy(store.Rule{})
	if left, _ := filepath.Glob(r.guest.Dir + "/0000000[1-5]*"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// asDefined reads a plain chain whose files are all named, as in a guest's definition.
func (r *rig) asDefined(chain store.Chain) []byte {
	must(r, errors.Join(os.RemoveAll(r.file("raw")), chain.Flatten(r.Context(), r.file("raw"), "raw")))
	content, err := os.ReadFile(r.file("raw"))
	must(r, err)
	return content
}

// files returns the content of the first two points, and of all that is outside of the guest's directory.
func (r *rig) files() map[string]string {
	all := map[string]string{}
	filepath.WalkDir(r.dir, func(path string, _ os.DirEntry, _ error) error {
		if filepath.Dir(path) != r.guest.Dir || filepath.Base(path) < "00000003" {
			content, _ := os.ReadFile(path)
			all[path] = string(content)
		}
		return nil
	})
	return all
}

func TestALyingHostChangesNoPoint(t *testing.T) {
	r := newRig(t)
	want := r.history(2)
	// Each block that it sends is the header of an image whose backing file is outside.
	run(t, "qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", r.store.Passphrase, r.file("header"), "1M")
	header, _ := os.ReadFile(r.file("header"))
	r.tidy(keepAll)
	before := r.files()
	for _, lie := range []struct {
		name   string
		change func(*stream.Offer)
		listed bool
	}{
		{"a path as a disk", func(o *stream.Offer) { o.Disks[0].Name = "/../../x" }, false},
		{"an earlier point as a disk", func(o *stream.Offer) { o.Disks[0].Name = "/../00000001-vda" }, false},
		{"a disk twice", func(o *stream.Offer) { o.Disks = append(o.Disks, o.Disks...) }, false},
		{"no disk", func(o *stream.Offer) { o.Disks = nil }, false},
		{"a huge disk", func(o *stream.Offer) { o.Disks[0].Bytes = 1 << 62 }, false},
		{"a part that wraps", func(o *stream.Offer) { o.Disks[0].Parts = extent.Set{{Offset: block, Length: 1<<64 - block}} }, false},
		{"a hole outside", func(o *stream.Offer) { o.Disks[0].Holes = extent.Between(0, 8*mib) }, false},
		{"changes of other disks", func(o *stream.Offer) { o.Tracked = true }, false},
		{"no definition", func(o *stream.Offer) { o.Definition = "<domain" }, false},
		{"a huge definition", func(o *stream.Offer) { o.Definition += strings.Repeat(" ", mib) }, false},
		{"other data", func(*stream.Offer) {}, true},
		{"a smaller disk", func(o *stream.Offer) { o.Disks[0].Bytes = mib }, true},
		{"another disk", func(o *stream.Offer) { o.Disks[0].Name = "vdz" }, true},
	} {
		liar := r.lyingMember(func(conn *stream.Conn) {
			offer := stream.Offer{Mark: "../m", Definition: definition, Disks: []stream.Disk{{Name: "vda", Bytes: 4 * mib, Parts: extent.Between(0, mib)}}}
			lie.change(&offer)
			conn.Send(offer)
			conn.Supply(offer.Disks, func(_ int, p []byte, _ uint64) error { copy(p, header); return nil })
			conn.Send(stream.End{Exact: true})
		})
		if _, _, err := r.tryPullFrom(liar); lie.listed != (err == nil) {
			t.Errorf("%s: %v", lie.name, err)
		}
		r.tidy(store.Rule{All: time.Hour})
		if !maps.Equal(r.files(), before) {
			t.Fatalf("%s has changed a file", lie.name)
		}
	}
	r.wantSound(want)
	r.pullEqual("an honest host again", 2*mib)
}

func TestAnExportInTheOriginalFormat(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		r := newRig(t)
		r.encrypted = encrypted
		r.history(2)
		must(t, store.MakeDir(r.guest.RestoredDir("booted")))
		guest, err := restore.Export(t.Context(), restore.Request{Guest: r.guest, Point: r.points()[1], Name: "db", OriginalFormat: true}, r.file("export"))
		must(t, err)
		driver := map[bool]string{false: "raw", true: "luks,key-secret=s"}[encrypted]
		run(t, "qemu-img", "compare", "-U", "--object", "secret,id=s,file="+r.store.Passphrase, "--image-opts",
			"driver=raw,file.filename="+r.file("vda"), "driver="+driver+",file.filename="+guest.Images[0].File)
		run(t, "grep", `<driver name="qemu" type="raw"`, r.file("export/guest.xml"))
		if len(guest.Notes) != 1 || !strings.Contains(guest.Notes[0], "the writes of the recovery instance in "+r.guest.RestoredDir("booted")) {
			t.Errorf("got the notes %q, want one about the guest that was booted", guest.Notes)
		}
	}
}
