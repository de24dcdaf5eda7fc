package config

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"ftagent/internal/base/text"
)

// CheckFiles checks the files that the configuration names. root is the root directory, os.DirFS("/")
// on a host. The error is of type Errors.
func (c *Config) CheckFiles(root fs.FS) error { return c.checkFiles(root, true) }

// CheckSingleFiles is like CheckFiles, but does not require the certificate and the key in [tls] to match. Use it for a host
// that has a newer certificate in its data directory.
func (c *Config) CheckSingleFiles(root fs.FS) error { return c.checkFiles(root, false) }

// checkFiles reads and validates the gossip key file and the files in [tls]. The files with keys are secret, so they must not
// be accessible to all users.
func (c *Config) checkFiles(root fs.FS, requireKeyPair bool) error {
	m := &mistakes{file: c.file, lines: c.lines}
	read := func(key, path string, secret bool) []byte {
		if path == "" {
			return nil
		}
		name := strings.TrimPrefix(path, "/")
		b, err := text.ReadFileIn(root, name)
		if err != nil {
			m.add(key, "%v", pathError(path, err))
			return nil
		}
		// 0o007 means every user of the machine. Access by a group is fine, because it may be ftagent's own.
		if st, err := fs.Stat(root, name); secret && err == nil && st.Mode().Perm()&0o007 != 0 {
			m.add(key, "%s is accessible to all users of the machine: run chmod o= %s", path, text.Shell(path))
		}
		return b
	}
	if b := read("gossip.key_file", c.Gossip.KeyFile, true); b != nil {
		if _, err := Keyring(b); err != nil {
			m.add("gossip.key_file", "%s: %v", c.Gossip.KeyFile, err)
		}
	}
	ca := read("tls.ca", c.TLS.CA, false)
	cert := read("tls.cert", c.TLS.Cert, false)
	key := read("tls.key", c.TLS.Key, true)
	if ca != nil && !x509.NewCertPool().AppendCertsFromPEM(ca) {
		m.add("tls.ca", "%s contains no PEM certificate", c.TLS.CA)
	}
	if requireKeyPair && cert != nil && key != nil {
		if _, err := tls.X509KeyPair(cert, key); err != nil {
			m.add("tls.cert", "%s with %s: %s", c.TLS.Cert, c.TLS.Key, strings.TrimPrefix(err.Error(), "tls: "))
		}
	}
	return m.err()
}

// MistakeIn returns a Mistake, located at the setting's line, for a problem with the file or program that the setting refers
// to.
func (c *Config) MistakeIn(key string, err error) Mistake {
	return Mistake{File: c.file, Line: c.lines[key], Key: key, Text: err.Error()}
}

// pathError rewrites a file error to name the path as written in the configuration, because fs.FS drops the leading slash.
func pathError(path string, err error) error {
	var pe *fs.PathError
	if errors.As(err, &pe) {
		err = pe.Err
	}
	return fmt.Errorf("%s: %w", path, err)
}

// ringMax is the maximum number of keys in a keyring. Two are enough to change a key.
const ringMax = 16

// Keyring decodes gossip.key_file: AES keys of 16, 24 or 32 bytes in base64, one per line. The first
// one encrypts; all of them decrypt. Empty lines and lines that start with # are ignored. Errors never
// contain a key.
func Keyring(data []byte) ([][]byte, error) {
	var ring [][]byte
	n := 0
	for line := range strings.Lines(string(data)) {
		n++
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: not valid base64", n)
		}
		if l := len(key); l != 16 && l != 24 && l != 32 {
			return nil, fmt.Errorf("line %d: a key of %d bytes: want 16, 24 or 32", n, l)
		}
		for _, k := range ring {
			if bytes.Equal(k, key) {
				return nil, fmt.Errorf("line %d: this key appears twice", n)
			}
		}
		if len(ring) == ringMax {
			return nil, fmt.Errorf("line %d: more than %d keys", n, ringMax)
		}
		ring = append(ring, key)
	}
	if len(ring) == 0 {
		return nil, fmt.Errorf("no key: create one with `openssl rand -base64 32`")
	}
	return ring, nil
}
