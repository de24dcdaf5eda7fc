// Package lvm does with volumes of LVM what libvirt's storage pools cannot: it lists, creates and removes thin ones, and extends any. That
// needs root, so the agent asks a process that systemd starts for each request.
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
	Pool  string `json:"pool,omitempty"` // the thin pool of a volume; empty: it is one itself
	Bytes uint64 `json:"bytes"`
	Used  uint64 `json:"used,omitempty"` // bytes
}

// ID returns LVM's name for it, such as vg0/web.
func (v Volume) ID() string { return v.Group + "/" + v.Name }

// Volumes are the thin volumes and pools of a host.
type Volumes []Volume

// At returns the thin volume that has a path, such as /dev/vg0/web.
func (all Volumes) At(device string) (Volume, bool) {
	for _, v := range all {
		if v.Pool != "" && "/dev/"+v.ID() == device {
			return v, true
		}
	}
	return Volume{}, false
}

// Pools returns the thin pools of the volume group that has a directory, such as /dev/vg0.
func (all Volumes) Pools(dir string) (pools []Volume) {
	for _, v := range all {
		if v.Pool == "" && "/dev/"+v.Group == dir {
			pools = append(pools, v)
		}
	}
	return pools
}

// Request asks for at most one change. The zero value only lists.
type Request struct {
	Create *Volume         `json:"create,omitempty"`
	Remove string          `json:"remove,omitempty"` // the path of a thin volume; it is no error if there is none
	Grow   *ft.ImageGrowth `json:"grow,omitempty"`
}

type answer struct {
	Volumes Volumes `json:"volumes"`
	Error   string  `json:"error,omitempty"`
}

// Ask sends a request to a socket, and returns the volumes as they are afterwards.
func Ask(ctx context.Context, socket string, r Request) (Volumes, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, fmt.Errorf("thin volumes: %w", err)
	}
	hangUp := func() { _ = conn.Close() } // the answer tells how it went
	defer hangUp()
	defer context.AfterFunc(ctx, hangUp)()
	var a answer
	if err = json.NewEncoder(conn).Encode(r); err == nil {
		err = json.NewDecoder(conn).Decode(&a)
	}
	if err == nil && a.Error != "" {
		return nil, errors.New(a.Error)
	}
	if err != nil {
		return nil, fmt.Errorf("thin volumes: %w", err)
	}
	return a.Volumes, nil
}
