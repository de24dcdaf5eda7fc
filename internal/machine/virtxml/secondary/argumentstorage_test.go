package secondary

import (
	"strings"
	"testing"
	"testing/fstest"

	"ftagent/internal/machine/virtxml/xmltest"
)

func TestStorageInQEMUArgumentsIsRefused(t *testing.T) {
	for line, wantRefused := range map[string]bool{
		"-drive file=/images/data.img,if=none,id=data -device nvme,drive=data,serial=1": true,
		"--drive file=/images/data.img,readonly=off":                                    true,
		`-blockdev {"driver":"file","node-name":"data","filename":"/images/data.img"}`:  true,
		"-hdb /images/data.img":                                                          true,
		"-virtfs local,path=/srv,mount_tag=srv":                                          true,
		"-device nvdimm,memdev=log":                                                      true,
		`-device {"driver":"vhost-user-blk-pci","chardev":"data"}`:                       true,
		"-drive file=/images/seed.iso,media=cdrom":                                       false,
		"-drive if=pflash,readonly=on,file=/usr/share/code.fd":                           false,
		`-blockdev {"driver":"file","read-only":true,"filename":"/images/seed.img"}`:     false,
		"-fw_cfg name=opt/com.coreos/config,file=/etc/web.ign -cpu host -device usb-kbd": false,
		"-name drive -incoming defer":                                                    false,
		strings.Join(new(Definition).quorumArgs(exportName), " "):                        false,
	} {
		commandLine := "<qemu:commandline xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>"
		for arg := range strings.FieldsSeq(line) {
			commandLine += "<qemu:arg value='" + arg + "'/>"
		}
		doc := strings.Replace(xmltest.DefinitionWith("", ""), "</domain>", commandLine+"</qemu:commandline></domain>", 1)
		if why := unfitReasons(doc, fstest.MapFS{}).Any; (why != "") != wantRefused {
			t.Errorf("%s: got %q, want refused: %v", line, why, wantRefused)
		}
	}
}
