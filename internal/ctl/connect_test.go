package ctl

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/config"
	"ftagent/internal/ft/exit"
)

func TestAddress(t *testing.T) {
	tests := []struct{ host, addr, name string }{
		{"host-b", "host-b:7947", "host-b"},
		{"host-b:99", "host-b:99", "host-b"},
		{"::1", "[::1]:7947", "::1"},
		{"[::1]:99", "[::1]:99", "::1"},
		{"[::1]", "[::1]:7947", "::1"},
	}
	for _, tt := range tests {
		if addr, name := (Target{Host: tt.host}).address(); addr != tt.addr || string(name) != tt.name {
			t.Errorf("%s: got %s, %s; want %s, %s", tt.host, addr, name, tt.addr, tt.name)
		}
	}
}

// Certificates that the flags do not name come from ftagent.toml.
func TestCertificatesOfTheConfig(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ftagent.toml")
	text := "[tls]\nca = \"/a/ca.pem\"\ncert = \"/a/cert.pem\"\nkey = \"/a/key.pem\"\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := Target{Host: "b", Cert: "mine.pem", configFile: file}.tlsFiles()
	if want := (config.TLS{CA: "/a/ca.pem", Cert: "mine.pem", Key: "/a/key.pem"}); got != want || err != nil {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if err := os.WriteFile(file, []byte("[tls]\nca = 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = connect(Target{Host: "b", configFile: file})
	var f *exit.Error
	if !errors.As(err, &f) || f.Code != exit.Usage || !strings.Contains(f.Text, file) {
		t.Errorf("got %v, want exit code 2 and the file's name", err)
	}
}

// Without certificates only loopback is used.
func TestNoCertificatesNoNetwork(t *testing.T) {
	nowhere := filepath.Join(t.TempDir(), "none.toml")
	_, err := connect(Target{Host: "host-b", configFile: nowhere})
	var f *exit.Error
	if !errors.As(err, &f) || f.Code != exit.Usage || f.Hint == "" {
		t.Errorf("host-b: got %v, want exit code 2 and a hint", err)
	}
	for _, host := range []string{"localhost", "127.0.0.1:99", "::1"} {
		if _, err := connect(Target{Host: host, configFile: nowhere}); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
}
