//go:build lab

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// Guests with encrypted, zstd and external-data images, and one whose TPM has never run, are protected and moved while they are off, and
// then start with all their data. Another encrypted one is started during its copy.
//
//test:long
//test:long-debian13
func TestUnusualGuestsThatAreOff(t *testing.T) {
	emptyLab(t)
	withSettings(t, "FTLAB_COLO_BANDWIDTH=2MiB/s")
	if err := giveSecret(firstHost, replicaHost); err != nil {
		t.Fatal(err)
	}
	var all batch
	guest := func(name string, s shape) *row {
		all = append(all, &row{name: name, number: len(all), host: firstHost, shape: &s})
		return all[len(all)-1]
	}
	rawLUKS := guest("rawluks", shape{drives: []drive{vda("raw").encrypted()}})
	qcow2LUKS := guest("qcow2luks", shape{drives: []drive{vda("qcow2").encrypted()}})
	eager := guest("eager", shape{drives: []drive{vda("qcow2").encrypted()}})
	zstd := guest("zstd", shape{drives: []drive{vda("qcow2")}})
	external := guest("external", shape{drives: []drive{vda("qcow2")}})
	unborn := guest("unborn", shape{uefi: true, devices: "<tpm model='tpm-tis'><backend type='emulator' version='2.0'/></tpm>", drives: []drive{vda("raw")}})
	type lives map[*row][]func(*row) error
	step := func(name string, of lives) {
		all.each(t, name, func(r *row) error { return inTurn(of[r]...)(r) })
		for _, r := range all {
			r.must(t)(r.name, r.err)
		}
	}
	define, off, on, rests := (*row).defineOnly, (*row).destroy, (*row).start, (*row).restsProtected
	serves := inTurn(func(r *row) error { return r.inSync(0) }, (*row).compare)
	moves := inTurn((*row).protectOff, rests, (*row).switchOver, rests, (*row).replicaHasProcess, on, serves, off, rests)

	step("a start during the copy", lives{eager: {define, during((*row).protectOff, (*row).hasDecoder, on, (*row).write), serves, off}})
	step("encrypted", lives{rawLUKS: {define, moves}, qcow2LUKS: {define, moves}})
	step("no plain data", lives{rawLUKS: {(*row).leaks}})
	step("others", lives{zstd: {define, (*row).compress, moves}, external: {define, (*row).splitOffData, moves}, unborn: {define, moves}})
	step("firmware", lives{unborn: {(*row).changeFirmware, rests}})
	if left, err := virshOn(firstHost, "list", "--name"); err != nil || strings.Contains(left, "ftagent-decoder") {
		t.Errorf("a decoder is left: %s %v", left, err)
	}
}

// defineOnly is create without a start.
func (r *row) defineOnly() error {
	err := r.createImage(r.shape.drives[0])
	doc, noXML := plainXML(r)
	if err := errors.Join(err, noXML, r.define(doc)); err != nil {
		return err
	}
	return soon(func() error { return typed("status", r.name) })
}

// convert rewrites the guest's image with some options of qemu-img, on its host.
func (r *row) convert(options string) error {
	script := fmt.Sprintf(`qemu-img convert -O qcow2 %s "$0" "$0.new" && mv "$0.new" "$0" && chmod a+rw "$0"*`, options)
	return labErr("exec", string(r.host), "sh", "-c", script, r.image(r.shape.drives[0], "qcow2"))
}

func (r *row) compress() error     { return r.convert("-c -o compression_type=zstd") }
func (r *row) splitOffData() error { return r.convert(`-o "data_file=$0.data"`) }

// hasDecoder waits until a decoder has the guest's image.
func (r *row) hasDecoder() error {
	for began := time.Now(); time.Since(began) < time.Minute; <-time.After(200 * time.Millisecond) {
		names, _ := r.virsh("list", "--name") // no other guest runs there
		if disks, _ := r.virsh("domblklist", strings.TrimSpace(names)); strings.Contains(disks, "sda") {
			return nil
		}
	}
	return errors.New("it gets no decoder")
}

func (r *row) replicaHasProcess() error {
	return soon(func() error {
		state, err := virshOn(r.replica, "domstate", r.name)
		if strings.Contains(state, "shut off") {
			return errors.New("nothing locks the images of its replica")
		}
		return err
	})
}

// changeFirmware changes the last bytes of the UEFI variables and of the TPM's state, and waits until the replica has both. It does so
// twice, because the first change may come before the update that follows each stop.
func (r *row) changeFirmware() error {
	uuid, err := r.virsh("domuuid", r.name)
	if err != nil {
		return err
	}
	filesOn := func(h ft.HostID) []string {
		return []string{outside(h, "/var/lib/libvirt/qemu/nvram/"+r.name+"_VARS.fd"), outside(h, "/var/lib/libvirt/swtpm/"+uuid+"/tpm2/tpm2-00.permall")}
	}
	for _, marker := range [][]byte{[]byte("the first change"), []byte("the second change")} {
		for _, file := range filesOn(r.host) {
			content, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			copy(content[len(content)-len(marker):], marker)
			if err := os.WriteFile(file, content, 0o600); err != nil {
				return err
			}
		}
		for _, file := range filesOn(r.replica) {
			if err := soon(func() error { return endsWith(file, marker) }); err != nil {
				return err
			}
		}
	}
	return nil
}

func endsWith(file string, marker []byte) error {
	content, err := os.ReadFile(file)
	if err == nil && !bytes.HasSuffix(content, marker) {
		err = fmt.Errorf("%s lacks %s", file, marker)
	}
	return err
}
