//go:build lab

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

const (
	sector  = 512
	cluster = 64 << 10 // of qcow2
	mib     = 1 << 20
)

// A model is what a disk must read as. The test fills whole sectors with one byte, so it has a byte for each sector.
type model struct {
	drive
	sectors []byte
}

func (m *model) size() int { return len(m.sectors) * sector }

func (m *model) fill(e extent) {
	copy(m.sectors[e.at/sector:], bytes.Repeat([]byte{e.value}, e.length/sector))
}

// An extent is a range of a disk that has one value in all bytes.
type extent struct {
	at, length int
	value      byte
}

func (e extent) String() string { return fmt.Sprintf("-P %#x %d %d", e.value, e.at, e.length) }

// done returns qemu-io's line for a request that has succeeded.
func (e extent) done(verb string) string {
	return fmt.Sprintf("%s %d/%[2]d bytes at offset %d\n", verb, e.length, e.at)
}

// differs returns qemu-io's line for a read that has found another value.
func (e extent) differs() string {
	return fmt.Sprintf("Pattern verification failed at offset %d, %d bytes\n", e.at, e.length)
}

// extents returns the whole disk.
func (m *model) extents() (all []extent) {
	for i, value := range m.sectors {
		if i == 0 || value != m.sectors[i-1] {
			all = append(all, extent{at: i * sector, value: value})
		}
		all[len(all)-1].length += sector
	}
	return all
}

// qemuIO runs commands of qemu-io on a device of the guest, so they take the same path as its own requests. The monitor
// reports no error if one fails, and most versions of QEMU print the results to their log: the caller must look for them.
func (r *row) qemuIO(m *model, commands ...string) (string, error) {
	script := make([]string, len(commands))
	for i, c := range commands {
		script[i] = fmt.Sprintf(`qemu-monitor-command %s --hmp 'qemu-io -d %s "%s"'`, r.name, m.device, c)
	}
	before, err := r.qemuLog()
	if err != nil {
		return "", err
	}
	out, err := r.virsh(strings.Join(script, ";"))
	if err != nil {
		return "", err
	}
	after, err := r.qemuLog()
	return strings.ReplaceAll(out, "\r", "") + "\n" + after[min(len(before), len(after)):], err
}

func (r *row) qemuLog() (string, error) {
	log, err := os.ReadFile(outside(r.host, "/var/log/libvirt/qemu/"+r.name+".log"))
	return string(log), err
}

// value returns the byte that the guest writes to a disk in this round. It differs from those of its other disks and
// rounds and of the guests next to it, and from zero and oldData.
func (r *row) value(disk int) byte { return byte(1 + (r.number*16+disk*8+r.rounds)%(oldData-1)) }

// write does a round of requests on each disk, and changes a variable of the firmware. Nothing is flushed: a replica must
// have every write that was acknowledged.
func (r *row) write() error {
	r.rounds++
	for i, m := range r.disks {
		if m.readOnly {
			continue
		}
		if err := r.writeRound(m, r.value(i)); err != nil {
			return fmt.Errorf("%s: %w", m.target, err)
		}
	}
	return errors.Join(r.compare(), r.changeVariables())
}

// writeRound writes to a MiB of its own, which holds oldData, and over what the round before has written.
func (r *row) writeRound(m *model, value byte) error {
	here, before := r.rounds*mib, (r.rounds-1)*mib
	writes := []struct {
		extent
		zeros string // the options for a request to write zeros, which has no data
	}{
		{extent: extent{here, 6 * cluster, value}},
		{extent: extent{here + 6*cluster, cluster, 0}},
		{extent: extent{here + 7*cluster, cluster, 0}, zeros: "-z"},
		{extent: extent{here + 8*cluster, cluster, 0}, zeros: "-z -u"},
		{extent: extent{here + 9*cluster + sector, 3 * sector, value}}, // the rest of these two clusters stays
		{extent: extent{here + 10*cluster + 4096, 4096, 0}, zeros: "-z"},
		{extent: extent{before, cluster, value}},
		{extent: extent{before + cluster, cluster, 0}, zeros: "-z -u"},
		{extent: extent{m.size() - sector, sector, value}},
	}
	discards := []extent{{at: here + 5*cluster, length: cluster}, {at: here + 12*cluster, length: cluster}, {at: before + 3*cluster, length: cluster}}

	var commands, want []string
	for _, w := range writes {
		command := "write " + w.String()
		if w.zeros != "" {
			command = fmt.Sprintf("write %s %d %d", w.zeros, w.at, w.length)
		}
		commands, want = append(commands, command), append(want, w.done("wrote"))
		m.fill(w.extent)
	}
	for _, d := range discards {
		commands = append(commands, fmt.Sprintf("discard %d %d", d.at, d.length), "read "+d.String())
		want = append(want, d.done("discard"), d.done("read"))
	}
	out, err := r.qemuIO(m, commands...)
	if err != nil {
		return err
	}
	for _, line := range want {
		if !strings.Contains(out, line) {
			return fmt.Errorf("QEMU has not acknowledged %q:\n%s", line, out)
		}
	}
	// A discard may zero its range or do nothing. Whichever the guest reads now, it must read from then on, on any host.
	for _, d := range discards {
		if !strings.Contains(out, d.differs()) {
			m.fill(d)
		}
	}
	return nil
}

// put does one write.
func (r *row) put(m *model, e extent) error {
	m.fill(e)
	out, err := r.qemuIO(m, "write "+e.String())
	if err == nil && !strings.Contains(out, e.done("wrote")) {
		err = fmt.Errorf("QEMU has not acknowledged %v on %s: %s", e, m.target, out)
	}
	return err
}

// waitingWrite is a write that may have to wait, to the first disk.
func (r *row) waitingWrite() extent { return extent{14 * cluster, cluster, r.value(0)} }

// beginWrite starts it. Unlike the writes of a round it leaves the monitor free meanwhile, as a guest's write does.
func (r *row) beginWrite() error {
	r.disks[0].fill(r.waitingWrite())
	_, err := r.qemuIO(r.disks[0], "aio_write "+r.waitingWrite().String())
	return err
}

// endWrite waits until it is acknowledged.
func (r *row) endWrite() error {
	return soon(func() error {
		log, err := r.qemuLog()
		if line := r.waitingWrite().done("wrote"); err == nil && !strings.Contains(log, line) {
			err = fmt.Errorf("QEMU has not acknowledged %q:\n%s", line, log[max(0, len(log)-500):])
		}
		return err
	})
}

// compare reads every byte of every disk through the guest's QEMU.
func (r *row) compare() error {
	var errs []error
	for _, m := range r.disks {
		if err := r.compareDisk(m); err != nil {
			errs = append(errs, fmt.Errorf("%s on %s: %w", m.target, r.host, err))
		}
	}
	return errors.Join(errs...)
}

func (r *row) compareDisk(m *model) error {
	commands := []string{"length"}
	for _, e := range m.extents() {
		commands = append(commands, "read "+e.String())
	}
	out, err := r.qemuIO(m, commands...)
	if err != nil {
		return err
	}
	size := fmt.Sprintf("%d MiB", m.size()/mib)
	if !regexp.MustCompile(`(?m)^` + size + `$`).MatchString(out) {
		return fmt.Errorf("want a size of %s: %.100s", size, strings.TrimSpace(out))
	}
	var wrong []string
	for _, e := range m.extents() {
		if !strings.Contains(out, e.done("read")) {
			return fmt.Errorf("QEMU has not read %v:\n%s", e, out)
		}
		if strings.Contains(out, e.differs()) {
			dump, _ := r.qemuIO(m, fmt.Sprintf("read -v %d 4", e.at)) // only for the message
			first, _, _ := strings.Cut(strings.TrimSpace(dump), "\n")
			wrong = append(wrong, fmt.Sprintf("%d bytes at %d are not all %#02x: %s", e.length, e.at, e.value, first))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("wrong data:\n%s", strings.Join(wrong, "\n"))
	}
	return nil
}
