package virt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/temporary"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// libvirt does not reveal whether a private secret has a value, let alone the right one. To find out, a temporary QEMU opens
// the replica's image with the secret, which is called a trial. That QEMU waits for a migration, so it neither locks nor writes
// the image. By the design of LUKS, a trial costs seconds of CPU time.

const (
	// secretsDir is the directory whose modification time changes when a secret changes, unless the secret is ephemeral.
	secretsDir = "/etc/libvirt/secrets"
	// passedTTL and failedTTL are how long the result of a trial is cached, as long as secretsDir does not change.
	passedTTL = 10 * time.Minute
	failedTTL = 30 * time.Second
)

// trials caches the latest trial of each image, and ensures that only one trial runs at a time.
type trials struct {
	running sync.Mutex

	mu     sync.Mutex
	byDisk map[string]trial
}

// trial is the result of a trial. The trial has passed if wrongReason and refusalErr are both unset.
type trial struct {
	wrongReason     string // wrongReason tells the user that the secret is wrong.
	refusalErr      error  // refusalErr means that libvirt could not run the trial.
	secretsModified int64  // secretsModified is the modification time of secretsDir before the trial.
	validUntil      time.Time
}

// WrongSecret checks whether this host's secrets would open a replica's images at its next start. It returns a message with the
// disk and the command to fix its secret, or an empty string if no secret is known to be wrong.
func (c *Client) WrongSecret(ctx context.Context, uuid string) (string, error) {
	doc, err := c.RunningXML(ctx, uuid)
	if err != nil {
		return "", err
	}
	d, err := domainxml.Read(doc)
	if err != nil || d.ID == nil { // A trial needs the security labels of a running process.
		return "", err
	}
	for _, x := range d.Devices.Disks {
		if diskxml.SecretOf(diskxml.EncryptionOf(&x)) == "" || diskxml.IsMedium(&x) {
			continue
		}
		if why, err := c.tryIfDue(ctx, d, x); why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// tryIfDue returns the cached result of a disk's trial, or runs a new trial if that has expired. While another trial is
// running, it returns the expired result, and waits only if the disk has no result yet.
func (c *Client) tryIfDue(ctx context.Context, d *libvirtxml.Domain, x libvirtxml.DomainDisk) (string, error) {
	dir, _ := c.Stat(ctx, secretsDir) // If the agent cannot see the directory, only the age of a trial counts.
	key := fmt.Sprint(d.UUID, diskxml.Source(&x))
	now := time.Now()
	c.trials.mu.Lock()
	last, tried := c.trials.byDisk[key]
	c.trials.mu.Unlock()
	if last.secretsModified == dir.Mtim.Nano() && now.Before(last.validUntil) {
		return last.wrongReason, last.refusalErr
	}
	if !tried {
		c.trials.running.Lock() // The running trial has a deadline, so this wait is bounded.
	} else if !c.trials.running.TryLock() {
		return last.wrongReason, last.refusalErr
	}
	defer c.trials.running.Unlock()
	t := trial{secretsModified: dir.Mtim.Nano(), validUntil: now.Add(passedTTL)}
	t.wrongReason, t.refusalErr = c.runTrial(ctx, d, x)
	if t.refusalErr != nil && !errors.As(t.refusalErr, new(*daemon.Error)) { // libvirt has not answered.
		return "", t.refusalErr
	}
	if t.wrongReason != "" || t.refusalErr != nil {
		t.validUntil = now.Add(failedTTL)
	}
	c.trials.mu.Lock()
	defer c.trials.mu.Unlock()
	maps.DeleteFunc(c.trials.byDisk, func(_ string, t trial) bool { return now.Sub(t.validUntil) > passedTTL })
	c.trials.byDisk[key] = t
	return t.wrongReason, t.refusalErr
}

// runTrial runs a trial for one disk of a guest. It returns a message if the secret does not open the disk, and an empty string if
// it does. It returns an error if the trial cannot run.
func (c *Client) runTrial(ctx context.Context, d *libvirtxml.Domain, x libvirtxml.DomainDisk) (string, error) {
	err := c.startTrial(ctx, temporary.SecretTrial(d, x))
	if refusedWith(err, "Permission denied") && c.isBlockDevice(&x) {
		// The replica has the device open under the same labels, and yet the trial was denied access. So each guest must have
		// its own device node in its mount namespace, and relabelling the trial's node does not affect the replica.
		err = c.startTrial(ctx, temporary.WithRelabelling(temporary.SecretTrial(d, x)))
	}
	if err == nil {
		return "", nil
	}
	if !daemon.IsCode(err, libvirt.ErrNoSecret) && !refusedWith(err, "Invalid password") {
		return "", fmt.Errorf("the secret of disk %s could not be tested: %w", x.Target.Dev, err)
	}
	uuid, err := c.SecretUUID(ctx, diskxml.SecretOf(diskxml.EncryptionOf(&x)))
	return fmt.Sprintf("the secret on that host does not unlock disk %s; run %s. To apply a new value, destroy the replica", x.Target.Dev, storage.SetValueCommand(uuid)), err
}

// refusedWith reports whether err is a refusal by libvirt that contains a phrase. libvirt has no codes for the errors that it
// passes on from QEMU.
func refusedWith(err error, phrase string) bool {
	refusal, refused := errors.AsType[*daemon.Error](err)
	return refused && strings.Contains(refusal.Message, phrase)
}

func (c *Client) isBlockDevice(x *libvirtxml.DomainDisk) bool {
	k, _ := diskxml.ReadWritable(x) // Any other kind of disk has no path.
	return strings.HasPrefix(c.Layout().FileOf(k), "/dev/")
}

// startTrial starts the guest of a trial and destroys it again. If the agent dies meanwhile, libvirt destroys the guest
// (VIR_DOMAIN_START_AUTODESTROY).
func (c *Client) startTrial(ctx context.Context, d *libvirtxml.Domain) error {
	doc, err := d.Marshal()
	if err == nil {
		err = c.Destroy(ctx, temporary.SecretTrialUUID) // An abandoned trial may still be starting.
	}
	if err != nil {
		return err
	}
	return c.startAndDestroy(ctx, "trial of a secret", doc)
}
