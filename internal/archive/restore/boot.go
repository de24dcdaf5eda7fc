package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/monitor/bootlog"
)

// This file boots a guest from a restore point on the archive (the backup server) itself, for a recovery or a test boot. It drives the
// local libvirt with virsh. The guest writes to overlay images, so the restore point is not changed.

const (
	// tpmStateDir is where libvirt stores the TPM state of each guest.
	tpmStateDir = "/var/lib/libvirt/swtpm"
	// virshTimeout is the timeout of one virsh command.
	virshTimeout = 2 * time.Minute
)

// virsh runs a virsh command against this machine's libvirt, and returns its output.
func virsh(ctx context.Context, args ...string) (string, error) {
	return virshWithFiles(ctx, nil, args...)
}

// virshWithFiles runs a virsh command that inherits files as its descriptors 3 and up.
func virshWithFiles(ctx context.Context, files []*os.File, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, virshTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "virsh", append([]string{"--quiet", "--connect", "qemu:///system"}, args...)...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	cmd.ExtraFiles = files
	out, err := cmd.Output()
	if exitErr, ok := errors.AsType[*exec.ExitError](err); ok {
		stderr := strings.ReplaceAll(strings.TrimSpace(string(exitErr.Stderr)), "error: ", "")
		err = fmt.Errorf("virsh %s: %s", args[0], text.Verbatim(strings.ReplaceAll(stderr, "\n", "; ")))
	} else if errors.Is(err, exec.ErrNotFound) {
		err = errors.New("this machine has no virsh; install libvirt, or write the images with ftctl restore --to")
	}
	return strings.TrimSpace(string(out)), err
}

func hasGuest(ctx context.Context, name string) (bool, error) {
	names, err := virsh(ctx, "list", "--all", "--name")
	return slices.Contains(strings.Split(names, "\n"), name), err
}

// Boot defines and starts a guest on this machine, with overlay images that are backed by the restore point. If the guest is
// defined but fails to start, it is kept, so that the operator can adjust it.
func Boot(ctx context.Context, r Request) (Restored, error) {
	r.Networks.LinuxBridges = linuxBridges()
	guest, err := r.install(ctx)
	if err != nil {
		return guest, err
	}
	if _, err := virsh(ctx, "define", guest.file(DefinitionFile)); err != nil {
		err = fmt.Errorf("%w; to edit the definition, export the guest with --to", err)
		return guest, errors.Join(err, guest.uninstall(context.WithoutCancel(ctx)))
	}
	if member := r.Networks.Rehearsal; member != nil {
		if err := guest.startSwitch(ctx, member.AllPorts); err != nil {
			return guest, fmt.Errorf("the rehearsal's network was not started (%w)", err)
		}
	}
	if err := r.start(ctx, "start", guest.UUID); err != nil {
		return guest, fmt.Errorf("%s was defined, but could not be started: %w", guest.Name, err)
	}
	return guest, nil
}

func linuxBridges() (names []string) {
	dirs, _ := filepath.Glob(interfacesDir + "/*/bridge") // the pattern is valid
	for _, dir := range dirs {
		names = append(names, filepath.Base(filepath.Dir(dir)))
	}
	return names
}

// start runs a virsh command that starts a guest from the restore point, and keeps merges from replacing its images meanwhile.
func (r Request) start(ctx context.Context, args ...string) error {
	return r.Guest.WhileUnchanged(func() error {
		_, err := virsh(ctx, args...)
		return err
	})
}

// install creates the overlay images and the definition, and installs the encryption secret and the TPM state in libvirt.
func (r Request) install(ctx context.Context) (Restored, error) {
	if taken, err := hasGuest(ctx, r.Name); err != nil {
		return Restored{}, err
	} else if taken {
		return Restored{}, fmt.Errorf("the guest %s %w", r.Name, ErrExists)
	}
	var err error
	if r.Platform, err = LocalPlatform(ctx); err != nil {
		return Restored{}, err
	}
	guest, err := r.createOverlays(ctx)
	if errors.Is(err, syscall.EROFS) {
		return guest, errors.New("booting needs write access to the restore point directory, which is read-only; ftctl restore --to works without write access")
	} else if err != nil {
		return guest, err
	}
	if err := errors.Join(guest.installSecret(ctx), guest.installTPM(), r.markBesideOriginal(guest)); err != nil {
		return guest, errors.Join(err, guest.uninstall(context.WithoutCancel(ctx)))
	}
	return guest, nil
}

func (g Restored) installSecret(ctx context.Context) error {
	if g.passphrase == "" {
		return nil
	}
	if _, err := virsh(ctx, "secret-define", g.file(secretFile)); err != nil {
		return err
	}
	_, err := virsh(ctx, "secret-set-value", g.UUID, "--plain", "--file", g.passphrase)
	return err
}

func (g Restored) installTPM() error {
	if g.tpmState == nil {
		return nil
	}
	return writePrivate(g.tpmPath, g.tpmState)
}

// uninstall reverts install. The guest must not be defined in libvirt.
func (g Restored) uninstall(ctx context.Context) error {
	if _, err := os.Stat(g.file(secretFile)); err == nil {
		_, _ = virsh(ctx, "secret-undefine", g.UUID) // it may not have been defined
	}
	if g.gotTPMState() {
		if err := os.RemoveAll(filepath.Join(tpmStateDir, g.UUID)); err != nil {
			return err
		}
	}
	return os.RemoveAll(g.Dir)
}

// Await waits until the guest agent responds or timeout has passed, and returns the result of the test boot as a wire.TestBoot
// constant. It fails if the guest stops running.
func (g Restored) Await(ctx context.Context, timeout time.Duration) (string, error) {
	return bootlog.Await(ctx, timeout, g.hasGuestAgent, func() (responds bool, err error) {
		switch state, err := virsh(ctx, "domstate", g.UUID); {
		case err != nil:
			return false, fmt.Errorf("the guest has exited: %w", err)
		case state != "running":
			return false, fmt.Errorf("the guest has stopped, and is %s", state)
		}
		return g.hasGuestAgent && g.agentResponds(ctx), nil
	})
}

func (g Restored) agentResponds(ctx context.Context) bool {
	_, err := virsh(ctx, "qemu-agent-command", g.UUID, "--timeout", "2", `{"execute":"guest-ping"}`)
	return err == nil
}
