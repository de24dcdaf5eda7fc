// Package migrations converts the data that earlier releases have stored, so that all other packages see only current data.
//
// Run converts what belongs to the agent, when the agent starts. Data that the agent may be unable to write, or that can appear
// at any time, is converted by its reader instead. DESIGN.md lists all migrations.
package migrations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Host is the stored data of one host.
type Host struct {
	// DataDir is the agent's data directory.
	DataDir string
	// Libvirt is nil on a host that does not use libvirt.
	Libvirt Libvirt
}

// Libvirt is the part of libvirt that the migrations need.
type Libvirt interface {
	// DestroyPools stops the transient storage pools whose names begin with prefix. It deletes no file.
	DestroyPools(ctx context.Context, prefix string) error
}

// atStartup lists the migrations that Run executes, oldest first. Append new ones. Each does nothing if its data is already
// current, so no record of finished migrations is needed, and a host that was rolled back is migrated again.
var atStartup = []struct {
	name string
	run  func(context.Context, Host) error
}{
	{"connection files of version 0.2", removeConnectionFiles},
	{"storage pools for TPM states", destroyTPMPools},
}

// Run executes the migrations of a host in order. It stops at the first one that fails, and can be called again.
func Run(ctx context.Context, h Host) error {
	if h.DataDir == "" {
		return errors.New("no data was migrated, because the data directory is not set")
	}
	for _, m := range atStartup {
		if err := m.run(ctx, h); err != nil {
			return fmt.Errorf("the %s were not migrated: %w", m.name, err)
		}
	}
	return nil
}

// removeConnectionFiles removes the files in which agents recorded the TCP connections from a guest's QEMU to its replica. Such a
// replica is now always outdated (see Metadata), so nothing depends on whether a connection was interrupted.
func removeConnectionFiles(_ context.Context, h Host) error {
	return os.RemoveAll(filepath.Join(h.DataDir, "copies"))
}

// destroyTPMPools stops the temporary storage pools that a killed agent of an earlier release has left on the directories of TPM
// states. The current agent would take such a pool for an administrator's, and never stop it.
func destroyTPMPools(ctx context.Context, h Host) error {
	if h.Libvirt == nil {
		return nil
	}
	return h.Libvirt.DestroyPools(ctx, "ftagent-tpm-")
}
