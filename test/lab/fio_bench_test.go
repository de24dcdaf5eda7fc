//go:build lab

package lab

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// BenchmarkFioInGuest runs fio in a guest, in turn with its disk on one host and mirrored to another.
func BenchmarkFioInGuest(b *testing.B) {
	const name, image = "fio", "/var/lib/libvirt/images/fio.raw"
	clear := func() {
		for _, h := range hosts {
			_ = labErr("virsh", string(h), "destroy", name)
			_ = labErr("virsh", string(h), "undefine", name)
			_ = labErr("exec", string(h), "rm", "-f", image)
			_ = labErr("virsh", string(h), "pool-refresh", "default")
		}
	}
	initrd(b, name)
	lab(b, "mend")
	lab(b, "guests", "clear")
	settled(b, "host-b")
	clear()
	b.Cleanup(clear)
	lab(b, "exec", "host-b", "sh", "-c", "head -c 64M /dev/urandom >"+image+"; virsh -q pool-refresh default")
	define(b, "host-b", name, "--memory", "512", "--initrd", "initrd-fio", "--serve", guestAddress+"/24", "--disk", image, "--append", "lab.run=measure,/dev/vda")

	figure := regexp.MustCompile(`fio (\w+)=(\d+)`)
	read := func() [][]string {
		return figure.FindAllStringSubmatch(lab(b, "exec", "host-b", "cat", "/var/log/libvirt/qemu/"+name+".console"), -1)
	}
	const rounds, figures = 5, 4 // two of each operation, after one that may have begun before
	took := map[string][]time.Duration{}
	measure := func(disk string) {
		from := len(read()) + 1
		var all [][]string
		eventually(b, 3*time.Minute, "figures of fio", func() error {
			if all = read(); len(all) < from+figures {
				return errors.New("too few")
			}
			return nil
		})
		for _, f := range all[from : from+figures] {
			if n, _ := strconv.Atoi(f[2]); n > 0 { // digits only
				took[f[1]+"/"+disk] = append(took[f[1]+"/"+disk], time.Second/time.Duration(n))
			}
		}
	}
	eventually(b, 2*time.Minute, "the guest in the status", func() error {
		_, errs, code := ftctl(b, "host-b", "protect", name, "--kind", ft.MechanismMirror.String(), "--dry-run")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	for range rounds {
		measure("alone")
		must(b, "protect", name, "--kind", ft.MechanismMirror.String(), "--to", "host-c", "--yes")
		measure("mirrored")
		must(b, "unprotect", name, "--yes")
	}
	for _, what := range slices.Sorted(maps.Keys(took)) {
		b.ReportMetric(float64(median(took[what]).Microseconds()), "µs/"+what)
	}
	b.ReportMetric(0, "ns/op")
}
