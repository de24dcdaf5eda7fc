package setup

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft/exit"
)

// sharedKeyWarning is the warning for a cluster whose CA issues no separate certificates for QEMU.
const sharedKeyWarning = "QEMU has the host's key, so a guest that escapes into it controls the cluster. ftctl ca rotate gives QEMU a key of its own."

// ffdhe2048 is the Diffie-Hellman group of that name from RFC 7919.
//
//go:embed dh-params.pem
var ffdhe2048 []byte

// dhParams returns the file with QEMU's Diffie-Hellman parameters. Without it, each QEMU that starts a TLS server generates its
// own prime. That can take seconds, during which a guest's writes wait if its replica is being restarted.
func dhParams() pki.File { return publicFile("etc/pki/qemu/dh-params.pem", ffdhe2048) }

func (m *Machine) root() string { return filepath.Join("/", m.Root) }

// libvirtFiles returns the certificate files of libvirt and QEMU, with paths relative to the root directory. It warns if QEMU
// has no key of its own.
func (m *Machine) libvirtFiles(creds credentials) ([]pki.File, error) {
	if creds.QEMUCert == nil {
		m.warn(sharedKeyWarning)
	}
	return creds.Files()
}

// writeLibvirt writes the certificate files of libvirt and QEMU. It keeps existing Diffie-Hellman parameters.
func (m *Machine) writeLibvirt(creds credentials) error {
	files, err := m.libvirtFiles(creds)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(m.root(), dhParams().Path)); errors.Is(err, fs.ErrNotExist) {
		files = append(files, dhParams())
	}
	for _, f := range underDir(m.root(), files) {
		if err := writeFile(f); err != nil {
			return err
		}
	}
	return nil
}

// checkLibvirtFiles returns an error if --libvirt would replace certificates or keys that ftagent has not issued. It is called
// before anything is changed, and before the join token is used.
func (m *Machine) checkLibvirtFiles() error {
	file, err := m.ownersLibvirtFile()
	if err != nil || file == "" {
		return err
	}
	return exit.New(exit.Refused, fmt.Sprintf("%s was not created by ftagent: --libvirt would replace it", file),
		"omit --libvirt to keep your own certificates, or move them out of /etc/pki first")
}

// ownersLibvirtFile returns the path of a certificate or key of libvirt or QEMU that ftagent has not issued, or an empty string if
// there is none.
func (m *Machine) ownersLibvirtFile() (string, error) {
	// Only the paths are needed, so empty credentials will do.
	files, err := pki.Credentials{}.Files()
	if err != nil {
		return "", err
	}
	files = underDir(m.root(), files)
	for i, f := range files {
		cert := f.Path
		if f.Readers != pki.Everybody { // This is a private key, and its certificate is the next file in the list.
			cert = files[i+1].Path
		}
		if _, err := os.Lstat(f.Path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		b, err := text.ReadFile(cert)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		if !pki.IsOurs(b) {
			return f.Path, nil
		}
	}
	return "", nil
}

// tlsFile matches the settings in the configuration of a libvirt daemon that name a TLS file.
var tlsFile = regexp.MustCompile(`(?m)^\s*(?:ca|cert|key|crl)_file\s*=\s*["']([^"']*)`)

// mayReload reports whether a libvirt daemon is running and uses the default TLS files. A daemon that is not running reads the
// files when it starts. A daemon with other files must not be reloaded, because the reload would switch it to the default ones.
func mayReload(root fs.FS, daemon string) bool {
	conf, err := fs.ReadFile(root, "etc/libvirt/"+daemon+".conf")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	if _, err := fs.Stat(root, "run/"+daemon+".pid"); err != nil {
		return false // The daemon is not running.
	}
	return !namesOtherTLSFiles(conf)
}

// namesOtherTLSFiles reports whether the configuration of a libvirt daemon names a TLS file other than the default ones.
func namesOtherTLSFiles(conf []byte) bool {
	cert, key := pki.LibvirtFiles("server")
	defaults := []string{"/" + pki.LibvirtCA, "/" + cert, "/" + key, "/etc/pki/CA/cacrl.pem"}
	return slices.ContainsFunc(tlsFile.FindAllSubmatch(conf, -1), func(m [][]byte) bool { return !slices.Contains(defaults, string(m[1])) })
}
