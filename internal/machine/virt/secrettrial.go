package virt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// libvirt does not tell whether a private secret has a value, let alone the right one. So a throw-away QEMU opens the replica's image
// with it. That waits for a migration, so it neither locks nor writes the image. A trial costs seconds of CPU time, as LUKS intends.

const (
	// trialUUID is that of the throw-away guest. Lists of guests leave it out.
	trialUUID = throwAwayUUIDs + "000000000001"
	// secretsDir gets a new time when a secret changes, unless that is ephemeral.
	secretsDir = "/etc/libvirt/secrets"
	// passedFor and failedFor are how long the result of a trial counts while that time stays the same.
	passedFor = 10 * time.Minute
	failedFor = 30 * time.Second
)

// trials has the newest trial of each image. One runs at a time.
type trials struct {
	running sync.Mutex
	of      map[string]trial // under Client.mu
}

type trial struct {
	why     string // the secret is wrong
	refusal error  // libvirt could not run the trial. Without either, it has passed
	secrets int64  // the time of secretsDir before it began
	until   time.Time
}

// WrongSecret names a secret that would not open an image of a replica again, with the command; empty: none is known.
func (c *Client) WrongSecret(ctx context.Context, uuid string) (string, error) {
	doc, err := c.RunningXML(ctx, uuid)
	if err != nil {
		return "", err
	}
	d, err := readDomain(doc)
	if err != nil || d.ID == nil { // without a process it has no labels to run under
		return "", err
	}
	for _, x := range d.Devices.Disks {
		if secretOf(encryptionOf(&x)) == "" || isMedium(&x) {
			continue
		}
		if why, err := c.tryIfDue(ctx, d, x); why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// tryIfDue returns the result of a disk's trial. While another one runs, the last result stands, and a disk without a result waits.
func (c *Client) tryIfDue(ctx context.Context, d *libvirtxml.Domain, x libvirtxml.DomainDisk) (string, error) {
	dir, _ := c.stat(ctx, secretsDir) // if the agent may not see it, only the age of a trial counts
	key, now := fmt.Sprint(d.UUID, sourceOf(&x)), time.Now()
	c.mu.Lock()
	last, tried := c.trials.of[key]
	c.mu.Unlock()
	if last.secrets == dir.Mtim.Nano() && now.Before(last.until) {
		return last.why, last.refusal
	}
	if !tried {
		c.trials.running.Lock() // the other trial has a deadline
	} else if !c.trials.running.TryLock() {
		return last.why, last.refusal
	}
	defer c.trials.running.Unlock()
	t := trial{secrets: dir.Mtim.Nano(), until: now.Add(passedFor)}
	t.why, t.refusal = c.try(ctx, d, x)
	if t.refusal != nil && !errors.As(t.refusal, new(*Error)) { // libvirt has not answered
		return "", t.refusal
	}
	if t.why != "" || t.refusal != nil {
		t.until = now.Add(failedFor)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.trials.of, func(_ string, t trial) bool { return now.Sub(t.until) > passedFor })
	c.trials.of[key] = t
	return t.why, t.refusal
}

// try returns why the secret does not open a disk of a guest; empty: it does. A trial that cannot run is an error.
func (c *Client) try(ctx context.Context, d *libvirtxml.Domain, x libvirtxml.DomainDisk) (string, error) {
	err := c.startTrial(ctx, trialDomain(d, x))
	if refusedWith(err, "Permission denied") && c.isBlockDevice(&x) {
		// The replica has the device open under the same labels. So each guest has its own node for the device, in its mount
		// namespace, and a label on the trial's node changes nothing for the replica.
		err = c.startTrial(ctx, relabelling(trialDomain(d, x)))
	}
	if err == nil {
		return "", nil
	}
	if !isCode(err, libvirt.ErrNoSecret) && !refusedWith(err, "Invalid password") {
		return "", fmt.Errorf("the secret of disk %s was not tried: %w", x.Target.Dev, err)
	}
	uuid, err := c.secretUUID(ctx, secretOf(encryptionOf(&x)))
	return fmt.Sprintf("the secret there does not open disk %s; type %s. For a new value, destroy the replica", x.Target.Dev, setValue(uuid)), err
}

// refusedWith reports whether libvirt has passed on these words of QEMU, for which it has no code.
func refusedWith(err error, words string) bool {
	no, refused := errors.AsType[*Error](err)
	return refused && strings.Contains(no.Message, words)
}

func (c *Client) isBlockDevice(x *libvirtxml.DomainDisk) bool {
	k, _ := readDisk(x) // any other disk has no path
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.HasPrefix(c.pools.fileOf(k), "/dev/")
}

// relabelling lets libvirt give the labels of a trial to its disk.
func relabelling(d *libvirtxml.Domain) *libvirtxml.Domain {
	for i := range d.SecLabel {
		d.SecLabel[i].Relabel = "yes"
	}
	return d
}

// startTrial starts a trial and ends it. If this agent dies meanwhile, libvirt ends the process (VIR_DOMAIN_START_AUTODESTROY).
func (c *Client) startTrial(ctx context.Context, d *libvirtxml.Domain) error {
	doc, err := d.Marshal()
	if err == nil {
		err = c.Destroy(ctx, trialUUID) // one that was given up may still be starting
	}
	if err != nil {
		return err
	}
	return c.startAndDestroy(ctx, "trial of a secret", doc)
}

// trialDomain returns a guest that has nothing but one disk of a running guest. It runs under the labels of that one, and changes none.
func trialDomain(of *libvirtxml.Domain, x libvirtxml.DomainDisk) *libvirtxml.Domain {
	d := &libvirtxml.Domain{
		Type: of.Type, Name: "ftagent-secret-trial", UUID: trialUUID,
		Memory: &libvirtxml.DomainMemory{Unit: "MiB", Value: 16}, OS: &libvirtxml.DomainOS{Type: of.OS.Type},
		Devices: &libvirtxml.DomainDeviceList{
			Emulator: of.Devices.Emulator, MemBalloon: &libvirtxml.DomainMemBalloon{Model: "none"},
			Controllers: []libvirtxml.DomainController{{Type: "usb", Model: "none"}},
			Disks: []libvirtxml.DomainDisk{{
				Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: formatOf(&x)}, Target: &libvirtxml.DomainDiskTarget{Dev: "vda", Bus: "virtio"},
				Source: x.Source, BackingStore: x.BackingStore, Encryption: x.Encryption, ReadOnly: &libvirtxml.DomainDiskReadOnly{},
			}},
		},
	}
	for _, l := range of.SecLabel {
		if slices.Contains([]string{"dac", "selinux"}, l.Model) && l.Label != "" {
			d.SecLabel = append(d.SecLabel, libvirtxml.DomainSecLabel{Type: "static", Model: l.Model, Relabel: "no", Label: l.Label})
		}
	}
	withArguments(d, []string{"-incoming", "defer"})
	return d
}
