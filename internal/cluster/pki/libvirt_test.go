package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"testing"
	"testing/fstest"
)

func newAuthority(t *testing.T, name string) *CA {
	t.Helper()
	ca, err := create(t.TempDir(), name)
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// credentialsFrom returns new ones for host-a.
func credentialsFrom(t *testing.T, ca *CA) Credentials {
	t.Helper()
	key, requests, err := NewHostKey("host-a")
	if err != nil {
		t.Fatal(err)
	}
	is, err := ca.Issue("host-a", requests, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := Credentials{CA: is.CA, Key: key}
	c.Cert, c.QEMUCert = Split(is.Cert)
	return c
}

func TestWhatBecomesOfQEMUsFiles(t *testing.T) {
	first, second := newAuthority(t, caNamePrefix+"one"), newAuthority(t, caNamePrefix+"two")
	old, renewed, rotated, foreign := credentialsFrom(t, first), credentialsFrom(t, first), credentialsFrom(t, second), credentialsFrom(t, newAuthority(t, "theirs"))
	rotated.CA = slices.Concat(first.PEM(), second.PEM())
	shared := func(c Credentials) Credentials { c.QEMUCert = nil; return c }
	theirs := foreign
	theirs.CA = slices.Concat(first.PEM(), foreign.CA)
	for _, tt := range []struct {
		name     string
		has, now Credentials
		want     []byte
	}{
		{"a renewal", old, renewed, renewed.QEMUCert},
		{"a rotation", shared(old), rotated, rotated.QEMUCert},
		{"files that were issued separately", old, shared(renewed), old.QEMUCert},
		{"a renewal by a released version", shared(old), shared(renewed), renewed.Cert},
		{"a renewal does not hide a key that is still valid", shared(old), renewed, renewed.Cert},
		{"the operator's own authority for QEMU", theirs, renewed, foreign.QEMUCert},
		{"the operator's own files", foreign, renewed, foreign.QEMUCert},
	} {
		t.Run(tt.name, func(t *testing.T) {
			root := fstest.MapFS{}
			write := func(files []File, err error) {
				if err != nil {
					t.Fatal(err)
				}
				for _, f := range files {
					root[f.Path] = &fstest.MapFile{Data: f.Content}
				}
			}
			write(tt.has.Files())
			_, qemu, err := tt.now.Updates(root, "host-a")
			write(qemu, err)
			for _, end := range Ends() {
				cert, key := QEMUFiles(end)
				if _, err := tls.X509KeyPair(root[cert].Data, root[key].Data); err != nil || !bytes.Equal(root[cert].Data, tt.want) {
					t.Errorf("%s is for %v, %v", cert, ParseCertificates(root[cert].Data)[0].Subject, err)
				}
			}
			if !IsFor(tt.want, "host-a", root[QEMUCA].Data) {
				t.Error("QEMU does not trust its own certificate")
			}
			if _, again, err := tt.now.Updates(root, "host-a"); err != nil || slices.ContainsFunc(again, func(f File) bool { return !f.IsIn(root) }) {
				t.Errorf("the files are still not up to date, %v", err)
			}
		})
	}
}

// A second certificate of a host does not end that of its QEMU, which may have been issued before.
func TestQEMUsCertificateHasNoEdition(t *testing.T) {
	ca := newAuthority(t, caNamePrefix+"one")
	first, second := credentialsFrom(t, ca), credentialsFrom(t, ca)
	s, err := OpenStore("host-b", Files{CA: ca.dir + "/ca.pem"}, t.TempDir())
	if err == nil {
		err = s.RecordEdition(ParseCertificates(second.Cert)[0])
	}
	if err != nil {
		t.Fatal(err)
	}
	if host, qemu := s.Withdrawn(ParseCertificates(first.Cert)[0]), s.Withdrawn(ParseCertificates(second.QEMUCert)[0]); !host || qemu {
		t.Errorf("withdrawn: the host's first %v, QEMU's %v", host, qemu)
	}
}

func TestWhatLibvirtHasLoaded(t *testing.T) {
	first, second := newAuthority(t, caNamePrefix+"one"), newAuthority(t, caNamePrefix+"two")
	now, earlier, foreign := credentialsFrom(t, second), credentialsFrom(t, second), credentialsFrom(t, newAuthority(t, "theirs"))
	both := now
	both.CA = slices.Concat(first.PEM(), second.PEM())
	for _, tt := range []struct {
		name   string
		loaded Credentials
		late   bool
	}{{"the present files", now, false}, {"an earlier certificate", earlier, true}, {"an earlier authority", both, true}, {"other files", foreign, false}} {
		pair, err := tls.X509KeyPair(tt.loaded.Cert, tt.loaded.Key)
		if err != nil {
			t.Fatal(err)
		}
		config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
		config.ClientCAs.AppendCertsFromPEM(tt.loaded.CA)
		ln, err := tls.Listen("tcp", "127.0.0.1:0", config)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if c, err := ln.Accept(); err == nil {
				c.(*tls.Conn).Handshake()
				c.Close()
			}
		}()
		if err := CheckLibvirtLoaded(t.Context(), "qemu+tls://"+ln.Addr().String()+"/system", "host-a", now); (err != nil) != tt.late {
			t.Errorf("with %s: %v", tt.name, err)
		}
		ln.Close()
	}
}

func TestLibvirtIsNotAskedDuringAnInstallation(t *testing.T) {
	s, err := OpenStore("host-a", Files{}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ask := func() error { return s.CheckLibvirtLoaded(t.Context(), "qemu+ssh://127.0.0.1/system", Credentials{}) }
	if during, after := s.Exclusively(ask), ask(); during == nil || after != nil {
		t.Errorf("during it: %v; after it: %v", during, after)
	}
}
