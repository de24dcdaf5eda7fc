package config

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io/fs"
	"math/big"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// newCert makes a self-signed certificate and its key, as PEM.
func newCert(t *testing.T) (cert, key []byte) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: big.NewInt(1)}, &x509.Certificate{SerialNumber: big.NewInt(1)}, k.Public(), k)
	if err != nil {
		t.Fatal(err)
	}
	b, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: b})
}

func TestCheckFiles(t *testing.T) {
	c, err := Parse("f.toml", []byte("[tls]\nca = '/e/ca'\ncert = '/e/cert'\nkey = '/e/key'\n[gossip]\nkey_file = '/e/gossip'\n"))
	if err != nil {
		t.Fatal(err)
	}
	cert, key := newCert(t)
	_, other := newCert(t)
	ring := []byte(base64.StdEncoding.EncodeToString(make([]byte, 32)) + "\n")
	file := func(data []byte, mode fs.FileMode) *fstest.MapFile { return &fstest.MapFile{Data: data, Mode: mode} }
	good := func() fstest.MapFS {
		return fstest.MapFS{"e/ca": file(cert, 0o644), "e/cert": file(cert, 0o644), "e/key": file(key, 0o640), "e/gossip": file(ring, 0o600)}
	}
	bom := func(b []byte) []byte { return append([]byte("\ufeff"), b...) }
	wide := func(ascii []byte) []byte { return append(bytes.Join(bytes.Split(ascii, nil), []byte{0}), 0) }
	tests := []struct {
		name   string
		change func(fstest.MapFS)
		want   string
	}{
		{"good", func(fstest.MapFS) {}, ""},
		{"byte-order marks", func(m fstest.MapFS) {
			for _, f := range m {
				f.Data = bom(f.Data)
			}
		}, ""},
		{"UTF-16", func(m fstest.MapFS) {
			for _, f := range m {
				f.Data = append([]byte("\xff\xfe"), wide(f.Data)...)
			}
		}, ""},
		{
			"UTF-16 without a byte order mark", func(m fstest.MapFS) { m["e/gossip"].Data = wide(ring) },
			`f.toml:6: gossip.key_file: /e/gossip: it is binary, or UTF-16 without a byte order mark; save it as UTF-8`,
		},
		{"missing", func(m fstest.MapFS) { clear(m) }, `f.toml:2: tls.ca: /e/ca: file does not exist
f.toml:3: tls.cert: /e/cert: file does not exist
f.toml:4: tls.key: /e/key: file does not exist
f.toml:6: gossip.key_file: /e/gossip: file does not exist`},
		{"open", func(m fstest.MapFS) { m["e/key"].Mode, m["e/gossip"].Mode = 0o644, 0o602 }, `f.toml:4: tls.key: /e/key is accessible to all users of the machine: run chmod o= /e/key
f.toml:6: gossip.key_file: /e/gossip is accessible to all users of the machine: run chmod o= /e/gossip`},
		{"no certificate", func(m fstest.MapFS) { m["e/ca"].Data = key }, `f.toml:2: tls.ca: /e/ca contains no PEM certificate`},
		{"empty files", func(m fstest.MapFS) { m["e/ca"].Data, m["e/gossip"].Data = []byte{}, []byte{} }, `f.toml:2: tls.ca: /e/ca contains no PEM certificate
f.toml:6: gossip.key_file: /e/gossip: no key: create one with ` + "`openssl rand -base64 32`"},
		{"other key", func(m fstest.MapFS) { m["e/key"].Data = other }, `f.toml:3: tls.cert: /e/cert with /e/key: private key does not match public key`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			root := good()
			tt.change(root)
			got := ""
			if err := c.CheckFiles(root); err != nil {
				got = err.Error()
			}
			if d := cmp.Diff(tt.want, got); d != "" {
				t.Errorf("-want +got:\n%s", d)
			}
		})
	}
}

func TestKeyring(t *testing.T) {
	b64 := func(n int, fill byte) string {
		return base64.StdEncoding.EncodeToString([]byte(strings.Repeat(string(fill), n)))
	}
	tests := []struct {
		name, file string
		want       []int // lengths of the keys
		wantErr    string
	}{
		{name: "three", file: "# new\n" + b64(32, 'a') + "\n\n " + b64(16, 'b') + "\r\n" + b64(24, 'c'), want: []int{32, 16, 24}},
		{name: "no base64", file: b64(32, 'a') + "\nsecret!\n", wantErr: "line 2: not valid base64"},
		{name: "length", file: b64(31, 'a'), wantErr: "line 1: a key of 31 bytes: want 16, 24 or 32"},
		{name: "twice", file: b64(16, 'a') + "\n" + b64(16, 'a'), wantErr: "line 2: this key appears twice"},
		{name: "empty", file: "# none\n", wantErr: "no key: create one with `openssl rand -base64 32`"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			ring, err := Keyring([]byte(tt.file))
			if got := errText(err); got != tt.wantErr {
				t.Fatalf("error %q, want %q", got, tt.wantErr)
			}
			var got []int
			for _, k := range ring {
				got = append(got, len(k))
			}
			if d := cmp.Diff(tt.want, got); d != "" {
				t.Errorf("lengths: -want +got:\n%s", d)
			}
		})
	}
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
