package store

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"ftagent/internal/base/text"
	"ftagent/internal/machine/luks"
)

// Chain is a qcow2 file with its backing files. QEMU is always told the format and never probes it, because a guest controls
// the first bytes of its disk and could fake an image header there.
type Chain struct {
	Files []string // top file first
	// Passphrase is the path of the file with the passphrase for all of Files, or empty if they are not encrypted.
	Passphrase string
	// InUse reports that a running guest may be writing to the top file. Data that are read from the chain are then not a
	// consistent snapshot.
	InUse bool
}

// encryption holds qemu-img's encryption options for each format. The key derivation is kept short, because it runs once for
// each file of a chain. That is safe because the passphrase is random.
var encryption = map[string]string{"qcow2": "encrypt.format=luks,encrypt.key-secret=key,encrypt.iter-time=10", "luks": "key-secret=key,iter-time=10"}

// command returns a command for a QEMU tool, with the chain's passphrase as the secret "key". The tool is killed if this
// process exits.
func (c Chain) command(ctx context.Context, tool string, args ...string) *exec.Cmd {
	if c.Passphrase != "" {
		args = slices.Insert(args, 1, "--object", "secret,id=key,file="+strings.ReplaceAll(c.Passphrase, ",", ",,"))
	}
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (c Chain) qemuImg(ctx context.Context, args ...string) error {
	var stderr bytes.Buffer
	cmd := c.command(ctx, "qemu-img", args...)
	cmd.Stderr = &stderr
	return toolError(cmd.Run(), stderr.String())
}

// toolError returns the error of a failed tool, using its stderr output if there is any. Only the end of that output is kept,
// because the beginning may list an entire chain.
func toolError(err error, stderr string) error {
	const maxBytes = 200
	stderr = text.Line(strings.TrimSpace(stderr))
	if err == nil || stderr == "" {
		return err
	}
	return errors.New(text.Verbatim(stderr[max(0, len(stderr)-maxBytes):]))
}

// jsonName returns the chain as a "json:" file name for QEMU's tools.
func (c Chain) jsonName() string { return nameOf(c.options()) }

// options returns QEMU's block options for the chain. They name every file explicitly, because a merge may change the backing
// file in a header at any time. The options are nested, because dotted keys would grow with the square of the depth, and Linux
// limits an argument to 128 KiB.
func (c Chain) options() (layer map[string]any) {
	// Disks are read sequentially, so a small cache for the qcow2 tables is enough. By default, QEMU would use up to 32 MiB for
	// each file.
	const cacheBytes, topCacheBytes = 256 << 10, 4 << 20
	for _, file := range slices.Backward(c.Files) {
		layer = map[string]any{"driver": "qcow2", "file": map[string]string{"driver": "file", "filename": file}, "l2-cache-size": cacheBytes, "backing": layer}
		if c.Passphrase != "" {
			layer["encrypt.key-secret"] = "key"
		}
	}
	layer["l2-cache-size"] = topCacheBytes
	if c.InUse {
		layer["force-share"] = true
	}
	return layer
}

func nameOf(options map[string]any) string {
	encoded, _ := json.Marshal(options) // cannot fail for maps, numbers and strings
	return "json:" + string(encoded)
}

// withSingleFile returns a chain with the same passphrase that consists of one file, without any backing files.
func (c Chain) withSingleFile(file string) Chain {
	return Chain{Files: []string{file}, Passphrase: c.Passphrase}
}

// Create creates an empty qcow2 image with the chain's passphrase. backing is the name of its backing file, or empty for none.
func (c Chain) Create(ctx context.Context, file, backing string, bytes uint64, options ...string) error {
	const noHint = "extent_size_hint=0" // otherwise XFS would allocate each file in units of 1 MiB
	args := []string{"create", "-f", "qcow2", "-o", strings.Join(append(options, noHint), ",")}
	if backing != "" {
		args = append(args, "-u", "-F", "qcow2", "-b", backing)
	}
	return c.writeNew(ctx, file, append(args, c.encryptionOptions("qcow2")...), file, strconv.FormatUint(bytes, 10))
}

// resize grows the virtual size of the top file.
func (c Chain) resize(ctx context.Context, bytes uint64) error {
	return c.qemuImg(ctx, "resize", c.jsonName(), strconv.FormatUint(bytes, 10))
}

// Flatten writes the chain's content to a single new image, which is encrypted if the chain is.
func (c Chain) Flatten(ctx context.Context, file, format string) error {
	if c.Passphrase != "" && format == "raw" {
		format = "luks"
	}
	return c.writeNew(ctx, file, append([]string{"convert", "-O", format}, c.encryptionOptions(format)...), c.jsonName(), file)
}

// FlattenUnencrypted is like Flatten, but never encrypts the new image.
func (c Chain) FlattenUnencrypted(ctx context.Context, file, format string) error {
	return c.writeNew(ctx, file, []string{"convert", "-O", format}, c.jsonName(), file)
}

// encryptionOptions returns the options with which qemu-img encrypts a new image, if the chain is encrypted.
func (c Chain) encryptionOptions(format string) []string {
	if c.Passphrase == "" {
		return nil
	}
	return []string{"-o", encryption[format]}
}

// writeNew runs a qemu-img command that creates file, and syncs the result. It fails if the file exists, and removes the file
// if qemu-img fails.
func (c Chain) writeNew(ctx context.Context, file string, options []string, operands ...string) error {
	return luks.RetryTiming(func() error {
		f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		if err = c.qemuImg(ctx, slices.Concat(options, operands)...); err != nil {
			_ = os.Remove(file) // after some failures, qemu-img has removed the file itself
		}
		return errors.Join(err, f.Sync(), f.Close())
	})
}
