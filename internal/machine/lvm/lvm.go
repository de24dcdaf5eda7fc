// Package lvm performs the LVM operations that libvirt's storage pools do not offer. It lists, creates and removes thin
// volumes, wipes deleted thick volumes, and extends both kinds.
//
// These operations need root, which the agent does not have. The agent therefore sends a request to a socket (Send), and systemd
// starts a privileged process for each request (Serve).
package lvm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"ftagent/internal/ft"
)

// Socket is where ftagent-volumes.socket listens.
const Socket = "/run/ftagent-volumes.sock"

// Volume is a thin volume or a thin pool.
type Volume struct {
	Group string `json:"group"`
	Name  string `json:"name"`
	Pool  string `json:"pool,omitempty"` // the thin pool that contains the volume; empty if this is a thin pool
	Bytes uint64 `json:"bytes"`
	Used  uint64 `json:"used,omitempty"` // bytes
}

// ID returns LVM's name for the volume, such as vg0/web.
func (v Volume) ID() string { return v.Group + "/" + v.Name }

// Volumes are the thin volumes and pools of a host.
type Volumes []Volume

// At returns the thin volume with the given device path, such as /dev/vg0/web, and whether it exists.
func (all Volumes) At(device string) (Volume, bool) {
	for _, v := range all {
		if v.Pool != "" && "/dev/"+v.ID() == device {
			return v, true
		}
	}
	return Volume{}, false
}

// Pools returns the thin pools of the volume group with the given device directory, such as /dev/vg0.
func (all Volumes) Pools(dir string) (pools []Volume) {
	for _, v := range all {
		if v.Pool == "" && "/dev/"+v.Group == dir {
			pools = append(pools, v)
		}
	}
	return pools
}

// Request describes at most one change to the volumes. The zero value changes nothing, and only lists the volumes.
type Request struct {
	Create *Volume         `json:"create,omitempty"`
	Remove string          `json:"remove,omitempty"` // the device path of a thin volume; a missing volume is not an error
	Grow   *ft.ImageGrowth `json:"grow,omitempty"`
	// SetAside is the device path of a deleted volume. If the volume is thick, it is renamed, and waits to be wiped.
	SetAside string    `json:"set_aside,omitempty"`
	Wipe     *WipeStep `json:"wipe,omitempty"` // continues to zero a volume that was set aside
}

// Answer is the result of a Request.
type Answer struct {
	// Volumes are the thin volumes and pools that exist after the request. They are not listed for SetAside and Wipe.
	Volumes    Volumes  `json:"volumes"`
	IsSetAside bool     `json:"set_aside,omitempty"` // the volume of SetAside was renamed
	IsOpen     bool     `json:"open,omitempty"`      // SetAside or Wipe has done nothing, because the volume is open
	Unwiped    []string `json:"unwiped,omitempty"`   // for Wipe, the device paths of the volumes that are set aside
	Wiped      WipeStep `json:"wiped,omitzero"`      // for Wipe, the position that it has reached
	Error      string   `json:"error,omitempty"`
}

// Send sends a request to the privileged helper at socket, and returns its answer.
func Send(ctx context.Context, socket string, r Request) (Answer, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return Answer{}, fmt.Errorf("LVM volumes: %w", err)
	}
	hangUp := func() { _ = conn.Close() } // the answer, not Close, shows whether the request succeeded
	defer hangUp()
	defer context.AfterFunc(ctx, hangUp)()
	var a Answer
	if err = json.NewEncoder(conn).Encode(r); err == nil {
		err = json.NewDecoder(conn).Decode(&a)
	}
	if err == nil && a.Error != "" {
		return Answer{}, errors.New(a.Error)
	}
	if err != nil {
		return Answer{}, fmt.Errorf("LVM volumes: %w", err)
	}
	return a, nil
}
