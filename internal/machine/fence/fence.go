// Package fence powers off hosts and queries their power state. It runs the standard fence agents from the fence-agents
// package, such as fence_ipmilan.
package fence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// Device is a fence device: a management controller, power outlet or similar device that controls a host's power.
type Device struct {
	Agent   string            // a fence agent such as fence_ipmilan, or the path of a program
	Options map[string]string // named as in the agent's manual
	Secrets string            // the path of an optional file with more options, one name=value per line
	Timeout time.Duration     // limits each run of the fence agent
	// Level groups devices that must all succeed to power off the host, such as the outlets of redundant power supplies. Each
	// device with level 0 is sufficient alone.
	Level int
}

const (
	// attemptsPerDevice is the number of attempts to power off a host with one device. A management controller that is still closing
	// another session usually responds to the second attempt.
	attemptsPerDevice = 2
	// pollInterval is the default time between two status queries or two attempts.
	pollInterval = time.Second
)

// Fencer calls fence agents. The zero value is ready to use.
type Fencer struct {
	PollInterval time.Duration // the time between two status queries or attempts; 0 means one second
}

// The exit codes of the status action.
const (
	statusOn  = 0
	statusOff = 2
)

// Status queries a fence device for the power state of a host. Its error does not name the device.
func (f Fencer) Status(ctx context.Context, h ft.HostID, d Device) (ft.Power, error) {
	result, err := call(ctx, h, d, "status")
	switch {
	case err != nil:
		return ft.PowerUnknown, err
	case result.code == statusOn:
		return ft.PowerOn, nil
	case result.code == statusOff:
		return ft.PowerOff, nil
	}
	return ft.PowerUnknown, errors.New(result.String())
}

// Off powers off a host. It tries each device or level of devices in turn, and returns the names of the fence agents that
// succeeded.
//
// A nil error guarantees that the host is off: each device has accepted the command, and has afterwards reported the host as
// off. Both checks are needed, because a false success could let a guest run on two hosts. A fence agent that crashes may exit
// with the status code for "off", and some management controllers accept the command without executing it.
func (f Fencer) Off(ctx context.Context, h ft.HostID, devices []Device) (agentNames string, err error) {
	if len(devices) == 0 {
		return "", fmt.Errorf("%s has no fence device: see [[fence]] in ftagent.toml", h)
	}
	var errs []error
	for _, method := range methods(devices) {
		if err := f.offAll(ctx, h, method); err != nil {
			errs = append(errs, err)
			continue
		}
		var agents []string
		for _, d := range method {
			agents = append(agents, d.Agent)
		}
		return strings.Join(slices.Compact(agents), " and "), nil
	}
	return "", errors.Join(errs...)
}

// methods groups the devices into fencing methods, in the order in which they are tried. Each device with level 0 is a method
// of its own. The other levels follow in ascending order, each as one method whose devices must all succeed.
func methods(devices []Device) (all [][]Device) {
	levels := map[int][]Device{}
	for _, d := range devices {
		if d.Level == 0 {
			all = append(all, []Device{d})
		} else {
			levels[d.Level] = append(levels[d.Level], d)
		}
	}
	for _, level := range slices.Sorted(maps.Keys(levels)) {
		all = append(all, levels[level])
	}
	return all
}

// offAll powers off a host with each of the devices. It stops at the first device that fails all of its attempts.
func (f Fencer) offAll(ctx context.Context, h ft.HostID, devices []Device) (err error) {
	for _, d := range devices {
		for try := range attemptsPerDevice {
			if try > 0 && !f.wait(ctx) {
				break
			}
			if err = f.off(ctx, h, d); err == nil || errors.Is(err, errNoProgram) {
				break
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", d.Agent, err)
		}
	}
	return nil
}

// off makes one attempt with one device. It sends the power-off command, and then polls the status until the host is off or the
// device's timeout expires.
func (f Fencer) off(ctx context.Context, h ft.HostID, d Device) error {
	result, err := call(ctx, h, d, "off")
	if err != nil {
		return err
	}
	if result.code != 0 {
		return errors.New(result.String())
	}
	pollCtx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	var lastErr error // the reason from the latest answer; the final timeout must not replace it
	for {
		result, err = call(pollCtx, h, d, "status")
		switch {
		case err == nil && result.code == statusOff:
			return nil
		case err == nil && result.code == statusOn:
			lastErr = errors.New("it accepted the power-off command, but the host is still on")
		case err == nil:
			lastErr = errors.New("it accepted the power-off command, but does not report whether the host is off: " + result.String())
		case lastErr == nil || pollCtx.Err() == nil:
			lastErr = err
		}
		if !f.wait(pollCtx) {
			return lastErr
		}
	}
}

// wait sleeps for the polling interval. It returns false if ctx is done first.
func (f Fencer) wait(ctx context.Context) bool {
	every := f.PollInterval
	if every == 0 {
		every = pollInterval
	}
	t := time.NewTimer(every)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
