package secondary

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ftagent/internal/machine/virtxml/xmltree"
)

// libvirt passes the arguments in <qemu:commandline> to QEMU without understanding them. Storage that they add is not among the
// guest's disks, and so is not replicated. This file finds such arguments.

// storageOptions lists the options of QEMU that give a guest access to files of the host. -readconfig may contain any of them.
var storageOptions = []string{
	"blockdev", "drive", "fda", "fdb", "fsdev", "hda", "hdb", "hdc", "hdd", "mtdblock", "pflash", "readconfig", "sd", "tpmdev", "virtfs",
}

var (
	// storageDevice matches the value of a -device option that stores data without any of the storageOptions.
	storageDevice = regexp.MustCompile(`(?:^|driver=|"driver":\s*")(nvdimm|virtio-pmem|cxl-type3|uefi-vars|vfio-|usb-host|vhost-scsi|vhost-user-(?:blk|fs|scsi))`)
	// keepsNoWrites matches the value of an option whose file the guest cannot change, in both of QEMU's syntaxes.
	keepsNoWrites = regexp.MustCompile(`(?:^|,)(?:(?:readonly|read-only|snapshot|unarmed)=(?:on|true|yes)|readonly|media=cdrom)(?:,|$)|"(?:read-only|unarmed)":\s*true`)
)

// storageInArguments returns an error for each argument in a definition's <qemu:commandline> that adds writable storage. The
// arguments of ftagent's own COLO pairs are left out.
func storageInArguments(domain *xmltree.Tag) (errs []error) {
	args := domain.All("qemu:commandline|commandline/qemu:arg|arg") // libvirt writes the prefix, and package libvirtxml does not.
	for i := 0; i+1 < len(args); i++ {
		option, value := args[i].Get("@value"), args[i+1].Get("@value")
		name := strings.TrimLeft(option, "-") // QEMU accepts one or two hyphens.
		if name == option || isOwnArgument(option, value) || keepsNoWrites.MatchString(value) {
			continue
		}
		if slices.Contains(storageOptions, name) || name == "device" && storageDevice.MatchString(value) {
			errs = append(errs, fmt.Errorf("its QEMU argument %s adds storage that is not replicated; only a <disk> is", option))
		}
	}
	return errs
}
