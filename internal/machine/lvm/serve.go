package lvm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// requestMax limits the size of a request in bytes. A valid request contains little more than three names.
const requestMax = 4 << 10

// validName matches the names that LVM allows for volumes and groups. Such a name cannot be mistaken for an option, and
// contains no slash.
var validName = regexp.MustCompile(`^[a-zA-Z0-9+_.][a-zA-Z0-9+_.-]*$`)

// Program runs an LVM subcommand, such as lvs, and returns its standard output.
type Program func(ctx context.Context, args ...string) (string, error)

// Installed is the Program that runs this host's lvm executable.
func Installed(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "lvm", args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", args[0], err, bytes.Join(bytes.Fields(exit.Stderr), []byte(" ")))
	}
	return string(out), err
}

// Serve reads one request from in, executes it, and writes the answer to out. It runs as root, so it limits what a request can
// do: only thin volumes are created or removed, and no volume that is open is removed or wiped.
func Serve(ctx context.Context, lvm Program, in io.Reader, out io.Writer) error {
	var r Request
	var a Answer
	err := json.NewDecoder(io.LimitReader(in, requestMax)).Decode(&r)
	switch {
	case err != nil:
	case r.SetAside != "":
		a, err = lvm.setAside(ctx, "", r.SetAside)
	case r.Wipe != nil:
		a, err = lvm.wipe(ctx, "", *r.Wipe)
	default:
		a.Volumes, err = lvm.do(ctx, os.DirFS("/sys"), r)
	}
	if err != nil {
		a.Error = err.Error()
	}
	return json.NewEncoder(out).Encode(a)
}

// do executes a request, and returns the thin volumes and pools that exist afterwards.
func (lvm Program) do(ctx context.Context, sys fs.FS, r Request) (Volumes, error) {
	all, err := lvm.list(ctx)
	switch {
	case r.Grow != nil && hasGrown(sys, *r.Grow):
		return all, nil // the device is already large enough, so it does not matter whether LVM is installed
	case r.Grow != nil && errors.Is(err, exec.ErrNotFound):
		return nil, notAVolume(*r.Grow)
	case err != nil:
		return nil, err
	}
	switch old, found := all.At(r.Remove); {
	case found:
		_, err = lvm(ctx, "lvremove", "--yes", old.ID())
	case r.Create != nil:
		err = lvm.create(ctx, all, *r.Create)
	case r.Grow != nil:
		err = lvm.grow(ctx, all, *r.Grow)
	default:
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	return lvm.list(ctx)
}

func (lvm Program) create(ctx context.Context, all Volumes, v Volume) error {
	if !validName.MatchString(v.Name) {
		return fmt.Errorf("%q is not a valid volume name", v.Name)
	}
	if !slices.ContainsFunc(all.Pools("/dev/"+v.Group), func(p Volume) bool { return p.Name == v.Pool }) {
		return fmt.Errorf("volume group %q has no thin pool %q", v.Group, v.Pool)
	}
	_, err := lvm(ctx, "lvcreate", "--yes", "--type", "thin", "--virtualsize", fmt.Sprintf("%db", v.Bytes), "--name", v.Name, "--thinpool", v.Pool, v.Group)
	return err
}

// list returns the host's thin volumes and thin pools. It omits pools that do not zero newly allocated chunks, and their
// volumes. In such a pool, a block that a verification has read as zeroes can change when a neighbouring block is written.
func (lvm Program) list(ctx context.Context) (all Volumes, _ error) {
	out, err := lvm(ctx, "lvs", "--noheadings", "--separator", "|", "--units", "b", "--nosuffix", "--binary",
		"--options", "segtype,zero,vg_name,lv_name,pool_lv,lv_size,data_percent")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(out) {
		f := strings.Split(strings.TrimSpace(line), "|")
		if len(f) != 7 {
			continue
		}
		isThin := f[0] == "thin" || f[0] == "thin-pool"
		zeroesNewChunks := f[1] == "1"
		if !isThin || !zeroesNewChunks {
			continue
		}
		size, err := strconv.ParseUint(f[5], 10, 64)
		percent, err2 := strconv.ParseFloat(cmp.Or(f[6], "100"), 64) // LVM reports no usage for an inactive volume, so assume that it is full
		if err = errors.Join(err, err2); err != nil {
			return nil, fmt.Errorf("lvs: %w", err)
		}
		all = append(all, Volume{Group: f[2], Name: f[3], Pool: f[4], Bytes: size, Used: min(size, uint64(float64(size)*percent/100))})
	}
	return all, nil
}
