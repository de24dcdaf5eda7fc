//go:build lab

package scenarios

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
)

// The guests of the lab run lab/guest/writer.s, which says on its console what it has found and written.

// prelude begins each script of an owner.
const prelude = `set -e; uuid=$1 argument=$2 images=/var/lib/libvirt/images
v() { timeout 45 virsh -q "$@"; }
pid() { cat /run/libvirt/qemu/$(v domname $uuid).pid; }
is_off() { v list --inactive --without-managed-save --uuid | grep -q $uuid; }
`

// scripts has the actions that are more than a verb of virsh. The second disk is on SCSI, because the guest would never release a PCI device.
var scripts = map[Action]string{
	Create: `image=$images/$argument.qcow2
test ! -e $image
cat >/run/life.xml <<END
<domain type='qemu'>
  <name>$argument</name><uuid>$uuid</uuid><memory unit='MiB'>32</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <features><acpi/></features>
  <devices>
    <controller type='usb' model='none'/><controller type='scsi' model='virtio-scsi'/><memballoon model='none'/>
    <serial type='file'><source path='/var/log/libvirt/qemu/$uuid.console' append='on'/></serial>
    <disk type='file'><driver type='qcow2' cache='none'/><source file='$image'/><target dev='vda'/><boot order='1'/></disk>
    <interface type='bridge'><source bridge='br0'/><model type='virtio'/><rom enabled='no'/></interface>
  </devices>
</domain>
END
v define /run/life.xml
qemu-img convert -f raw -O qcow2 /run/lab/shared/writer $image
qemu-img resize -q $image 8M
v start $uuid`,
	Shutdown:         `v shutdown $uuid; for i in $(seq 25); do v list --uuid | grep -q $uuid || exit 0; sleep 0.2; done; exit 1`,
	Define:           `v dumpxml --inactive $uuid | sed '/<metadata>/,/<\/metadata>/d' >/run/life.xml; v define /run/life.xml`,
	Undefine:         `files=$(v domblklist $uuid | awk '{print $2}'); v destroy $uuid || true; v undefine $uuid --managed-save; rm -f $files`,
	Attach:           `v domstate $uuid | grep -q running; qemu-img create -q $images/$argument 8M; v attach-disk $uuid $images/$argument sdb --persistent --cache none`,
	AttachLive:       `v domstate $uuid | grep -q running; qemu-img create -q $images/$argument 8M; v attach-disk $uuid $images/$argument sdb --live --cache none`,
	Detach:           `v domstate $uuid | grep -q running; v detach-disk $uuid sdb --persistent || v detach-disk $uuid sdb --live`,
	RemoveDefinition: `v destroy $uuid || true; v undefine $uuid --keep-nvram --keep-tpm --managed-save --snapshots-metadata --checkpoints-metadata`,
	Kill:             `kill -9 $(pid)`,
	Terminate:        `kill -TERM $(pid)`,
	AllowStart:       `ftagent allow-start $(v domname $uuid)`,

	Hang:     `kill -STOP $(pid)`,
	Release:  `kill -CONT $(pid)`,
	HangDisk: `echo "the lab cannot make the disk of one guest hang"; exit 1`,
	// The guest would report an error that it receives as damage, so its process must have the error policy.
	FailDisk: `v dumpxml $uuid | grep -q "error_policy='stop'"; p=$(pid)
setpriv --reuid $(stat -c %u /proc/$p) --regid $(stat -c %g /proc/$p) --clear-groups prlimit --pid $p --fsize=300000`,

	AttachOff: `is_off; if v domblklist $uuid | grep -q sdb; then exit 1; fi
qemu-img create -q $images/$argument 8M; qemu-io -f raw -c 'write -q -P 7 1M 1M' $images/$argument; v attach-disk $uuid $images/$argument sdb --config --cache none`,
	DetachOff: `is_off; v detach-disk $uuid sdb --config`,
	AddMemory: `is_off; v setmaxmem $uuid $(v dominfo $uuid | awk '/^Max memory/ {print $3 + 1024}') --config`,
	WriteOff:  `is_off; qemu-io -c "write -q -P $(($$ % 256)) 8188k 4k" $(v domblklist $uuid | awk '/vda/ {print $2}')`,
}

func (w *labWorld) Act(on ft.HostID, uuid string, action Action, argument string) error {
	if action == Create {
		w.images[uuid] = argument + ".qcow2"
	}
	script := cmp.Or(scripts[action], "v "+string(action)+" $uuid $argument")
	return lab("exec", string(on), "sh", "-c", prelude+script, "sh", uuid, argument)
}

var roleInMetadata = regexp.MustCompile(`<(?:\w+:)?pair [^>]*role=.(\w+)`)

// wasInSync matches the metadata of a replica whose copy has finished, and those of a former primary.
var wasInSync = regexp.MustCompile(`<(?:\w+:)?pair [^>]*state=.(?:un)?protected`)

// Copies reads libvirt's files, because a host may be off.
func (w *labWorld) Copies(uuid string) (all []Copy) {
	for _, h := range Hosts {
		var live string
		if !w.off[h] {
			live = definitionIn(filepath.Join(w.dir, "run", string(h), "libvirt/qemu"), uuid)
		}
		if doc := cmp.Or(live, definitionIn(w.file(h, "libvirt/qemu"), uuid)); doc != "" {
			role := roleInMetadata.FindStringSubmatch(doc)
			c := Copy{Host: h, Active: live != "", Marked: role != nil, Replica: role != nil && role[1] == "secondary"}
			c.Complete = slices.Contains(w.Images(h), w.images[uuid]) && (!c.Replica || wasInSync.MatchString(doc))
			all = append(all, c)
		}
	}
	return all
}

func definitionIn(dir, uuid string) string {
	files, _ := filepath.Glob(dir + "/*.xml")
	for _, file := range files {
		if doc, _ := os.ReadFile(file); bytes.Contains(doc, []byte("<uuid>"+uuid)) {
			return string(doc)
		}
	}
	return ""
}

func (w *labWorld) Images(on ft.HostID) (all []string) {
	files, _ := os.ReadDir(w.file(on, "lib/libvirt/images"))
	for _, f := range files {
		all = append(all, imageName(f.Name()))
	}
	return all
}

var record = regexp.MustCompile(`([BWLE])([0-9a-f]{8})\n`)

// Accesses orders the lines of all consoles by their numbers, since they have no times.
func (w *labWorld) Accesses(uuid string) (all []Access) {
	for _, h := range Hosts {
		for _, line := range record.FindAllStringSubmatch(w.newLines(w.file(h, "log/libvirt/qemu/"+uuid+".console")), -1) {
			switch n := w.version(uuid, line[2], line[1] == "B"); line[1] {
			case "B":
				all = append(all, Access{Host: h, Image: w.images[uuid], Found: n})
			case "W":
				all = append(all, Access{Host: h, Image: w.images[uuid], Found: n - 1, Flushed: n})
			case "L":
				w.damage = fmt.Errorf("%s on %s has lost record %d", w.images[uuid], h, n)
			case "E":
				w.damage = fmt.Errorf("%s on %s has an I/O error at record %d", w.images[uuid], h, n)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Access) int { return cmp.Compare(a.Found, b.Found) })
	return all
}

// version returns that of a record. Each ftctl restore lets one boot go back to an earlier record.
func (w *labWorld) version(uuid, record string, isBoot bool) uint64 {
	n, _ := strconv.ParseUint(record, 16, 64)
	if isBoot && n+w.shift[uuid] < w.newest[uuid] && w.rollbacks.Load() > 0 {
		w.rollbacks.Add(-1)
		w.shift[uuid] = w.newest[uuid] - n
	}
	w.newest[uuid] = max(w.newest[uuid], n+w.shift[uuid])
	return n + w.shift[uuid]
}

// newLines returns the whole lines that a console has gained, without the dots of the guest's timer.
func (w *labWorld) newLines(console string) string {
	text, _ := os.ReadFile(console)
	from, to := w.read[console], bytes.LastIndexByte(text, '\n')+1
	if w.read[console] = to; from > to { // libvirt has emptied it
		from = 0
	}
	return strings.ReplaceAll(string(text[from:to]), ".", "")
}

func (w *labWorld) Damage() error { return w.damage }
