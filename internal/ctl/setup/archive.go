package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// InviteArchive writes the invitation for an archive (a backup server) to a new file. announce registers the archive with the
// leader, and returns the addresses of the hosts.
func (m *Machine) InviteArchive(r wire.ArchiveChange, file string, announce func() (wire.Addresses, error)) (err error) {
	if err := ft.CheckName(wire.ArchivePrefix + r.Name); err != nil {
		return exit.New(exit.Usage, err.Error(), "")
	}
	ca, err := openIssuingCA(m.dir(), "invite the archive")
	if err != nil {
		return err
	}
	if _, err := os.Lstat(file); err == nil {
		return exit.New(exit.Usage, file+" already exists", "name another file with --out")
	}
	if m.DryRun {
		_, err := announce()
		return err
	}
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, out.Close()); err != nil {
			_ = os.Remove(file) // The file is empty or incomplete.
		}
	}()
	hosts, err := announce()
	if err != nil {
		return err
	}
	invitation, err := ca.InviteArchive(r.Name, r.Opened, hosts)
	if err != nil {
		return err
	}
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	return encoder.Encode(invitation)
}

// StartArchive enables the archive's service, and restarts it so that it reads its invitation.
func StartArchive(ctx context.Context) error {
	for _, action := range []string{"enable", "restart"} {
		if out, err := exec.CommandContext(ctx, "systemctl", action, "ftagent-archive.service").CombinedOutput(); err != nil {
			return fmt.Errorf("systemctl %s: %w %s", action, err, bytes.TrimSpace(out))
		}
	}
	return nil
}
