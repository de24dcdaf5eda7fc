package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"ftagent/internal/base/text"
)

// programTimeout limits each run of a program. It is longer than the 90 s after which systemd kills a service that does not stop.
const programTimeout = 2 * time.Minute

// RunProgram runs a program, and returns its standard output in English. An error includes the program's error output.
func RunProgram(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, programTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, name, args...)
	command.Env = append(os.Environ(), "LC_ALL=C")
	output, err := command.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && len(failed.Stderr) > 0 {
		err = errors.New(text.Verbatim(strings.Join(strings.Fields(string(failed.Stderr)), " ")))
	}
	if err != nil {
		err = fmt.Errorf("%s has failed (%w)", name, err)
	}
	return string(output), err
}

func (m *Machine) systemctl(ctx context.Context, args ...string) error {
	_, err := m.Run(ctx, "systemctl", args...)
	return err
}

// virsh runs virsh on the system instance of libvirt, and returns the lines of its output that are not empty.
func (m *Machine) virsh(ctx context.Context, args ...string) (lines []string, err error) {
	output, err := m.Run(ctx, "virsh", append([]string{"--quiet", "--connect", "qemu:///system"}, args...)...)
	for line := range strings.Lines(output) {
		if trimmed := strings.TrimSpace(line); trimmed != "" {
			lines = append(lines, trimmed)
		}
	}
	return lines, err
}

// unitState is the state of a systemd unit.
type unitState struct {
	isUsable  bool // The unit is installed, and is not masked.
	isActive  bool
	isEnabled bool
}

// isOn reports whether the unit is running, and also starts at boot.
func (u unitState) isOn() bool { return u.isActive && u.isEnabled }

func (m *Machine) unit(ctx context.Context, name string) (unitState, error) {
	output, err := m.Run(ctx, "systemctl", "show", "--property=LoadState,ActiveState,UnitFileState", name)
	return unitState{
		isUsable:  strings.Contains(output, "LoadState=loaded\n"),
		isActive:  strings.Contains(output, "ActiveState=active\n"),
		isEnabled: strings.Contains(output, "UnitFileState=enabled\n"),
	}, err
}
