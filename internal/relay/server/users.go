package server

import (
	"cmp"
	"fmt"
	"os"
	"strings"
)

// Users returns the pairs whose QEMU lives and needs the relay of a directory. It reads the records, so the relay may be down.
func Users(dir string) (pairs []string, err error) {
	files, err := os.ReadDir(dir)
	if os.IsNotExist(err) {
		return nil, nil // no relay has run
	}
	for _, f := range files {
		uuid, ok := strings.CutSuffix(f.Name(), recordSuffix)
		if !ok {
			continue
		}
		rec, err := readRecord(dir, uuid)
		if err != nil {
			return nil, fmt.Errorf("record of guest %s in %s: %w", uuid, dir, err)
		}
		if rec.Process == 0 || lives(rec.Process, rec.Born) {
			pairs = append(pairs, cmp.Or(rec.Pair, uuid))
		}
	}
	return pairs, err
}
