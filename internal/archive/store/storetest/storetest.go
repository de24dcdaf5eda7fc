// Package storetest lets tests create quickly the states that an archive takes a long time to reach.
package storetest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"ftagent/internal/archive/store"
)

// Repeat appends copies of a guest's newest restore point, each backed by the previous one, until there are count restore
// points. The newest restore point must have a backing file, and no archive service may be running.
func Repeat(g store.Guest, count int) error {
	points, err := g.Points()
	if err != nil || len(points) < 2 {
		return errors.Join(err, errors.New("there is no point to repeat"))
	}
	p := points[len(points)-1]
	for range count - len(points) {
		p.Number++
		p.Taken = p.Taken.Add(time.Millisecond)
		if err := write(g, p); err != nil {
			return err
		}
	}
	return nil
}

func write(g store.Guest, p store.Point) error {
	for suffix := range p.Sums {
		content, err := os.ReadFile(g.File(p.Number-1, suffix))
		if err != nil {
			return err
		}
		nameOf := func(point int) []byte { return []byte(filepath.Base(g.File(point, suffix))) }
		for i, disk := range p.Disks {
			if suffix == "-"+disk.Name+".qcow2" && disk.Backing != 0 {
				content = bytes.Replace(content, nameOf(disk.Backing), nameOf(p.Number-1), 1) // in the header
				p.Disks[i].Backing = p.Number - 1
			}
		}
		if err := os.WriteFile(g.File(p.Number, suffix), content, 0o600); err != nil {
			return err
		}
		p.Sums[suffix] = fmt.Sprintf("%x", sha256.Sum256(content))
	}
	manifest, err := json.MarshalIndent(p, "", "  ")
	return errors.Join(err, os.WriteFile(g.File(p.Number, ".json"), manifest, 0o600))
}

// Tidy expires and merges a guest's restore points until nothing is left to do.
func Tidy(ctx context.Context, g store.Guest, retention store.Retention) error {
	for {
		if err := g.Expire(retention); err != nil {
			return err
		}
		inventory, err := g.Inventory()
		if err != nil {
			return err
		}
		due, err := g.DueMerges(inventory)
		if len(due) == 0 {
			return err
		}
		for _, merge := range due {
			if err := g.Merge(ctx, merge); err != nil && !errors.Is(err, store.ErrDamaged) {
				return err
			}
		}
	}
}

// Boot creates the directory that a guest has after it was booted from a restore point, without any images.
func Boot(g store.Guest, name string, point int) error {
	dir := g.RestoredDir(name)
	doc := `<domain><uuid>` + g.UUID + `</uuid><os><type>hvm</type></os><devices/></domain>`
	return errors.Join(store.MakeDir(dir), g.Pin(name, point, nil), os.WriteFile(filepath.Join(dir, "guest.xml"), []byte(doc), 0o600))
}
