package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTheClientIsUpToDate(t *testing.T) {
	for name, generate := range files {
		want, err := generate()
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join("..", name))
		if d := cmp.Diff(string(want), string(got)); err != nil || d != "" {
			t.Errorf("%s: run go generate ./internal/cluster/api (-table +file): %v\n%s", name, err, d)
		}
	}
}
