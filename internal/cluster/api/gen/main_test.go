package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTheClientIsUpToDate(t *testing.T) {
	want, err := clientSource()
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(filepath.Join("..", clientFile))
	if d := cmp.Diff(string(want), string(got)); err != nil || d != "" {
		t.Errorf("run go generate ./internal/cluster/api (-table +file): %v\n%s", err, d)
	}
}
