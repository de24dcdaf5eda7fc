package domainxml

import (
	"errors"
	"path"

	"libvirt.org/go/libvirtxml"
)

// TPMStateDir has a directory for each guest. libvirt sets up a new TPM only if that directory is empty, and gives the files to
// swtpm's user when it starts the guest.
const TPMStateDir = "/var/lib/libvirt/swtpm"

// TPMVersion returns the version of a guest's TPM, or an empty string if it has none. It returns an error if the TPM's state cannot
// be copied to another host.
func TPMVersion(all []libvirtxml.DomainTPM) (version string, err error) {
	switch {
	case len(all) == 0:
		return "", nil
	case len(all) > 1:
		return "", errors.New("it has several TPMs")
	case all[0].Backend == nil || all[0].Backend.Emulator == nil:
		return "", errors.New("its TPM is not emulated by libvirt's swtpm, and its keys stay on its host. If the guest does not use it, remove <tpm> and restart the guest")
	}
	e := all[0].Backend.Emulator
	switch {
	case e.Encryption != nil:
		return "", errors.New("the state of its TPM is encrypted with a secret of its host")
	case e.Source != nil:
		return "", errors.New("the state of its TPM is not in libvirt's own directory")
	case e.Version == "1.2":
		return e.Version, nil
	}
	return "2.0", nil
}

// TPMFile returns the path of the file in which libvirt stores a guest's TPM state.
func TPMFile(uuid, version string) string {
	if version == "1.2" {
		return path.Join(TPMStateDir, uuid, "tpm1.2", "tpm-00.permall")
	}
	return path.Join(TPMStateDir, uuid, "tpm2", "tpm2-00.permall")
}
