package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// steadySource is the file that is added to the runtime.
//
//go:embed testdata/steady.go
var steadySource string

// patch replaces a text that occurs once in a file of Go's runtime.
type patch struct{ file, old, new string }

// patches remove every influence of chance and of real time on the order of events. They keep the line numbers.
var patches = []patch{
	// The hash functions have fixed keys, and all maps have the same seed and are iterated from their beginning.
	{"rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"},
	{"rand.go", "func maps_rand() uint64 {\n\treturn rand()", "func maps_rand() uint64 {\n\treturn 0"},
	{"rand.go", "//go:linkname rand\nfunc rand()", "//\nfunc threadRand()"},
	// A goroutine runs until it blocks, as on WebAssembly, and goroutines run in the order in which they became ready.
	{"proc.go", `const haveSysmon = GOARCH != "wasm"`, "const haveSysmon = false"},
	{"proc.go", "pp.schedtick%61 == 0", "false"},
	{"select.go", "cheaprandn(uint32(norder + 1))", "steadyCase(norder)"},
	// Timers that expire at the same time fire in the order in which they were set.
	{"time.go", "t.rand = cheaprand()", ""},
	{"time.go", "oldPeriod := t.period", "oldPeriod := t.period; steady.timers++; t.rand = steady.timers"},
	// A mutex does not change its policy after a millisecond of real time.
	{"sema.go", "func internal_sync_nanotime() int64 {\n\treturn nanotime()", "func internal_sync_nanotime() int64 {\n\treturn 1"},
}

// writeOverlay writes the patched files of the runtime in goroot to dir, and returns the argument of "go build -overlay".
func writeOverlay(goroot, dir string) (string, error) {
	source := filepath.Join(goroot, "src", "runtime")
	texts, err := patchRuntime(source)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, text := range texts {
		replace[filepath.Join(source, name)] = filepath.Join(dir, name)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, index, 0o600)
}

// patchRuntime returns the text of each file that differs from the runtime in the directory source.
func patchRuntime(source string) (map[string]string, error) {
	texts := map[string]string{"steady.go": steadySource}
	for _, p := range patches {
		if texts[p.file] == "" {
			text, err := os.ReadFile(filepath.Join(source, p.file))
			if err != nil {
				return nil, err
			}
			texts[p.file] = string(text)
		}
		if n := strings.Count(texts[p.file], p.old); n != 1 {
			return nil, fmt.Errorf("runtime/%s contains %q %d times instead of once; adapt test/compare/runtime.go to this version of Go", p.file, p.old, n)
		}
		texts[p.file] = strings.Replace(texts[p.file], p.old, p.new, 1)
	}
	return texts, nil
}
