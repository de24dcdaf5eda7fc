//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A guest that is off is protected, loses its replica, gets another, is changed and moved, and then starts with all its data. A second
// guest is started by its owner in the middle of each step, and a third one is saved.
//
//test:long
//test:long-debian13
func TestAGuestThatIsOff(t *testing.T) {
	for _, method := range []ft.Method{ft.MethodQuorum, ft.MethodJob} {
		t.Run(string(method), func(t *testing.T) {
			emptyLab(t)
			withSettings(t, "FTLAB_FAILOVER=confirm", "FTLAB_REBUILD_AFTER=5s", "FTLAB_COLO_BANDWIDTH=2MiB/s") // so that each step has a middle
			if method == ft.MethodJob {
				for _, h := range hosts {
					withoutQuorum(t, h)
				}
			}
			liveWhileOff(t)
		})
	}
}

func liveWhileOff(t *testing.T) {
	const tpm = "<tpm model='tpm-tis'><backend type='emulator' version='2.0'/></tpm>"
	overlay := vda("qcow2")
	overlay.base = []ft.HostID{firstHost}
	quiet := &row{name: "quiet", host: firstHost, shape: &shape{uefi: true, devices: tpm, drives: []drive{overlay}}}
	eager := &row{name: "eager", number: 1, host: firstHost, shape: &shape{drives: []drive{vda("raw")}}}
	saved := &row{name: "saved", number: 2, host: firstHost, shape: &shape{drives: []drive{vda("qcow2")}}}
	type lives map[*row][]func(*row) error
	step := func(name string, all lives) {
		b := batch{quiet, eager, saved}
		b.each(t, name, func(r *row) error { return inTurn(all[r]...)(r) })
		for _, r := range b {
			r.must(t)(r.name, r.err)
		}
	}
	create, write, off, on, rests := (*row).create, (*row).write, (*row).destroy, (*row).start, (*row).restsProtected
	serves := inTurn(func(r *row) error { return r.inSync(0) }, (*row).compare, write)
	save := func(r *row) error { return r.do([]string{"managedsave", r.name}) }

	step("create", lives{quiet: {create, write, off}, eager: {create, off}, saved: {create, write, save}})
	step("protect", lives{
		quiet: {(*row).protectOff, rests},
		eager: {during((*row).protectOff, (*row).getsNewReplica, on, write), serves, off, rests},
		saved: {(*row).protectOff, rests, (*row).refusesToLeaveItsMemory},
	})
	lab(t, "crash", string(replicaHost))
	step("a new replica", lives{
		quiet: {(*row).isRebuilt},
		eager: {(*row).getsNewReplica, on, write, serves, off, rests},
		saved: {(*row).isRebuilt, on, write, serves},
	})
	step("a change", lives{
		quiet: {(*row).changeOff, (*row).replicaHasNewDisk, rests},
		eager: {(*row).changeOff, (*row).replicaHasNewDisk, on, write, serves, off, rests},
	})
	step("a move", lives{quiet: {(*row).switchWithTPM, rests}, saved: {(*row).switchOver}})
	step("a start", lives{quiet: {on, serves, (*row).hasNewMemory}, eager: {(*row).switchAndStart, serves, (*row).hasNewMemory}, saved: {serves}})
	step("the way back", lives{quiet: {off, rests, (*row).switchOver, rests, on, serves, off, rests}})
	must(t, "unprotect", quiet.name, "--yes")
	must(t, "protect", "--all", "--stopped", "--yes")
	step("protect all", lives{quiet: {(*row).checkRests}})
}

// during takes some steps while a command runs.
func during(command func(*row) error, steps ...func(*row) error) func(*row) error {
	return func(r *row) error {
		ended := make(chan error)
		go func() { ended <- command(r) }()
		err := inTurn(steps...)(r)
		return errors.Join(err, <-ended)
	}
}

func (r *row) protectOff() error {
	return typed("protect", r.name, "--to", string(replicaHost), "--yes")
}

// restsProtected waits until the guest is off on its host, and has a replica that lacks nothing.
func (r *row) restsProtected() error { return soon(r.checkRests) }

func (r *row) checkRests() error {
	var s overview.Status
	out, err := outputOf(bin("ftctl"), "--socket", socket("host-a"), "status", "-o", "json")
	if err := errors.Join(err, json.Unmarshal([]byte(out), &s)); err != nil {
		return err
	}
	i := slices.IndexFunc(s.Pairs, func(l overview.PairStatus) bool { return l.Name == r.name })
	if i < 0 {
		return errors.New("ftctl status does not show it")
	}
	l := s.Pairs[i]
	if l.Off == nil || l.Off.Host != r.host || len(l.Secondaries) == 0 || l.Protection.DefinitionChanges != "" {
		return fmt.Errorf("want it off on %s with a replica: %+v %+v", r.host, l, l.Protection)
	}
	r.replica = l.FirstSecondary().Host
	return nil
}

func (r *row) isRebuilt() error {
	return soon(func() error {
		if err := r.checkRests(); err != nil || r.replica != replicaHost {
			return err
		}
		return errors.New("its replica is still on the lost host")
	})
}

// getsNewReplica waits until the process of a new replica runs. The copy then takes four seconds.
func (r *row) getsNewReplica() error {
	for began := time.Now(); time.Since(began) < 4*time.Minute; <-time.After(200 * time.Millisecond) {
		for _, h := range hosts {
			if _, err := os.Stat(outside(h, "/var/log/libvirt/qemu/"+r.name+".log")); err == nil && h != r.host && h != r.replica {
				<-time.After(2 * time.Second)
				return nil
			}
		}
	}
	return errors.New("it gets no new replica")
}

func (r *row) refusesToLeaveItsMemory() error {
	out, err := outputOf(bin("ftctl"), "--socket", socket("host-a"), "switch", r.name, "--yes")
	if said := fmt.Sprint(out, err); err == nil || !strings.Contains(said, "would lose the memory") {
		return fmt.Errorf("want a refusal: %s", said)
	}
	return nil
}

// changeOff gives the guest more memory and a second disk.
func (r *row) changeOff() error {
	d := drive{target: "vdb", bus: "virtio", device: "/machine/peripheral/virtio-disk1/virtio-backend", format: "qcow2"}
	file := filepath.Join(dir, r.name+"-vdb.xml")
	if err := errors.Join(r.createImage(d), os.WriteFile(file, []byte(r.driveXML(d)), 0o600)); err != nil {
		return err
	}
	return r.do([]string{"setmaxmem", r.name, "48M", "--config"}, []string{"attach-device", r.name, file, "--config"})
}

func (r *row) replicaHasNewDisk() error {
	return soon(func() error {
		_, err := virshOn(r.replica, "domblkinfo", r.name, "vdb")
		return err
	})
}

func (r *row) hasNewMemory() error {
	out, err := r.virsh("dominfo", r.name)
	if err == nil && !strings.Contains(out, "49152 KiB") {
		err = fmt.Errorf("want 48 MiB:\n%s", out)
	}
	return err
}

// switchWithTPM moves the guest, and checks that the state of its TPM has come along.
func (r *row) switchWithTPM() error {
	uuid, err := r.virsh("domuuid", r.name)
	file := "/var/lib/libvirt/swtpm/" + uuid + "/tpm2/tpm2-00.permall"
	want, err2 := os.ReadFile(outside(r.host, file))
	if err := errors.Join(err, err2, r.switchOver()); err != nil {
		return err
	}
	got, err := os.ReadFile(outside(r.host, file))
	if err == nil && !slices.Equal(got, want) {
		err = errors.New("its TPM has another state")
	}
	return err
}

// switchAndStart starts the guest while its disks are compared, which takes eight seconds.
func (r *row) switchAndStart() error {
	move := func(r *row) error {
		out, err := answerTo("switch", r.name, "--yes")
		if err == nil && !strings.Contains(out, "was started in the meantime") {
			err = fmt.Errorf("want it to notice the start:\n%s", out)
		}
		return err
	}
	later := func(*row) error { <-time.After(3 * time.Second); return nil }
	err := during(move, later, (*row).start)(r)
	r.host, r.replica = r.replica, r.host
	return err
}
